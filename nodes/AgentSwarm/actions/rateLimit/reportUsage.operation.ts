import {
  readReservation,
  reportUsage,
  usageSchema,
  type Used,
  ValidationError,
} from '../../../../src';
import { liveTokenOf } from '../../../executions/deliveryFinder';
import { field, type FormValues, propertiesOf, toSettings } from '../../../shared/fields';
import { isTest } from '../../../internals/execution';
import { toMs } from '../../../shared/parameters';
import { noRateLimit } from '../../../shared/rateLimitErrors';
import { rateLimitField } from '../../../shared/rateLimitFields';
import { rateLimitOperation } from './rateLimitOperation';

const ANSWERED = { outcome: ['answered'] };

const fields = {
  rateLimit: rateLimitField,
  outcome: field.choice('Outcome', 'How the call ended', {
    choices: {
      answered: 'Answered',
      refused: [
        'Refused by the Provider (429)',
        'All calls with this rate limit wait until the provider allows them again',
      ],
    },
    default: 'answered',
  }),
  requests: field.number('Requests', 'Number of calls', { max: 1000, default: 1, show: ANSWERED }),
  inputTokens: field.number('Input Tokens', 'Tokens of the prompts, as the provider counted', {
    show: ANSWERED,
  }),
  outputTokens: field.number('Output Tokens', 'Tokens of the answers, as the provider counted', {
    show: ANSWERED,
  }),
  retryAfterSeconds: field.number(
    'Retry After (Seconds)',
    'How long the provider asks to wait. 0 when it does not say.',
    { show: { outcome: ['refused'] } },
  ),
  reservation: field.text(
    'Reservation',
    'What Rate Limit: Wait for Capacity returned for this call. By default what Agent Swarm Trigger reserved for the task, or nothing.',
    { default: '={{ $json.rate_limit?.reservation ?? null }}' },
  ),
};

/** For calls that are made without Rate-Limited Chat Model. */
export const reportUsageOperation = rateLimitOperation({
  name: 'Report Usage',
  action: 'Report usage of rate limit',
  description: 'Report what a call has used',
  toolDescription: 'Report how many tokens a call of a model has used.',
  done: 'reported',
  fields,
  prepare({ context, values, finder }, rateLimits) {
    /** The task whose reservation is charged. Calls outside of a task have none. */
    const taskOf = async (index: number) => {
      const delivery = await finder.find(index, undefined).catch(() => undefined);
      return delivery === undefined || isTest(context) ? undefined : liveTokenOf(delivery);
    };
    return async (index, rateLimit) => {
      const item = values(index);
      const used = usedOf(item);
      const charge = item.reservation === undefined ? undefined : readReservation(item.reservation);
      if (charge && charge.rateLimit !== rateLimit) {
        throw new ValidationError(
          'Reservation',
          `belongs to rate limit "${charge.rateLimit}", not to "${rateLimit}"`,
          'Choose the same rate limit as in Wait for Capacity.',
        );
      }
      const task = charge ? undefined : await taskOf(index);
      const result = await reportUsage(rateLimits, rateLimit, used, { charge, task });
      if (result === 'none') throw noRateLimit(rateLimit);
      return { json: { rate_limit: rateLimit, result } };
    };
  },
});

function usedOf(item: FormValues<typeof fields>): Used {
  if (item.outcome === 'refused') {
    return { kind: 'refused', retryAfterMs: toMs(item.retryAfterSeconds, 1000) || undefined };
  }
  const usage = toSettings(usageSchema, propertiesOf(fields), item, (take) => ({
    requests: take('requests'),
    input: take('inputTokens'),
    output: take('outputTokens'),
  }));
  return { kind: 'used', ...usage };
}
