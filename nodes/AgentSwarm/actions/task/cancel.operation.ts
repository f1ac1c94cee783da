import {
  type CanceledByName,
  cancelOneTask,
  findMatches,
  isKnown,
  type WithRedis,
} from '../../../../src/internal';
import { tokenIn } from '../../../executions/deliveryFinder';
import { field } from '../../../shared/fields';
import { passThroughOperation } from '../../operation';
import { readTarget, targetFields, targetOptions, type TargetTask } from './target';

/** Node version 1 does not have this field, and behaves as if it were off. */
const stopExecution = field.flag(
  'Stop Execution',
  'Whether to also stop the running executions of the task and its subtasks by aborting their metered LLM requests. If off, they run to completion.',
  { default: true },
);

export const cancelOperation = passThroughOperation({
  name: 'Cancel',
  action: 'Cancel task',
  description: 'Cancel a task and the tasks that it fanned out',
  toolDescription:
    'Cancel a task that you dispatched to other agents. A task that has not started will not run. One that is running may still finish a part of its work.',
  result: 'canceled',
  holds: "whether this node canceled the task, the task's state, and whether this was a test",
  fields: { ...targetFields, stopExecution },
  options: targetOptions,
  prepare(run, withRedis) {
    const target = readTarget(run, withRedis, tokenIn);
    return async (index) => {
      const task = await target(index);
      if (task === 'test') return { recorded: false, state: null, test: true };
      const { stopExecution: stop } = run.values(index);
      const { entered } = task;
      const warning = await warningForTaskId(withRedis, task);
      const result = await cancelOneTask(run.operator, task, stop);
      const { canceled, state, canceledGroups: groups, key } = result;
      const message = entered ? hintOf(entered, result) : warning;
      if (message) {
        run.context.addExecutionHints?.({
          message,
          location: 'outputPane',
          type: warning ? 'warning' : 'info',
        });
      }
      return {
        recorded: canceled,
        state,
        ...(key && { key }),
        ...(groups && { canceled_groups: groups }),
        test: false,
      };
    };
  },
});

/** Returns an editor hint that explains how the cancellation affects tasks that are still queued in RabbitMQ. */
function hintOf(
  { key: name, kinds }: NonNullable<TargetTask['entered']>,
  { key, isPending }: CanceledByName,
): string | undefined {
  const isAutomatic = kinds.length > 1;
  if (!isPending) {
    const reach = isAutomatic ? 'If that is its task ID, every' : 'Every';
    return (
      key &&
      `"${name}" matches the task with the key "${key}". ${reach} queued task that shares it is canceled too.`
    );
  }
  const unknown = `The queue has no task "${name}" yet.`;
  return isAutomatic
    ? `${unknown} Every queued task with this key or task ID is canceled. If it is a ref, nothing is canceled: set Key Type to Ref.`
    : `${unknown} Every queued task with this ${kinds[0] === 'ref' ? 'ref' : 'task ID'} is canceled.`;
}

/**
 * Returns a warning if the user entered a task ID instead of the task's idempotency key. Unless the node
 * `detectsKeyType`, such a value is taken as the key of some future task, so the intended task is not cancelled.
 */
async function warningForTaskId(
  withRedis: WithRedis,
  task: TargetTask,
): Promise<string | undefined> {
  if (task.entered || task.scope?.match || isKnown(task)) return undefined;
  const { matches } = await withRedis((redis) => findMatches(redis, task, 'task_id'));
  if (matches.length === 0) return undefined;
  return `"${task.key}" is a task ID, not a key, so that task was not canceled. Set the Key Type option to Task ID.`;
}
