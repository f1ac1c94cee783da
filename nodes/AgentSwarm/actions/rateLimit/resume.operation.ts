import { controlRateLimit } from '../../../../src/internal';
import { field } from '../../../lib/forms/fields';
import { noRateLimit } from '../../../lib/forms/rateLimitErrors';
import { existingRateLimit, rateLimitOperation } from './rateLimitOperation';

export const resumeOperation = rateLimitOperation({
  name: 'Resume',
  action: 'Resume rate limit',
  description: 'Admit LLM requests again after a pause',
  toolDescription: 'Allow calls of a paused model again.',
  done: 'resumed',
  fields: {
    rateLimit: existingRateLimit,
    clearBlock: field.flag(
      'Ignore Retry-After',
      'Whether to admit requests even though the provider asked to wait. The provider may reject them.',
    ),
  },
  prepare:
    ({ values, operator }) =>
    async (index, rateLimit) => {
      if (!(await controlRateLimit(operator, rateLimit, 'resume'))) throw noRateLimit(rateLimit);
      // Read `clearBlock` only after resuming, so that an invalid expression in that field cannot leave the rate limit
      // paused.
      if (values(index).clearBlock) await controlRateLimit(operator, rateLimit, 'unblock');
      return { json: { rate_limit: rateLimit, paused: false } };
    },
});
