import { randomUUID } from 'node:crypto';

import { RateLimits, type RateLimitRedis } from '../../../src/llm/rateLimiter/rateLimits';
import type { Script } from '../../../src/base/redis/script';
import { RedisClient, type ScriptArgument } from '../../../src/base/redis/client';
import { redisSchema } from '../../../src/base/domain/settings';
import { inGivenTime } from './givenTime';
import { integrationServers } from '../servers/integrationServers';
import type { RedisAddress } from '../servers/redisAddress';
import { connectPlainRedisAt, type AnyPlainRedis } from '../clients/plainRedis';

/**
 * Runs the real rate limiter scripts on a real Redis with a test-controlled clock, so that minutes can pass instantly.
 */
export class SimulatedTime {
  /** The simulated Unix time in ms. It starts a day in the future, so that no key expires on Redis's real clock. */
  now = Math.floor(Date.now() / 60_000) * 60_000 + 86_400_000;
  readonly start = this.now;

  private constructor(
    readonly redis: RedisClient,
    readonly plain: AnyPlainRedis,
  ) {}

  static async open(at: RedisAddress = integrationServers().redis): Promise<SimulatedTime> {
    const plain = await connectPlainRedisAt(at, `rate-limit-${randomUUID()}`);
    const settings = redisSchema.parse({ ...at, prefix: plain.prefix });
    return new SimulatedTime(await RedisClient.open(settings, 'fail_fast'), plain);
  }

  /**
   * Returns a new `RateLimits` client on the simulated clock. Each client acts like a separate process.
   *
   * @param times how many times to run each script, to simulate retries after lost replies
   */
  rateLimits(times = 1): RateLimits {
    const { redis } = this;
    const shifted: RateLimitRedis = {
      keys: redis.keys,
      ask: (act) => redis.ask(act),
      run: async (script: Script, keys: readonly string[], args: readonly ScriptArgument[]) => {
        const call = () =>
          redis.run(inGivenTime(script), keys, [...args, Math.round(this.now * 1000)]);
        for (let lost = 1; lost < times; lost += 1) await call();
        return await call();
      },
    };
    return new RateLimits(shifted);
  }

  async close(): Promise<void> {
    this.redis.close();
    await this.plain.close();
  }
}
