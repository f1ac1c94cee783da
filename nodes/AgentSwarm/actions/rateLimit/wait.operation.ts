import { randomUUID } from 'node:crypto';

import {
  askSchema,
  DAY_MS,
  MINUTE_MS,
  textIn,
  ValidationError,
  waitForReservation,
  writeReservation,
} from '../../../../src/internal';
import { field, type FormValues, propertiesOf, toSettings } from '../../../lib/forms/fields';
import { toMs, toTime } from '../../../lib/forms/parameters';
import { isStartedByTask } from '../../../lib/executions/deliveryFinder';
import { refusalError } from '../../../lib/forms/rateLimitErrors';
import {
  limitsIfNewField,
  limitsOwnerOf,
  MAX_WAIT_MINUTES,
  rateLimitField,
  readLimits,
} from '../../../lib/forms/rateLimitFields';
import { taskField } from '../task/fields';
import { rateLimitOperation } from './rateLimitOperation';

const DEFAULT_CALL_SECONDS = 120;

const maxWait = field.number(
  'Max Wait (Minutes)',
  'How long to wait, up to 1,440 (24 hours). If capacity cannot return in this time, the item fails with HTTP status 429. By default, a task is then retried without using an attempt.',
  { default: MAX_WAIT_MINUTES },
);

const fields = {
  rateLimit: rateLimitField,
  requests: field.number('Requests', 'Number of requests to reserve, until the next Report Usage', {
    max: 1000,
    default: 1,
  }),
  inputTokens: field.number(
    'Input Tokens',
    'Estimated prompt tokens. One token is about four characters of English text, or one of Chinese, Japanese or Korean.',
    { placeholder: 'e.g. {{ Math.ceil($json.text.length / 4) }}' },
  ),
  maxOutputTokens: field.number('Max Output Tokens', 'Maximum number of response tokens'),
  maxWaitMinutes: maxWait,
  options: field.options({
    estimateGroup: field.text(
      'Estimate Group',
      'Requests in the same group share an estimate of their response length',
      { placeholder: 'e.g. summaries' },
    ),
    initialLimits: limitsIfNewField,
    maxCallSeconds: field.number(
      'Max Duration (Seconds)',
      'If usage is not reported within this time, the whole reservation is charged',
      { min: 1, max: 600, default: DEFAULT_CALL_SECONDS },
    ),
    tenant: {
      ...taskField.tenant,
      description:
        'The tenant for Max Share per Tenant. It does not affect budgets or cost reports.',
    },
  }),
};

/**
 * Reserves rate limit capacity for requests that bypass Rate-Limited Chat Model, such as those of an HTTP Request node.
 */
export const waitForCapacityOperation = rateLimitOperation({
  name: 'Wait for Capacity',
  action: 'Wait for rate limit',
  description: 'Hold an item until the rate limit has capacity for its request',
  toolDescription: 'Wait until one more call of a model is allowed.',
  done: 'admitted',
  fields,
  prepare({ context, values }, rateLimits) {
    const items = context.getInputData();
    if (items.length > 1) {
      throw new ValidationError(
        'Wait for Capacity',
        `received ${items.length} items, whose requests would all be sent at the same time`,
        'Put Loop Over Items with Batch Size 1 before it.',
      );
    }
    return async (index, name) => {
      const item = values(index);
      const minutes = item.maxWaitMinutes ?? MAX_WAIT_MINUTES;
      const result = await waitForReservation(rateLimits, name, requestOf(item), {
        maxMs: toTime(maxWait.displayName, minutes, MINUTE_MS, DAY_MS),
        signal: context.getExecutionCancelSignal(),
        initialLimits: readLimits(context.getNodeParameter('options.initialLimits', index, {})),
        owner: limitsOwnerOf(context, 'initial_limits'),
      });
      if (result.kind !== 'acquired') {
        const limits = (await rateLimits.state(name))?.limits;
        throw refusalError(context.getNode(), name, result, limits, isStartedByTask(context));
      }
      const { json, binary } = items[index] ?? { json: {} };
      const rateLimit = {
        name,
        reservation: writeReservation(result.reservation),
        waited_seconds: Math.round(result.waitedMs) / 1000,
      };
      return { json: { ...json, rate_limit: rateLimit }, ...(binary && { binary }) };
    };
  },
});

function requestOf(item: FormValues<typeof fields>) {
  return toSettings(askSchema, propertiesOf(fields), { ...item, ...item.options }, (take) => ({
    id: randomUUID(),
    requests: take('requests'),
    input: take('inputTokens'),
    output: take('maxOutputTokens'),
    learn: take('estimateGroup'),
    tenant: take('tenant', textIn),
    leaseMs: take('maxCallSeconds', (seconds = DEFAULT_CALL_SECONDS) =>
      toMs(seconds as number, 1000),
    ),
  }));
}
