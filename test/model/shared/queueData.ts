import type { RedisClient } from '../../../src/base/redis/client';
import type { DueCallback } from '../../../src/engine/callbacks/request';
import { inGivenTime } from '../../support/time/givenTime';
import type { RealRedis } from './redis';

export const QUEUE_ID = 'simulated';

/**
 * Builds a script that runs `body` for every key matching `ARGV[1]`. `KEYS[1]` only routes the script to the right
 * Cluster node.
 */
const FOR_EACH_KEY = (body: string) =>
  `local found = {} for _, key in ipairs(redis.call('KEYS', ARGV[1])) do ${body} end return found`;
const AGE = FOR_EACH_KEY(`
  local ttl = redis.call('PTTL', key)
  if ttl < 0 then found[#found + 1] = key else redis.call('PEXPIRE', key, string.format('%.0f', ttl - ARGV[2])) end`);
const DELETE = FOR_EACH_KEY(`redis.call('DEL', key)`);
const DUMP = FOR_EACH_KEY(
  `found[#found + 1] = {key, redis.call('PTTL', key), redis.call('DUMP', key)}`,
);
const LIST = FOR_EACH_KEY(`found[#found + 1] = key`);

export interface Snapshot {
  /** Unix time in ms. */
  readonly takenAt: number;
  readonly keys: readonly [key: Buffer, ttlMs: number, value: Buffer][];
}

/** Manages the simulated queue's keys in a real Redis. Its `redis` client makes Lua scripts use the simulated clock. */
export class QueueData {
  readonly redis: RedisClient;
  /** The prefix shared by all of the queue's keys. */
  readonly base: string;
  /** The time passed to the last script, as Unix time in µs. It increases with every call, as on a real server. */
  nowUs = 0;

  constructor(private readonly real: RealRedis) {
    const { client } = real;
    const run: RedisClient['run'] = (script, keys, args) => {
      this.nowUs = Math.max(this.nowUs + 1, Date.now() * 1000);
      return client.run(inGivenTime(script), keys, [...args, this.nowUs]);
    };
    this.redis = new Proxy(client, {
      get: (target, name) => (name === 'run' ? run : target[name as keyof RedisClient]) as unknown,
    });
    this.base = client.keys.task(QUEUE_ID, '').replace(/task:$/, '');
  }

  /** Reduces the TTL of every key by `ms`, and returns the keys that have no TTL. */
  async age(ms: number): Promise<string[]> {
    return this.namesIn(await this.forEachKey(AGE, ms));
  }

  async keys(): Promise<string[]> {
    return this.namesIn(await this.forEachKey(LIST));
  }

  async empty(): Promise<void> {
    await this.forEachKey(DELETE);
  }

  async snapshot(): Promise<Snapshot> {
    return { takenAt: Date.now(), keys: (await this.forEachKey(DUMP)) as Snapshot['keys'] };
  }

  async restore({ takenAt, keys }: Snapshot): Promise<void> {
    await this.empty();
    const { client } = this.real.plain;
    await Promise.all(
      keys.map(([key, ttlMs, value]) => client.restore(String(key), Math.max(0, ttlMs), value)),
    );
    await this.age(Date.now() - takenAt);
  }

  async hashOf(key: string): Promise<Readonly<Record<string, string | undefined>>> {
    return await this.real.plain.client.hgetall(this.redis.keys.task(QUEUE_ID, key));
  }

  /** The callbacks that are due and not delivered yet. */
  async dueCallbacks(): Promise<DueCallback[]> {
    const due = await this.real.plain.client.zrange(this.redis.keys.callbacks(QUEUE_ID), 0, -1);
    return due.map((call) => JSON.parse(call) as DueCallback);
  }

  private async forEachKey(lua: string, ...args: number[]): Promise<unknown> {
    const { client } = this.real.plain;
    return await client.callBuffer('EVAL', lua, 1, `${this.base}any`, `${this.base}*`, ...args);
  }

  private namesIn(keys: unknown): string[] {
    return (keys as Buffer[]).map((key) => String(key).slice(this.base.length));
  }
}
