import { randomUUID } from 'node:crypto';

import { DAY_MS } from '../../base/core/time';
import type { TaskName, LiveToken } from '../../base/domain/task';
import { type RedisClient, type WithRedis, withRedisIfFast } from '../../base/redis/client';
import { reserveMemory } from '../../base/redis/memory';
import { luaScript } from '../../base/redis/script';
import { lua } from '../../base/redis/scriptTypes';

/*
 * Caches a task's LLM responses in one Redis hash, so that a retry does not pay for the same requests again. The cache
 * must never make a request fail: all functions resolve within a second and never reject.
 *
 * | field | value |
 * |---|---|
 * | an `exact` key (see `CallNames`) | `<fence> <failed attempts> <response>`. A compact response omits the second space |
 * | a `similar` key | the `exact` key under which the response is stored |
 * | `until:<exact key>` | until when a `similar` key with `TIMED_PREFIX` finds the response, as Unix time in ms |
 * | `reused:<exact key>` | the process in which the current attempt has reused the response, if any |
 * | `used:<exact key>` | `<fence> <time> <exact key> <similar key>` of the request that last stored or reused the response. The time is by n8n's clock: see `recordStart.lua` |
 * | `failed_in` | the node in which the previous attempt failed: see `evictRejected.lua` |
 * | `turn:<key>` | JSON records of the requests that produced a chat memory turn, each followed by a comma |
 * | `bytes` | the number of bytes written to the hash |
 *
 * `<fence>` is the fencing token of the task run that stored the response.
 */

/** TTL of the cache after its last write, in ms. Normally the cache is deleted sooner, when its task ends. */
const KEEP_MS = DAY_MS;
const MAX_RESPONSE_BYTES = 1024 * 1024;
/**
 * Maximum size of one task's cache. It stops a looping task from filling Redis, even if Redis does not report its
 * memory usage.
 */
const MAX_TASK_BYTES = 8 * 1024 * 1024;

/** Prefix of a cached response in the compact format. In the stored format, it takes the place of the second space. */
export const COMPACT_PREFIX = '#';

/**
 * Prefix of a `similar` key that ignores the current time in the prompt. Such a key matches only for `TIMED_MS` after
 * the response was stored. That covers the first three retries of the default backoff.
 */
export const TIMED_PREFIX = 'timed:';
const TIMED_MS = 5 * 60_000;

/** Identifies this process, within which the same cache key of an attempt always means the same request. */
const PROCESS = randomUUID().slice(0, 8);

/** The two cache keys of an LLM request, scoped to its task. */
export interface CallNames {
  /** The key derived from the request's exact content. */
  readonly exact: string;
  /**
   * The fallback key if `exact` misses. It ignores values that differ between attempts. Empty if there is no fallback.
   */
  readonly similar: string;
}

export interface BeforeCall {
  /** The task was stopped, so the request must not be sent. */
  readonly isStopped: boolean;
  /** The cached response to the same request from an earlier run of the task. */
  readonly answer?: string | undefined;
}

/**
 * Looks up a cached response, and checks whether the task has been stopped.
 *
 * @param names the cache keys, or undefined to skip the lookup
 */
export async function readAnswer(
  withRedis: WithRedis,
  token: LiveToken,
  names: CallNames | undefined,
): Promise<BeforeCall> {
  const args = {
    fence: token.fence,
    isLast: token.isLast ?? false,
    exact: names?.exact,
    similar: names?.similar ?? '',
    process: PROCESS,
    at: Date.now(),
  };
  const reply = await withRedisIfFast(withRedis, (redis) =>
    readResponseScript.run(redis, keysOf(redis, token), args),
  );
  const [isStopped, response] = reply ?? [];
  return { isStopped: isStopped === 1, answer: response || undefined };
}

/** Caches a response for later attempts, unless it is too large or the task's cache or Redis is full. */
export async function storeAnswer(
  withRedis: WithRedis,
  token: LiveToken,
  { exact, similar }: CallNames,
  answer: string,
): Promise<void> {
  await store(withRedis, token, { kind: 'response', field: exact, value: answer, similar });
}

/**
 * Records which LLM request produced a chat memory turn (a user message and its reply). The size limits of
 * `storeAnswer` apply.
 */
export async function storeTurnRecord(
  withRedis: WithRedis,
  token: LiveToken,
  turn: string,
  record: object,
): Promise<void> {
  const value = `${JSON.stringify(record)},`;
  await store(withRedis, token, { kind: 'turn', field: turnField(turn), value, similar: '' });
}

interface Entry {
  readonly kind: 'response' | 'turn';
  readonly field: string;
  readonly value: string;
  readonly similar: string;
}

async function store(withRedis: WithRedis, token: LiveToken, entry: Entry): Promise<void> {
  const bytes = Buffer.byteLength(Object.values(entry).join(''));
  if (bytes > MAX_RESPONSE_BYTES) return;
  await withRedisIfFast(withRedis, async (redis) => {
    if ((await reserveMemory(redis, bytes)).kind === 'full') return;
    const args = {
      fence: token.fence,
      ttlMs: KEEP_MS,
      maxBytes: MAX_TASK_BYTES,
      at: Date.now(),
      ...entry,
    };
    await storeResponseScript.run(redis, keysOf(redis, token), args);
  });
}

/** Reads the records that `storeTurnRecord` stored for the given chat memory turns. */
export async function readTurnRecords<T>(
  withRedis: WithRedis,
  { queueId, key }: TaskName,
  turns: readonly string[],
): Promise<ReadonlyMap<string, readonly T[]>> {
  if (turns.length === 0) return new Map();
  const records = await withRedisIfFast(withRedis, async (redis) => {
    const cacheKey = redis.keys.answers(queueId, key);
    const lists = await redis.ask((client) => client.hmget(cacheKey, ...turns.map(turnField)));
    return lists.map((list) => JSON.parse(`[${list?.slice(0, -1) ?? ''}]`) as T[]);
  });
  return new Map(turns.map((turn, at) => [turn, records?.[at] ?? []]));
}

const turnField = (turn: string) => `turn:${turn}`;

/** Deletes cached responses, so that the next attempt sends these requests to the provider again. */
export async function forgetAnswers(
  withRedis: WithRedis,
  { queueId, key }: TaskName,
  names: readonly CallNames[],
): Promise<void> {
  await withRedisIfFast(withRedis, (redis) =>
    redis.ask(async (client) => {
      const cacheKey = redis.keys.answers(queueId, key);
      // A `similar` (fallback) cache key only points to the `exact` key under which an earlier attempt stored the
      // response. Follow the pointers, and delete those entries too.
      const earlier = await client.hmget(cacheKey, ...names.map(({ similar }) => similar));
      const exact = [...names.map((one) => one.exact), ...earlier.filter((name) => name !== null)];
      await client.hdel(cacheKey, ...exact);
    }),
  );
}

/**
 * Deletes a task's fallback cache keys, which match similar prompts, so that its next attempt reuses responses only for
 * identical requests.
 */
export async function forgetSimilarPrompts(
  withRedis: WithRedis,
  { queueId, key }: TaskName,
): Promise<void> {
  await withRedisIfFast(withRedis, (redis) =>
    redis.ask(async (client) => {
      const cacheKey = redis.keys.answers(queueId, key);
      const found = await client.hgetall(cacheKey);
      // Find the fallback (`similar`) cache keys: they are the hash fields whose value is the name of another field.
      const similar = Object.keys(found).filter((name) => (found[name] ?? '') in found);
      if (similar.length > 0) await client.hdel(cacheKey, ...similar);
    }),
  );
}

const keysOf = ({ keys }: RedisClient, { queueId, key }: TaskName) => ({
  task: keys.task(queueId, key),
  cache: keys.answers(queueId, key),
});

const CACHE_KEYS = { task: lua.key, cache: lua.key };

const readResponseScript = luaScript(__dirname, 'readResponse', {
  keys: CACHE_KEYS,
  args: {
    fence: lua.numeral,
    isLast: lua.flag,
    exact: lua.optional(lua.text),
    similar: lua.text,
    process: lua.text,
    at: lua.numeral,
  },
  constants: { TIMED_PREFIX },
  reply: lua.reply<[isStopped: 0 | 1, response: string]>(),
});

const storeResponseScript = luaScript(__dirname, 'storeResponse', {
  keys: CACHE_KEYS,
  args: {
    fence: lua.numeral,
    ttlMs: lua.numeral,
    maxBytes: lua.number,
    kind: lua.choice<Entry['kind']>(),
    field: lua.text,
    value: lua.text,
    similar: lua.text,
    at: lua.numeral,
  },
  constants: { COMPACT_PREFIX, TIMED_PREFIX, TIMED_MS },
});
