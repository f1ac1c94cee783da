import { DAY_MS } from '../core/time';
import type { TaskName, LiveToken } from '../domain/task';
import { type RedisClient, type WithRedis, withRedisIfFast } from '../redis/client';
import { luaScript } from '../redis/script';

/*
 * What models answered in earlier attempts of a task, and whether a person has stopped it. A call must not fail because
 * of this: all functions resolve within a second, and never reject.
 */

/** How long answers are kept after the last one, ms, if their task never ends. Its end deletes them. */
const KEEP_MS = DAY_MS;

/** Names the call of a model within its task. */
export interface CallNames {
  /** By its exact prompt. */
  readonly exact: string;
  /** By its prompt without what differs between attempts. Only the second choice: several calls may have the same. */
  readonly similar: string;
}

export interface BeforeCall {
  /** A person stopped the task: the model must not be called. */
  readonly isStopped: boolean;
  /** What an earlier run of the task got for the same call. */
  readonly answer?: string | undefined;
}

/** @param names undefined to look for no answer */
export async function readAnswer(
  withRedis: WithRedis,
  token: LiveToken,
  names: CallNames | undefined,
): Promise<BeforeCall> {
  const { exact, similar } = names ?? { exact: '', similar: '' };
  const given = [String(token.fence), token.isLast ? 1 : 0, exact, similar];
  const reply = await withRedisIfFast(withRedis, (redis) =>
    redis.run(readResponseScript, keysOf(redis, token), given),
  );
  const [isStopped, response] = (reply ?? []) as [number?, string?];
  return { isStopped: isStopped === 1, answer: response || undefined };
}

/** Keeps an answer for the next attempts. */
export async function storeAnswer(
  withRedis: WithRedis,
  token: LiveToken,
  { exact, similar }: CallNames,
  answer: string,
): Promise<void> {
  const given = [String(token.fence), KEEP_MS, exact, similar, answer];
  await withRedisIfFast(withRedis, (redis) =>
    redis.run(storeResponseScript, keysOf(redis, token), given),
  );
}

/** The next attempt asks the model again. */
export async function forgetAnswers(
  withRedis: WithRedis,
  { queueId, key }: TaskName,
  names: readonly CallNames[],
): Promise<void> {
  const exact = names.map((one) => one.exact);
  await withRedisIfFast(withRedis, (redis) =>
    redis.ask((client) => client.hdel(redis.keys.answers(queueId, key), ...exact)),
  );
}

/**
 * The next attempt reuses only answers to exactly the same prompts. For a workflow that looks again later: its agent may
 * have decided by the time, which is not part of the similar prompt.
 */
export async function forgetSimilarPrompts(
  withRedis: WithRedis,
  { queueId, key }: TaskName,
): Promise<void> {
  await withRedisIfFast(withRedis, (redis) =>
    redis.ask(async (client) => {
      const cacheKey = redis.keys.answers(queueId, key);
      const found = await client.hgetall(cacheKey);
      // Each of them leads to the name of an exact prompt.
      const similar = Object.keys(found).filter((name) => (found[name] ?? '') in found);
      if (similar.length > 0) await client.hdel(cacheKey, ...similar);
    }),
  );
}

const keysOf = ({ keys }: RedisClient, { queueId, key }: TaskName) => [
  keys.task(queueId, key),
  keys.answers(queueId, key),
];

const readResponseScript = luaScript(__dirname, 'readResponse');

const storeResponseScript = luaScript(__dirname, 'storeResponse');
