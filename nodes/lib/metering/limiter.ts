import {
  beginCall,
  type MeterOptions,
  type ModelOwner,
  rateLimiterFor,
  type RateLimitLimits,
  type RedisSettings,
} from '../../../src/internal';
import type { GateSettings } from './settings';
import type { MeteredContext } from './tasksOfCall';

export interface LimiterSource {
  readonly context: MeteredContext;
  readonly redis: RedisSettings;
  readonly settings: GateSettings;
  /** Set for Rate-Limited Chat Model, the only metered node that has limits of its own. */
  readonly owner?: ModelOwner;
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
  settings,
  queueId,
  owner,
}: LimiterSource): CallLimiter {
  const rateLimiter = rateLimiterFor(redis);
  const { rateLimits } = rateLimiter;
  const { id: workflowId = '' } = context.getWorkflow();
  const register = async (rateLimit: string) => {
    if (owner) await rateLimits.declare(rateLimit, settings.limits, owner);
    await rateLimits.addToWorkflow(workflowId, rateLimit);
    if (queueId !== undefined) await rateLimits.addToQueue(queueId, rateLimit);
  };
  return {
    async begin(options) {
      // Ignore errors here. If Redis is unavailable, `beginCall` waits for it to recover.
      await register(options.rateLimit).catch(() => undefined);
      return await beginCall(rateLimiter, { ...options, queueId, owner });
    },
    readConfiguredLimits: async (name) => (await rateLimits.state(name))?.limits,
  };
}
