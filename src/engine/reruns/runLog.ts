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
  /** The contents of the rows that this run still answers for. */
  readonly rows: ReadonlySet<string>;
  /** Whether a schedule has started the run, which therefore continues no other. */
  readonly isNewWork?: true | undefined;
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

function decodeRun(json: string): ListRun {
  const run = JSON.parse(json) as Omit<ListRun, 'rows'> & { readonly rows: string[] | object };
  // Release 1.4.0 stored the rows as the keys of an object. @compat 1.4.0 data
  return { ...run, rows: new Set(Array.isArray(run.rows) ? run.rows : Object.keys(run.rows)) };
}

const encodeRun = (run: ListRun): string => JSON.stringify({ ...run, rows: [...run.rows] });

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
      Object.entries(fields).map(([field, json]) => [field.slice(PREFIX.length), decodeRun(json)]),
    );
    const log = new Map([...stored].filter(([, { until }]) => until > currentTime()));
    const result = await change(log);
    for (const [id, { rows }] of log) if (rows.size === 0) log.delete(id);
    const runs = [...new Set([...stored.keys(), ...log.keys()])]
      .filter((id) => log.get(id) !== stored.get(id))
      .map((id) => {
        const run = log.get(id);
        return { field: PREFIX + id, json: run && encodeRun(run) };
      });
    if (runs.length === 0) return result;
    const until = [...log.values()].reduce((last, run) => Math.max(last, run.until), 0);
    const args = { read: version, version: randomUUID(), runs, ttlMs: until - currentTime() };
    if ((await writeRunsScript.run(redis, { runs: key }, args)) === 1) return result;
  }
}

/** Returns a run without some of its rows. That is the same object if it has none of them. */
export const withoutRows = (run: ListRun, rows: ReadonlySet<string>): ListRun =>
  run.rows.isDisjointFrom(rows) ? run : { ...run, rows: run.rows.difference(rows) };

/**
 * Applies the success of a run's execution: no earlier result of the rows that it has received may be taken again. New
 * work also ends what the ended executions before it have left to continue.
 */
export function applySuccess(log: RunLog, id: string): void {
  const run = log.get(id);
  if (!run || run.end === 'succeeded') return;
  log.set(id, { ...run, end: 'succeeded' });
  const received = run.rows.difference(new Set(run.missed ?? run.rows));
  for (const [otherId, other] of log) {
    if (other.number > run.number) continue;
    const isOver = run.isNewWork && other.end && other.owner.name !== run.owner.name;
    log.set(otherId, withoutRows(other, isOver ? other.rows : received));
  }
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
