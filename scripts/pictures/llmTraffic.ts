import { askSchema } from '../../src/base/domain/rateLimits';
import type { RedisClient } from '../../src/base/redis/client';
import { RateLimits } from '../../src/llm/rateLimiter/rateLimits';
import { reservationOf } from '../../src/llm/rateLimiter/reservation';

const TOKENS = { input: 1200, output: 300 };
const IN_FLIGHT = 3;

/** Makes a minute's requests on each rate limit, so that the dashboard shows current usage and requests in flight. */
export async function useRateLimits(redis: RedisClient): Promise<void> {
  const rateLimits = new RateLimits(redis);
  for (const name of await rateLimits.names()) {
    for (let left = name.startsWith('openai') ? 96 : 34; left > 0; left -= 1) {
      const ask = askSchema.parse({ id: `request-${left}`, ...TOKENS, leaseMs: 600_000 });
      const result = await rateLimits.reserve(name, ask);
      if (result.kind !== 'granted') break;
      if (left > IN_FLIGHT)
        await rateLimits.reconcile(reservationOf(name, ask, result.reserved), TOKENS);
    }
  }
}
