import { isObject } from '../../base/core/json';
import { truncate } from '../../base/core/text';
import type { RedisClient } from '../../base/redis/client';

/** An audited action on dead letters, tasks, a queue or a rate limit, made in the dashboard, the CLI or a workflow. */
export interface Act {
  /** The kind of action, such as `replay`, `cancel`, `retry now`, `pause`, `resume` or `pause rate limit`. */
  readonly act: string;
  /** The name of the user who performed the action; null if unknown. */
  readonly by: string | null;
  /** The affected queue. Empty if the action concerns a rate limit. */
  readonly queue: string;
  readonly rate_limit?: string;
  /** Further details, such as the filter that was used and the result of the action. */
  readonly [detail: string]: unknown;
}

export interface AuditEntry {
  readonly at: Date;
  readonly act: Act;
}

/** Maximum length of the audit log. The oldest entries are removed first. */
const MAX_ACTIONS = 1000;
/** Strings and arrays in an entry are truncated to these lengths, because a logged filter can be of any size. */
const MAX_TEXT = 300;
export const MAX_LIST = 20;

/** Appends an action to the audit log. If the connection drops during the call, the entry may be written twice. */
export async function logAct(redis: RedisClient, act: Act): Promise<void> {
  await replaceAct(redis, undefined, act);
}

/** Removes the entry `id`, if given, and appends `act`, if given, in one transaction. Returns the new entry's ID. */
export async function replaceAct(
  redis: RedisClient,
  id: string | undefined,
  act: Act | undefined,
): Promise<string | undefined> {
  const key = redis.keys.acts();
  return await redis.ask(async (client) => {
    const steps = client.multi();
    if (id) steps.xdel(key, id);
    if (act) steps.xadd(key, 'MAXLEN', MAX_ACTIONS, '*', 'act', JSON.stringify(act, shortened));
    const [error, reply] = (await steps.exec())?.at(-1) ?? [];
    if (error) throw error;
    return act && String(reply);
  });
}

function shortened(_name: string, value: unknown): unknown {
  if (typeof value === 'string') return truncate(value, MAX_TEXT);
  return Array.isArray(value) ? value.slice(0, MAX_LIST) : value;
}

/** Returns the latest `count` entries of the audit log, newest first. */
export async function readAuditLog(redis: RedisClient, count: number): Promise<AuditEntry[]> {
  const found = await redis.ask((client) =>
    client.xrevrange(redis.keys.acts(), '+', '-', 'COUNT', count),
  );
  return found.flatMap(([id, [, text = '']]) => {
    const act: unknown = JSON.parse(text);
    return isObject(act)
      ? [{ at: new Date(Number(id.split('-')[0])), act: act as unknown as Act }]
      : [];
  });
}
