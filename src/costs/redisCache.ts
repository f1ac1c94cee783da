import type { RedisClient } from '../redis/client';

/** How long a process uses what it has read, ms. */
export const REFRESH_MS = 5000;

interface Cached<T> {
  /** By `performance.now()`. */
  readonly readAt: number;
  readonly value: Promise<T>;
}

/** Keeps rarely changing values from Redis in this process, so that requests do not each need a round trip. */
export class RedisCache<T> {
  private readonly clients = new WeakMap<RedisClient, Map<string, Cached<T>>>();

  /** Makes the next `get` read from Redis. */
  expire(redis: RedisClient, key: string): void {
    const values = this.clients.get(redis);
    const cached = values?.get(key);
    if (cached) values?.set(key, { ...cached, readAt: -Infinity });
  }

  /**
   * @param read gets the previous value, which also stays in use if `read` fails
   * @throws what `read` throws, if there is no previous value
   */
  get(redis: RedisClient, key: string, read: (previous: T | undefined) => Promise<T>): Promise<T> {
    const values = this.clients.get(redis) ?? new Map<string, Cached<T>>();
    this.clients.set(redis, values);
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
