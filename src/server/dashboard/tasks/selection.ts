import { sum } from '../../../base/core/format';
import type { RegisteredQueue } from '../../../engine/queues/queues';
import { matchingTasks } from '../../../engine/tasks/lists/listTasks';
import type { Dashboard } from '../dashboard';
import { oneOf } from '../forms';
import { idsOf, listParamsOf, findQueues } from '../taskFilter';

export interface SelectedTasks {
  readonly queues: readonly (RegisteredQueue & { readonly keys: readonly string[] })[];
  readonly count: number;
  /** Whether the search stopped at its size limit. If so, the selection may not include every matching task. */
  readonly isCapped: boolean;
}

/**
 * Resolves the tasks that a form selects: every match of its filters (`all`), the ticked rows (`task`), or a single
 * task (`queue` and `key`).
 */
export async function selectedTasks(
  dashboard: Dashboard,
  values: URLSearchParams,
): Promise<SelectedTasks> {
  const form = Object.fromEntries(values);
  if (form.all) {
    const params = listParamsOf(form);
    const state = oneOf('state', form.state, ['running', 'retrying', 'waiting']);
    const queues = await findQueues(dashboard, params);
    const { tasks, isCapped } = await dashboard.withRedis((redis) =>
      matchingTasks(redis, idsOf(queues), { ...params, state, mayReadInput: true }),
    );
    return collect(
      queues,
      ({ queueId }) => tasks.filter((task) => task.queueId === queueId),
      isCapped,
    );
  }
  const checked = values
    .getAll('task')
    .map((value) => Object.fromEntries(new URLSearchParams(value)));
  const tasks = [form, ...checked].flatMap(({ queue = '', key }) => (key ? [{ queue, key }] : []));
  const queues = await Promise.all(
    [...new Set(tasks.map(({ queue }) => queue))].map((name) => dashboard.queue(name)),
  );
  return collect(queues, ({ queue }) => tasks.filter((task) => task.queue === queue), false);
}

function collect(
  all: readonly RegisteredQueue[],
  tasksOf: (queue: RegisteredQueue) => readonly { key: string }[],
  isCapped: boolean,
): SelectedTasks {
  const queues = all
    .map((queue) => ({ ...queue, keys: [...new Set(tasksOf(queue).map(({ key }) => key))] }))
    .filter(({ keys }) => keys.length > 0);
  return { queues, count: sum(queues.map(({ keys }) => keys.length)), isCapped };
}

export const MORE_MAY_MATCH =
  'More tasks may match than could be selected in one step: repeat the action.';
