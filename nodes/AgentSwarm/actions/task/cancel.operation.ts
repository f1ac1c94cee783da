import { cancelByName, type CanceledByName, cancelQueried } from '../../../../src';
import { tokenIn } from '../../../executions/deliveryFinder';
import { field, shownIf } from '../../../shared/fields';
import { passThroughOperation } from '../../operation';
import { readTarget, targetFields, targetOptions } from './fields';

/** Version 1 of the node has no such field, so it reads as off. */
const stopExecution = shownIf(
  { '@version': [{ _cnd: { gte: 2 } }] },
  field.flag(
    'Stop Execution',
    'Whether the executions of the task and of its children end too: their metered LLM requests are aborted, and the next ones refused. Otherwise they continue to the end.',
    { default: true },
  ),
);

export const cancelOperation = passThroughOperation({
  name: 'Cancel',
  action: 'Cancel task',
  description: 'Cancel a task and the tasks that it fanned out',
  toolDescription:
    'Cancel a task that you dispatched to other agents. A task that has not started will not run. One that is running may still finish a part of its work.',
  result: 'canceled',
  holds: 'whether this call canceled the task, its state, and whether it was a test',
  fields: { ...targetFields, stopExecution },
  options: targetOptions,
  prepare(run, withRedis) {
    const target = readTarget(run, withRedis, tokenIn);
    return async (index) => {
      const task = await target(index);
      if (task === 'test') return { recorded: false, state: null, test: true };
      const { stopExecution: stop } = run.values(index);
      const { entered } = task;
      const result: CanceledByName = await withRedis((redis) =>
        entered
          ? cancelByName(redis, entered, entered.kinds, stop)
          : cancelQueried(redis, task, stop),
      );
      const { canceled, state, canceledGroups: groups, key, isPending } = result;
      if (isPending) {
        run.context.addExecutionHints?.({
          message: `The queue has no task "${task.key}" yet. If it is still in RabbitMQ, it will not run.`,
          location: 'outputPane',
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
