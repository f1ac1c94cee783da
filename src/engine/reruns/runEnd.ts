import type { RedisClient } from '../../base/redis/client';
import { readGroupRecord } from '../../base/redis/groupRecord';
import { readContents } from '../groups/matchChildren';
import type { RunName } from './continueList';
import { applySuccess, type ListRun, updateRunLog } from './runLog';

/* Records what becomes of a run after it has sent its rows. */

/**
 * Records which rows the node has output a result for. Call this before the next node runs. Otherwise a later run could
 * take results that a successful execution has received.
 *
 * @param received for each group, the indexes of those children
 */
export async function recordOutput(
  redis: RedisClient,
  { list, run: id }: RunName,
  received: ReadonlyMap<string, readonly number[]>,
): Promise<void> {
  const rows = new Set<string | undefined>();
  for (const [group, indexes] of received) {
    const { total = 0 } = await readGroupRecord(redis, group, 'total');
    const contents = await readContents(redis, group, total);
    for (const index of indexes) rows.add(contents[index]);
  }
  await updateRunLog(redis, list, (log) => {
    const run = log.get(id);
    if (!run) return;
    const missed = [...run.rows.difference(rows)];
    log.set(id, { ...run, missed, groups: [...new Set([...run.groups, ...received.keys()])] });
  });
}

/** Records how the execution of these runs has ended, so that a later run need not ask a host that may have deleted it. */
export function recordRunEnd(
  redis: RedisClient,
  list: string,
  ids: readonly string[],
  end: NonNullable<ListRun['end']>,
): Promise<void> {
  return updateRunLog(redis, list, (log) => {
    for (const id of ids) {
      const run = log.get(id);
      if (end === 'succeeded') applySuccess(log, id);
      else if (run && !run.end) log.set(id, { ...run, end });
    }
  });
}

/** Hands the runs of a failed execution to the execution that retries it, which makes them live again. */
export function recordRetry(
  redis: RedisClient,
  list: string,
  ids: readonly string[],
  execution: string,
): Promise<void> {
  return updateRunLog(redis, list, (log) => {
    for (const id of ids) {
      const run = log.get(id);
      if (!run || run.end === 'succeeded') continue;
      log.set(id, { ...run, end: undefined, owner: { ...run.owner, retry: execution } });
    }
  });
}
