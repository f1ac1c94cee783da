import { getOrInsert } from '../../base/core/maps';
import { currentTime } from '../../base/core/time';
import type { TaskName } from '../../base/domain/task';
import type { RedisClient } from '../../base/redis/client';
import { readTask } from '../../base/redis/taskRecord';
import type { ForeseenGroup } from '../groups/fanOut';
import type { TakenResult } from '../groups/progress';
import { type EarlierResult, keepResults, readEarlierResults } from './earlierResults';
import {
  applySuccess,
  type ListRun,
  type RunLog,
  type RunOwner,
  updateRunLog,
  withoutRows,
} from './runLog';

/*
 * Running a list again continues it. Before a run sends anything, it enters itself in the list's log, and compares its
 * rows with those of the earlier runs by content:
 *
 * | the earlier run's execution | a row that both have |
 * |---|---|
 * | is live | blocks the new run |
 * | has succeeded, and received the row's result | runs again |
 * | has ended otherwise, or the result came too late | takes the result, if the worker is unchanged |
 *
 * A schedule's run is new work: it is blocked in the same way, but replaces the earlier results instead of taking them.
 *
 * Taking a result does not use it up: only a success does. Two live runs never share a row, so they never take the same
 * result. A run that does not continue the list stays out of the log, and only withdraws the ended runs' results for its
 * rows.
 */

/** The state of a run's execution. `gone`: the host has deleted its record. `unknown`: the host cannot be asked. */
export type OwnerState = 'live' | 'succeeded' | 'failed' | 'gone' | 'unknown';

export interface RunName {
  readonly list: string;
  readonly run: string;
}

export interface NewRun extends RunName, Pick<ListRun, 'owner' | 'isNewWork'> {
  readonly groups: readonly ForeseenGroup[];
  /** The task that sends the list. Its earlier runs never block it, and it continues them only if it was replayed. */
  readonly parent?: TaskName | undefined;
  readState(owner: RunOwner): Promise<OwnerState>;
  /** Whether the worker that has produced a result would still run its row. */
  isCurrent(worker: string): Promise<boolean>;
}

export type ListStart =
  | { readonly kind: 'overlap'; readonly owner: RunOwner; readonly sharedRows: number }
  /** `taken` has the results for each of the run's groups, by child index. */
  | { readonly kind: 'entered'; readonly taken: readonly ReadonlyMap<number, TakenResult>[] };

/** Enters a run in the log of its list, unless it overlaps with a live one. Safe to repeat. */
export async function continueList(redis: RedisClient, run: NewRun): Promise<ListStart> {
  const { parent } = run;
  const startsOver = parent && !(await readTask(redis, parent, 'isReplay')).isReplay;
  const rows = rowsOf(run);
  const wanted = new Set(rows);
  const lifetimeMs = run.groups.reduce((longest, group) => Math.max(longest, group.lifetimeMs), 0);
  return await updateRunLog(redis, run.list, async (log): Promise<ListStart> => {
    const isOwn = ({ owner }: ListRun) => owner.name === run.owner.name;
    if (startsOver) for (const [id, other] of log) if (!isOwn(other)) log.delete(id);
    const others = [...log].filter(([, other]) => !isOwn(other));
    const states = await settleEnds(log, run, others, wanted);
    const live = others.find(
      ([id, other]) => states.get(id) === 'live' && !other.rows.isDisjointFrom(wanted),
    )?.[1];
    if (live && !parent) {
      const sharedRows = rows.filter((row) => live.rows.has(row)).length;
      return { kind: 'overlap', owner: live.owner, sharedRows };
    }

    const last = [...log.values()].reduce((highest, { number }) => Math.max(highest, number), 0);
    const { number = last + 1, groups = [] } = log.get(run.run) ?? {};
    // A loop that sends a row again wants a new answer, not the one that its last pass has taken.
    const passes = [...log].filter(([id, other]) => id !== run.run && isOwn(other));
    const open = passes.reduce((rest, [, pass]) => rest.difference(pass.rows), wanted);
    const ended = others.flatMap(([id]) => (states.get(id) === 'unknown' ? [] : id));
    const results = await takeResults(redis, log, { ...run, open }, ended);
    const taken = run.groups.map((group) => assign(group.rows, results));
    await keepResults(
      redis,
      taken.flatMap((ofGroup) => [...ofGroup.values()]),
      lifetimeMs,
    );
    log.set(run.run, {
      number,
      owner: run.owner,
      groups: [...new Set([...groups, ...run.groups.map(({ group }) => group)])],
      rows: wanted,
      isNewWork: run.isNewWork,
      until: currentTime() + lifetimeMs,
    });
    return { kind: 'entered', taken };
  });
}

/**
 * Withdraws the results that ended runs have for the rows of a run that sends all its rows anew. Otherwise a later run
 * could take results that are older than this run's. Safe to repeat.
 */
export function withdrawResults(
  redis: RedisClient,
  run: Pick<NewRun, 'list' | 'groups' | 'readState'>,
): Promise<void> {
  const sent = new Set(rowsOf(run));
  return updateRunLog(redis, run.list, async (log) => {
    const states = await settleEnds(log, run, [...log], sent);
    for (const [id, other] of log)
      if (states.get(id) !== 'live') log.set(id, withoutRows(other, sent));
  });
}

const rowsOf = ({ groups }: Pick<NewRun, 'groups'>): string[] =>
  groups.flatMap((group) => group.rows);

/**
 * Asks the host about the executions whose end is not in the log, and records those that have ended. A failed execution
 * that has any of `rows` is checked again, because somebody may have retried it.
 *
 * @returns the state of each run that was checked
 */
async function settleEnds(
  log: RunLog,
  { readState }: Pick<NewRun, 'readState'>,
  runs: readonly [string, ListRun][],
  rows: ReadonlySet<string>,
): Promise<Map<string, OwnerState>> {
  const states = new Map<string, OwnerState>();
  for (const [id, run] of runs) {
    if (run.end === 'succeeded' || (run.end === 'failed' && run.rows.isDisjointFrom(rows)))
      continue;
    const state = await readState(run.owner);
    states.set(id, state);
    // An execution that was deleted after the node's output may have succeeded.
    const mayHaveSucceeded = state === 'gone' && run.missed !== undefined && !run.end;
    const current = log.get(id) as ListRun;
    if (state === 'succeeded' || mayHaveSucceeded) applySuccess(log, id);
    else if (!run.end && (state === 'failed' || state === 'gone'))
      log.set(id, { ...current, end: 'failed' });
  }
  return states;
}

/**
 * Collects the results that the runs `ids` have for the `open` rows, newest run first. A run gives up the open rows for
 * which it has no result to take, because the new run replaces them.
 */
async function takeResults(
  redis: RedisClient,
  log: RunLog,
  taker: NewRun & { readonly open: ReadonlySet<string> },
  ids: readonly string[],
): Promise<Map<string, EarlierResult[]>> {
  const { open, isNewWork } = taker;
  const results = new Map<string, EarlierResult[]>();
  const runs = ids.map((id) => [id, log.get(id) as ListRun] as const);
  for (const [id, run] of runs.sort(([, one], [, other]) => other.number - one.number)) {
    const isWanted = (row: string) => open.has(row) && run.rows.has(row);
    if (run.rows.isDisjointFrom(open)) continue;
    const [execution = ''] = run.owner.executions.slice(-1);
    const offered = new Set<string>();
    for (const group of run.groups) {
      for (const result of await readEarlierResults(redis, { group, execution, isWanted })) {
        if (isNewWork || !(await taker.isCurrent(result.worker))) continue;
        getOrInsert(results, result.row, () => []).push(result);
        offered.add(result.row);
      }
    }
    log.set(id, withoutRows(run, open.difference(offered)));
  }
  return results;
}

/** Gives each row the next of its results, so that each of several identical rows gets another one. */
function assign(
  rows: readonly string[],
  results: ReadonlyMap<string, EarlierResult[]>,
): Map<number, EarlierResult> {
  return new Map(
    rows.flatMap((row, index) => {
      const result = results.get(row)?.shift();
      return result ? [[index, result] as const] : [];
    }),
  );
}
