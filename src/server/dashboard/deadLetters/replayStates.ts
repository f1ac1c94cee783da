import { currentTime } from '../../../base/core/time';
import { browse } from '../../../engine/deadLetters/browse';
import { type TaskReport, viewTask } from '../../../engine/tasks/lookup/getTask';
import { locate } from '../../../engine/tasks/lookup/locate';
import { sourceResultOf } from '../../../operations/monitoring/snapshot';
import type { Dashboard } from '../dashboard';
import type { BulkAction, Followed } from './bulkActions';
import { sourceOf } from './selection';

export type ReplayState =
  Exclude<TaskReport['state'], 'dead_lettered' | 'unknown'> | 'failed again';

/** Counts the tasks of a finished replay by what has become of them. */
export async function statesAfter(
  dashboard: Dashboard,
  action: BulkAction,
): Promise<Map<ReplayState, number>> {
  const states = new Map<ReplayState, number>();
  if (action.kind !== 'replay' || action.end === undefined) return states;
  const found = await recordedStates(dashboard, action);
  const unstarted = action.followed.filter((_task, at) => found[at] === undefined);
  let rejected = await countRejected(dashboard, action, unstarted);
  for (const recorded of found) {
    const state = recorded ?? (rejected-- > 0 ? 'failed again' : 'queued');
    states.set(state, (states.get(state) ?? 0) + 1);
  }
  return states;
}

/** Returns each task's state, or undefined if its record is missing or still describes an end before the replay. */
async function recordedStates(
  dashboard: Dashboard,
  { selection, followed, startedAt }: BulkAction,
): Promise<(ReplayState | undefined)[]> {
  const [selected, queues] = await Promise.all([
    dashboard.queue(selection.queue),
    dashboard.queues(),
  ]);
  return await dashboard.withRedis((redis) =>
    Promise.all(
      followed.map(async ({ key, queue }) => {
        const { queueId } = queues.find((one) => one.queue === queue) ?? selected;
        const task = await locate(redis, { queueId, key, scope: { match: 'key' } });
        const {
          record,
          report: { state },
        } = await viewTask(redis, task);
        if (state === 'unknown' || (record.endedAt ?? Infinity) < startedAt) return undefined;
        return state === 'dead_lettered' ? 'failed again' : state;
      }),
    ),
  );
}

/** Counts the tasks that have a new dead letter. A trigger rejects an invalid message without writing to its record. */
async function countRejected(
  dashboard: Dashboard,
  { selection, startedAt }: BulkAction,
  tasks: readonly Followed[],
): Promise<number> {
  if (tasks.length === 0) return 0;
  const names = new Set(tasks.map(({ queue, key }) => `${queue}\n${key}`));
  const replayed = new Set(tasks.map(({ id }) => id));
  const ofTask = (key: string, queue: string | null, id = '') =>
    names.has(`${queue}\n${key}`) && !replayed.has(id);
  // The age excludes earlier dead letters with the same key that were not replayed.
  const newerThanMs = Math.max(1, Math.ceil(currentTime() - startedAt));
  const source = sourceOf(dashboard, await dashboard.queue(selection.queue));
  const found = await sourceResultOf(browse(source, { filter: { ofTask, newerThanMs }, limit: 0 }));
  // The screen must still show how the replay ended while RabbitMQ is unavailable.
  return found.ok ? found.value.matched : 0;
}
