import { controlRateLimit } from '../../../../src/internal';
import { noRateLimit } from '../../../lib/forms/rateLimitErrors';
import { existingRateLimit, rateLimitOperation } from './rateLimitOperation';

/** Holds back new LLM requests. Requests that are already in flight continue. */
export const pauseOperation = rateLimitOperation({
  name: 'Pause',
  action: 'Pause rate limit',
  description: 'Hold new LLM requests until the rate limit is resumed',
  toolDescription: 'Pause new calls of a model until it is resumed.',
  done: 'paused',
  fields: { rateLimit: existingRateLimit },
  prepare: (run) => async (_index, rateLimit) => {
    if (!(await controlRateLimit(run.operator, rateLimit, 'pause'))) throw noRateLimit(rateLimit);
    return { json: { rate_limit: rateLimit, paused: true } };
  },
});
