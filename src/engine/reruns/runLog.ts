import { randomUUID } from 'node:crypto';

import { currentTime } from '../../base/core/time';
import type { RedisClient } from '../../base/redis/client';
import { luaScript } from '../../base/redis/script';
import { lua } from '../../base/redis/scriptTypes';

/*
 * The log of a list holds those of its runs that are live, or have results that no successful execution has received.
 * It is one hash with a field per run. The results themselves stay in the runs' groups.
 */

/** The execution that a run of a list belongs to. */
export interface RunOwner {
  /** Runs with the same name are of one execution or one task. They neither block nor continue each other. */
  readonly name: string;
  /** The ID of the execution, followed by those of its callers. */
  readonly executions: readonly string[];
  /** The workflow of the last of them. */
  readonly workflowId: string;
  /** The execution that has retried it last, and now stands in its place. */
  readonly retry?: string | undefined;
}

/** One run of a list: a pass through a Run in Parallel node. */
export interface ListRun {
  /** Orders the runs of a list, and starts at 1. */
  readonly number: number;
  readonly owner: RunOwner;
  readonly groups: readonly string[];
  /**
   * The contents of the rows that this run still answers for. The value is the number of the scheduled run that has
   * taken their results, or 0.
   */
  readonly rows: Readonly<Record<string, number>>;
  /** Set once the node has output its results: the contents that got none. */
  readonly missed?: readonly string[] | undefined;
  /** How the execution has ended, if that is known. */
  readonly end?: 'succeeded' | 'failed' | undefined;
  /** When the run is forgotten, as Unix time in ms. */
  readonly until: number;
}

/** The runs of a list by their IDs. To change a run, replace it. */
export type RunLog = Map<string, ListRun>;

const PREFIX = 'run:';

/**
 * Changes the log of a list atomically. If another process gets in between, `change` is called again with the new log.
 *
 * @returns the result of the last call
 */
export async function updateRunLog<T>(
  redis: RedisClient,
  list: string,
  change: (log: RunLog) => Promise<T> | T,
): Promise<T> {
  const key = redis.keys.listRuns(list);
  for (;;) {
    const { version = '', ...fields } = await redis.ask((client) => client.hgetall(key));
    const stored: RunLog = new Map(
      Object.entries(fields).map(([field, json]) => [
        field.slice(PREFIX.length),
        JSON.parse(json) as ListRun,
      ]),
    );
    const log = new Map([...stored].filter(([, { until }]) => until > currentTime()));
    const result = await change(log);
    for (const [id, { rows }] of log) if (Object.keys(rows).length === 0) log.delete(id);
    const runs = [...new Set([...stored.keys(), ...log.keys()])]
      .filter((id) => log.get(id) !== stored.get(id))
      .map((id) => ({
        field: PREFIX + id,
        json: log.has(id) ? JSON.stringify(log.get(id)) : undefined,
      }));
    if (runs.length === 0) return result;
    const until = [...log.values()].reduce((last, run) => Math.max(last, run.until), 0);
    const args = { read: version, version: randomUUID(), runs, ttlMs: until - currentTime() };
    if ((await writeRunsScript.run(redis, { runs: key }, args)) === 1) return result;
  }
}

/** Returns a run with only those rows that `keeps` accepts. That is the same object if it accepts all. */
export function withRows(run: ListRun, keeps: (row: string) => boolean): ListRun {
  const all = Object.entries(run.rows);
  const kept = all.filter(([row]) => keeps(row));
  return kept.length === all.length ? run : { ...run, rows: Object.fromEntries(kept) };
}

/** Applies the success of a run's execution: no earlier result of the rows that it has received may be taken again. */
export function applySuccess(log: RunLog, id: string): void {
  const run = log.get(id);
  if (!run || run.end === 'succeeded') return;
  log.set(id, { ...run, end: 'succeeded' });
  if (!run.missed) return;
  const missed = new Set(run.missed);
  const isOpen = (row: string) => missed.has(row) || !(row in run.rows);
  for (const [otherId, other] of log)
    if (other.number <= run.number) log.set(otherId, withRows(other, isOpen));
}

const writeRunsScript = luaScript(__dirname, 'writeRuns', {
  keys: { runs: lua.key },
  args: {
    read: lua.text,
    version: lua.text,
    ttlMs: lua.number,
    runs: lua.list({ field: lua.text, json: lua.optional(lua.text) }),
  },
  reply: lua.reply<0 | 1>(),
});
