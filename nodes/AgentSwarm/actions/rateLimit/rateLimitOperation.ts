import { type RateLimiter, rateLimiterFor } from '../../../../src/internal';
import type { Form } from '../../../lib/forms/fields';
import { FROM_LIST } from '../../../lib/forms/queueFields';
import { rateLimitField, readRateLimitName } from '../../../lib/forms/rateLimitFields';
import { redisSettings } from '../../credentials';
import type { Output } from '../../itemResults';
import {
  itemOperation,
  type Operation,
  type OperationTexts,
  type OperationContext,
} from '../../operation';

export const existingRateLimit = { ...rateLimitField, ...FROM_LIST };

/** Defines an operation that runs for each input item on the rate limit selected in the form. */
export function rateLimitOperation<F extends Form>(
  operation: OperationTexts & {
    /** The form, which must include a `rateLimitField` named `rateLimit`. */
    readonly fields: F;
    /** The verb for error messages, such as "paused" in "1 of 3 items failed, 2 were paused". */
    readonly done: string;
    /** Called once per node run. Returns the function that processes each item. */
    prepare(
      run: OperationContext<F>,
      rateLimits: RateLimiter['rateLimits'],
    ): (index: number, rateLimit: string) => Promise<Output>;
  },
): Operation {
  return itemOperation({
    ...operation,
    async prepare(run) {
      const label = 'Rate Limit';
      const name = run.parameters.locator('rateLimit', label);
      const { rateLimits } = rateLimiterFor(await redisSettings(run.context));
      const forRateLimit = operation.prepare(run, rateLimits);
      return async (index) => await forRateLimit(index, readRateLimitName(name(index), label));
    },
  });
}
