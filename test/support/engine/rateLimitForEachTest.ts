import type { RateLimitOptions } from '../../../src/base/domain/rateLimits';
import type { ConsumerOptions } from '../../../src/base/domain/settings';
import { RedisClient } from '../../../src/base/redis/client';
import { RateLimits } from '../../../src/llm/rateLimiter/rateLimits';
import { until } from '../time/until';
import type { World } from './world';

export const RATE_LIMIT = 'openai';

/** Returns options for a consumer that reserves rate limit capacity for each task. */
export const reserving = (
  more: Partial<ConsumerOptions['rateLimit']> = {},
): Partial<ConsumerOptions> => ({ rateLimit: { name: RATE_LIMIT, use: 'reserve', ...more } });

type State = NonNullable<Awaited<ReturnType<RateLimits['state']>>>;

export interface RateLimitOfTest {
  readonly rateLimits: RateLimits;
  /** Creates the rate limit without its warm-up delay. Adaptive throttling is off by default. */
  create(limits: RateLimitOptions): Promise<unknown>;
  /** Publishes a task with the given ID to the queue `work`. */
  send(id: string, more?: object): Promise<void>;
  /** Polls until the rate limit's state satisfies `fits`, and returns that state. */
  state(fits?: (state: State) => boolean): Promise<State>;
}

/**
 * Sets up rate limit access for each test in a file that uses `useServers`. The returned object is shared by all
 * tests, and reconnected before each.
 */
export function rateLimitForEachTest(world: World): RateLimitOfTest {
  let redis: RedisClient;
  const own = {
    rateLimits: undefined as unknown as RateLimits,
    create: (limits: RateLimitOptions) =>
      own.rateLimits.create(
        RATE_LIMIT,
        { adaptive: null, ...limits },
        { ifThere: 'update', skipWarmUp: true },
      ),
    send: (id: string, more: object = {}) =>
      world.plain.publish('work', { task_id: id, intent: 'extract', ...more }, { messageId: id }),
    state: (fits: (state: State) => boolean = () => true) =>
      until('the state of the rate limit', async () => {
        const state = await own.rateLimits.state(RATE_LIMIT);
        return state && fits(state) && state;
      }),
  };
  beforeEach(async () => {
    redis = await RedisClient.open(world.redis, 'fail_fast');
    own.rateLimits = new RateLimits(redis);
  });
  afterEach(() => redis.close());
  return own;
}
