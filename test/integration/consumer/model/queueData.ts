import type { DueCallback } from '../../../../src/callbacks/request';
import type { RedisClient } from '../../../../src/redis/client';
import type { Script } from '../../../../src/redis/script';
import type { RealRedis } from './redis';

export const QUEUE_ID = 'simulated';

const CLOCK = "redis.call('TIME')";
const TAKE_TIME = 'local given_us = tonumber(table.remove(ARGV)) ';
const GIVEN_TIME = '{math.floor(given_us / 1000000), given_us % 1000000}';

const rewritten = new Map<Script, Script>();

/** The script with its last argument as its clock. */
function inGivenTime(script: Script): Script {
  const given = rewritten.get(script) ?? {
    ...script,
    lua: TAKE_TIME + script.lua.replaceAll(CLOCK, GIVEN_TIME),
  };
  rewritten.set(script, given);
  return given;
}

/** Each script gets one key of the queue, by which a Cluster finds the node, and the pattern of all. */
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
  /** ms since 1970 */
  readonly takenAt: number;
  readonly keys: readonly [key: Buffer, ttlMs: number, value: Buffer][];
}

/** The keys of the simulated queue in a real Redis, whose scripts read the simulated `Date` instead of its clock. */
export class QueueData {
  readonly redis: RedisClient;
  /** Beginning of each key. */
  readonly base: string;
  /** The time that the last script saw, µs since 1970. It is different for each call, as on a real server. */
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

  /** Shortens the life of each key. @returns the keys that never expire */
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
