import { type RateLimiter, rateLimiterFor } from '../../../../src';
import type { Form } from '../../../shared/fields';
import { FROM_LIST } from '../../../shared/queueFields';
import { rateLimitField, readRateLimitName } from '../../../shared/rateLimitFields';
import { audit } from '../../audit';
import { redisSettings } from '../../credentials';
import type { Output } from '../../itemResults';
import { itemOperation, type Operation, type OperationTexts, type Run } from '../../operation';

export const existingRateLimit = { ...rateLimitField, ...FROM_LIST };

/** An operation on the rate limit that the form names, item by item. */
export function rateLimitOperation<F extends Form>(
  operation: OperationTexts & {
    /** With a `rateLimitField`. */
    readonly fields: F;
    /** What became of items without an error, such as "paused". */
    readonly done: string;
    /** Its name in the audit log, which gets one entry for each rate limit. */
    readonly act?: string;
    /** Called once for all items of an execution. */
    prepare(
      run: Run<F>,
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
      const logged = new Set<string>();
      return async (index) => {
        const rateLimit = readRateLimitName(name(index), label);
        const output = await forRateLimit(index, rateLimit);
        if (operation.act && !logged.has(rateLimit)) {
          logged.add(rateLimit);
          await audit(run.context, operation.act, '', { rate_limit: rateLimit });
        }
        return output;
      };
    },
  });
}
