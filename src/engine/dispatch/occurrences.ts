import { sha256 } from '../../base/core/sha256';
import { DAY_MS } from '../../base/core/time';
import { MAX_DELAY_MS } from '../../base/domain/settings';
import type { RedisClient } from '../../base/redis/client';
import { luaScript } from '../../base/redis/script';
import { lua } from '../../base/redis/scriptTypes';

/** How long an execution may wait between two calls of a sub-workflow before the count starts again. */
const TTL_MS = MAX_DELAY_MS + DAY_MS;

const brief = (text: string): string => sha256(text).slice(0, 20);

/** Identifies an execution among all n8n installations. */
export const executionName = (instance: string, execution: string): string =>
  `${instance} ${execution}`;

export interface Occurrence {
  /** The `executionName` of the outermost execution. */
  readonly execution: string;
  /** What is counted, such as one row at one node. */
  readonly subject: string;
  /** Identifies this occurrence. Asking again with the same value returns the same number. */
  readonly id: string;
}

/**
 * Numbers the occurrences of a subject from 0, across the sub-workflows that an execution calls. A retried task or a
 * repeated event is a new execution, and so gets the same numbers again. The count is in Redis, because the calls may run
 * in different processes.
 */
export function numberOccurrence(
  redis: RedisClient,
  { execution, subject, id }: Occurrence,
): Promise<number> {
  const args = {
    subject: brief(subject),
    id: brief(`${subject}\n${id}`),
    at: Date.now(),
    ttlMs: TTL_MS,
  };
  return numberOccurrenceScript.run(
    redis,
    { counts: redis.keys.occurrences(brief(execution)) },
    args,
  );
}

/**
 * Makes an execution that continues another count on from where that one was at `untilMs`, by n8n's clock. Counting from
 * 0 would give a later pass of a loop the numbers of the first, and its tasks would be dropped as duplicates.
 */
export async function continueOccurrences(
  redis: RedisClient,
  { instance, execution }: { readonly instance: string; readonly execution: string },
  previous: string,
  untilMs: number,
): Promise<void> {
  const keyOf = (id: string) => redis.keys.occurrences(brief(executionName(instance, id)));
  const stored = await redis.ask((client) => client.hgetall(keyOf(previous)));
  const kept = new Map<string, string | number>();
  for (const [id, value] of Object.entries(stored)) {
    const [number, at, subject] = value.split(' ');
    if (!subject || Number(at) > untilMs) continue;
    kept.set(id, value).set(subject, Math.max(Number(kept.get(subject) ?? 0), Number(number) + 1));
  }
  if (kept.size === 0) return;
  const key = keyOf(execution);
  await redis.ask((client) => Promise.all([client.hset(key, kept), client.pexpire(key, TTL_MS)]));
}

const numberOccurrenceScript = luaScript(__dirname, 'numberOccurrence', {
  keys: { counts: lua.key },
  args: { subject: lua.text, id: lua.text, at: lua.numeral, ttlMs: lua.numeral },
  reply: Number,
});
