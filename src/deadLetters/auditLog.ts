import { isObject } from '../core/json';
import { truncate } from '../core/text';
import type { RedisClient } from '../redis/client';

/** An action on dead letters, tasks, a queue or a rate limit: in the dashboard, in the CLI, or in a workflow. */
export interface Act {
  /** Such as `replay`, `replay stopped`, `retry now`, `pause`, `resume`, `pause rate limit` and `resume rate limit`. */
  readonly act: string;
  /** The name of the person; null when it is not known. */
  readonly by: string | null;
  /** Empty for a rate limit. */
  readonly queue: string;
  readonly rate_limit?: string;
  /** What was selected, and how it ended. */
  readonly [detail: string]: unknown;
}

export interface AuditEntry {
  readonly at: Date;
  readonly act: Act;
}

/** Older entries are removed. */
const MAX_ACTIONS = 1000;
/** Longer texts and lists are cut: a filter may have any length. */
const MAX_TEXT = 300;
const MAX_LIST = 20;

/** Adds an action to the audit log. If the connection is lost meanwhile, it may be there twice. */
export async function logAct(redis: RedisClient, act: Act): Promise<void> {
  const text = JSON.stringify(act, (_name, value: unknown) => {
    if (typeof value === 'string') return truncate(value, MAX_TEXT);
    return Array.isArray(value) ? value.slice(0, MAX_LIST) : value;
  });
  await redis.ask((client) =>
    client.xadd(redis.keys.acts(), 'MAXLEN', MAX_ACTIONS, '*', 'act', text),
  );
}

/** The latest first. */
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
