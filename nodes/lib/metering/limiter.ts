import {
  beginCall,
  type MeterOptions,
  type ModelOwner,
  rateLimiterFor,
  type RateLimitLimits,
  type RedisSettings,
  sendSignal,
  withRedisOf,
} from '../../../src/internal';
import type { MeteredContext } from './tasksOfCall';

export interface LimiterSource {
  readonly context: MeteredContext;
  readonly redis: RedisSettings;
  /** The node in which limits can be entered: Rate-Limited Chat Model, or else the trigger. */
  readonly owner?: ModelOwner | undefined;
  /** Set if the owner has no limits for any request. Its requests then declare nothing. */
  readonly hasNoLimits?: boolean;
  /**
   * The ID of the task's queue. It links the queue to the rate limits that its tasks use, so that the queue's prefetch
   * can adapt to them.
   */
  readonly queueId: string | undefined;
}

/** The part of the rate limiter that a node's requests use. */
export interface CallLimiter {
  readonly begin: MeterOptions['beginCall'];
  /** Returns a rate limit's configured limits, for use in error messages. */
  readConfiguredLimits(rateLimit: string): Promise<RateLimitLimits | undefined>;
}

/** Returns the rate limiter for a node. Before each request, it stores the node's limits and who uses the rate limit. */
export function limiterOf({
  context,
  redis,
  queueId,
  owner,
  hasNoLimits,
}: LimiterSource): CallLimiter {
  const rateLimiter = rateLimiterFor(redis);
  const { rateLimits } = rateLimiter;
  const { id: workflowId = '' } = context.getWorkflow();
  const register = async (rateLimit: string, limits: RateLimitLimits | undefined) => {
    if (owner && hasNoLimits) await rateLimits.endEarlierLimits(owner);
    else if (owner) await rateLimits.declare(rateLimit, limits, owner);
    await rateLimits.addToWorkflow(workflowId, rateLimit);
    if (queueId === undefined) return;
    await rateLimits.addToQueue(queueId, rateLimit);
    sendSignal(withRedisOf(redis), queueId, { kind: 'uses', name: rateLimit });
  };
  return {
    async begin(options, limits) {
      // Ignore errors here. If Redis is unavailable, `beginCall` waits for it to recover.
      await register(options.rateLimit, limits).catch(() => undefined);
      return await beginCall(rateLimiter, { ...options, queueId, owner });
    },
    readConfiguredLimits: async (name) => (await rateLimits.state(name))?.limits,
  };
}
