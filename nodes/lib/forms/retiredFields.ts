import { field } from './fields';

/** Fields of the Limits collection that exist only in node versions before 3. */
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

/**
 * Fields that exist only in node versions before 3. The legacy forms take their labels and descriptions from here, and
 * the nodes still read their values.
 */
export const retiredFields = {
  ...retiredLimits,
  offloadAboveKib: field.number(
    'Offload Data Above (KiB)',
    'The data of larger messages is also stored in Redis. Without Redis, a message is limited to 64 KiB.',
    { min: 1, max: 64 },
  ),
  // Text variants of `notBefore`, `deadline` and `date`, which are date pickers in the current form.
  notBefore: field.text(
    'Not Before',
    'When the task enters the queue, as an ISO time with an offset, up to 9 days from now. Not supported for exchanges.',
  ),
  deadline: field.text(
    'Deadline',
    'An ISO time with an offset. A task that has not started by then is dead-lettered.',
  ),
  date: field.text('Date', 'One of the last 35 days', { placeholder: 'e.g. 2026-12-24' }),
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
