import type { RateLimitOptions } from '../../src/domain/rateLimits';
import type { ConsumerOptions } from '../../src/domain/settings';
import { RateLimits } from '../../src/rateLimiter/rateLimits';
import { RedisClient } from '../../src/redis/client';
import { until } from './until';
import type { World } from './world';

export const RATE_LIMIT = 'openai';

/** Options of a consumer that reserves capacity for each task. */
export const reserving = (
  more: Partial<ConsumerOptions['rateLimit']> = {},
): Partial<ConsumerOptions> => ({ rateLimit: { name: RATE_LIMIT, use: 'reserve', ...more } });

type State = NonNullable<Awaited<ReturnType<RateLimits['state']>>>;

export interface RateLimitOfTest {
  readonly rateLimits: RateLimits;
  /** Creates the rate limit without a warm-up. It does not adapt. */
  create(limits: RateLimitOptions): Promise<unknown>;
  /** Sends a task with this id to the queue `work`. */
  send(id: string, more?: object): Promise<void>;
  /** The state of the rate limit, when it fits. */
  state(fits?: (state: State) => boolean): Promise<State>;
}

/** For the tests of a file with `worldForEachTest`. The returned object is the same for all of them. */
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
