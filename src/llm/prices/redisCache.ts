import { perObject } from '../../base/core/maps';
import type { RedisClient } from '../../base/redis/client';

/** How long a cached value is used before it is read from Redis again, in ms. */
export const REFRESH_MS = 5000;

interface Cached<T> {
  /** When the value was read, as a `performance.now()` time. */
  readonly readAt: number;
  readonly value: Promise<T>;
}

/** An in-process cache for rarely changing Redis values, which saves a round trip per LLM request. */
export class RedisCache<T> {
  private readonly valuesOf = perObject(() => new Map<string, Cached<T>>());

  /** Makes the next `get` read from Redis. */
  expire(redis: RedisClient, key: string): void {
    const values = this.valuesOf(redis);
    const cached = values.get(key);
    if (cached) values.set(key, { ...cached, readAt: -Infinity });
  }

  /**
   * Returns the cached value, refreshing it if it is stale.
   *
   * @param read loads the value. It receives the previous value, which remains in use if `read` fails
   * @throws the error from `read`, if there is no previous value
   */
  get(redis: RedisClient, key: string, read: (previous: T | undefined) => Promise<T>): Promise<T> {
    const values = this.valuesOf(redis);
    const cached = values.get(key);
    if (cached && performance.now() - cached.readAt < REFRESH_MS) return cached.value;
    const refresh = async () => {
      const previous = await cached?.value.catch(() => undefined);
      try {
        return await read(previous);
      } catch (error) {
        if (previous !== undefined) return previous;
        values.delete(key);
        throw error;
      }
    };
    const value = refresh();
    values.set(key, { readAt: performance.now(), value });
    return value;
  }
}
