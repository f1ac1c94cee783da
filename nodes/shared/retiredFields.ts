import { field } from './fields';

/** Those of the Limits collection. */
export const retiredLimits = {
  inputTokensPerDay: field.number('Input Tokens per Day', 'Maximum prompt tokens in any 24 hours', {
    min: 1,
  }),
  outputTokensPerDay: field.number(
    'Output Tokens per Day',
    'Maximum response tokens in any 24 hours',
    { min: 1 },
  ),
  safetyMarginSeconds: field.number(
    'Safety Margin (Seconds)',
    'Extra time for which a request counts toward a limit',
    { max: 30 },
  ),
};

/** Fields that only node versions before 3 have. Their forms take the wording from here, and the nodes still read them. */
export const retiredFields = {
  ...retiredLimits,
  maxHoldSeconds: field.number(
    'Max Hold Time (Seconds)',
    'How long a message may wait in n8n for a lease or a rate limit before it is requeued',
    { max: 600 },
  ),
  resolveBelowPercent: field.number(
    'Resolve Below (Percent)',
    'Too Many Tasks, Tasks Too Old and daily rate limit alerts are resolved below this share of their threshold, which prevents flapping',
    { min: 10, max: 100 },
  ),
};
