import { sha256 } from '../core/json';
import { DAY_MS } from '../core/time';
import { MAX_DELAY_MS } from '../domain/settings';
import type { RedisClient } from '../redis/client';
import { luaScript } from '../redis/script';
import { lua } from '../redis/scriptTypes';

/** How long an execution may wait between two calls of a sub-workflow before the count starts again. */
const TTL_MS = MAX_DELAY_MS + DAY_MS;

export interface Occurrence {
  /** The outermost execution. */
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
  const brief = (text: string) => sha256(text).slice(0, 20);
  const args = { subject: brief(subject), id: brief(`${subject}\n${id}`), ttlMs: TTL_MS };
  return numberOccurrenceScript.run(
    redis,
    { counts: redis.keys.occurrences(brief(execution)) },
    args,
  );
}

const numberOccurrenceScript = luaScript(__dirname, 'numberOccurrence', {
  keys: { counts: lua.key },
  args: { subject: lua.text, id: lua.text, ttlMs: lua.numeral },
  reply: Number,
});
