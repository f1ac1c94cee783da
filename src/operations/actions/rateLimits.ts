import { describeLimits } from '../../llm/rateLimiter/describeLimits';
import { RateLimits } from '../../llm/rateLimiter/rateLimits';
import type { Operator } from './operator';

/**
 * Pauses or resumes a rate limit, or lifts a block that the provider caused. Unblocking does not end a pause.
 *
 * @returns whether the rate limit exists
 */
export function controlRateLimit(
  operator: Operator,
  name: string,
  act: 'pause' | 'resume' | 'unblock',
): Promise<boolean> {
  const request = { act: `${act} rate limit`, queue: '', rate_limit: name };
  return operator.perform(request, async (report) => {
    const isChanged = await operator.withRedis((redis) =>
      new RateLimits(redis).setPaused(name, act),
    );
    report(isChanged === true);
    return isChanged !== undefined;
  });
}

/** Removes the limits that users have set, and logs what they were. Returns whether the rate limit exists. */
export function removeLimits(operator: Operator, name: string): Promise<boolean> {
  return operator.withRedis(async (redis) => {
    const rateLimits = new RateLimits(redis);
    const owners = (await rateLimits.owners(name)).toReversed();
    const limits = owners.map((owner) => describeLimits(owner.limits)).join('; ');
    const request = { act: 'remove limits', queue: '', rate_limit: name, limits };
    return await operator.perform(request, async (report) => {
      const exists = await rateLimits.removeLimits(name);
      report(owners.length > 0);
      return exists;
    });
  });
}
