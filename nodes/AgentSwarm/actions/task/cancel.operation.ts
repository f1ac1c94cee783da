import type { IExecuteFunctions } from 'n8n-workflow';

import {
  type CanceledByName,
  cancelOneTask,
  type CancelQuery,
  findMatches,
  outlastTimestamps,
  type WithRedis,
} from '../../../../src/internal';
import { readSender } from '../../../lib/executions/calls';
import { readTaskOwner } from '../../../lib/executions/taskOwner';
import { field } from '../../../lib/forms/fields';
import { hintOnce } from '../../../lib/forms/hints';
import { behaviourOf } from '../../../lib/forms/versions';
import { passThroughOperation } from '../../operation';
import { reportStop, readStop } from '../../stop';
import { readCancelTarget, targetFields, targetOptions } from './target';

/** Node version 1 does not have this field, and behaves as if it were off. */
const stopExecution = field.flag(
  'Stop Execution',
  'Whether to also stop the running and suspended executions of the task and its subtasks, except this one',
  {
    default: true,
    oldWording: {
      before: 'cancelEndsExecution',
      description: 'Whether to also abort the metered LLM requests of the task and its subtasks',
    },
  },
);

export const cancelOperation = passThroughOperation({
  name: 'Cancel',
  action: 'Cancel task',
  description: 'Cancel a task and the tasks that it fanned out',
  toolDescription:
    'Cancel a task that you dispatched to other agents. A task that has not started will not run. One that is running may still finish a part of its work.',
  result: 'canceled',
  holds: "whether the cancellation was recorded, the task's state, and whether this was a test",
  fields: { ...targetFields, stopExecution },
  options: {
    ...targetOptions,
    client: {
      ...targetOptions.client,
      description:
        'Cancel only the tasks or the conversation of this HTTP API client. Leave empty for those without a client.',
    },
    tenant: {
      ...targetOptions.tenant,
      description:
        'Cancel only the tasks or the conversation of this tenant. Set it if several tenants use the same IDs. Leave empty for those without a tenant.',
    },
  },
  async prepare(run, withRedis) {
    const { context, finder, operator } = run;
    const { cancelsWhatWasSent, inheritsTenant } = behaviourOf(context.getNode());
    const [target, senderOf] = [readCancelTarget(run, withRedis), readSender(context, finder)];
    let itemsLeft = context.getInputData().length;
    const ownerOf = inheritsTenant ? await readTaskOwner(finder, itemsLeft) : undefined;
    const queueIds = new Set<string>();
    const withCaller = (name: CancelQuery, index: number): CancelQuery => {
      const owner = (name.sent ?? name.scope?.tenant) === undefined ? ownerOf?.(index) : undefined;
      return {
        ...name,
        caller: owner && { tenant: owner.tenant?.name ?? '', client: owner.client ?? '' },
      };
    };
    const cancel = async (index: number) => {
      const task = await target(index);
      if (task === 'test') return { recorded: false, state: null, test: true };
      const name = 'kinds' in task ? withCaller(task, index) : undefined;
      const entered = name?.sent ? undefined : name;
      const stop = await readStop(context, run.values(index).stopExecution);
      const result = await cancelOneTask(operator, name ?? task, stop, {
        by: await senderOf(index),
        cancelsAhead: !cancelsWhatWasSent,
        isSingle: !cancelsWhatWasSent,
      });
      if (entered && cancelsWhatWasSent) queueIds.add(entered.queueId);
      if (entered) await explain(context, withRedis, entered, result);
      const { canceled, state, canceledGroups: groups, key, isPending } = result;
      return {
        recorded: canceled,
        state: isPending && cancelsWhatWasSent ? 'pending' : state,
        ...(key && { key }),
        ...(groups && { canceled_groups: groups }),
        ...reportStop(context, result.stop),
        test: false,
      };
    };
    return (index) =>
      cancel(index).finally(async () => {
        itemsLeft -= 1;
        if (itemsLeft === 0)
          await Promise.all([...queueIds].map((id) => outlastTimestamps(operator, id)));
      });
  },
});

/** Shows in the editor how the cancellation affects tasks that are still in RabbitMQ. */
async function explain(
  context: IExecuteFunctions,
  withRedis: WithRedis,
  name: CancelQuery,
  result: CanceledByName,
): Promise<void> {
  if (name.kinds.some((kind) => kind !== 'key')) {
    const hint = hintOf(name, result);
    if (hint) hintOnce(context, hint);
    return;
  }
  // Unless the node `detectsKeyType`, a task ID is taken for the key of some other task.
  if (!result.isPending || name.scope?.match) return;
  const { matches } = await withRedis((redis) => findMatches(redis, name, 'task_id'));
  const warning = `"${name.key}" is a task ID, not a key, so that task was not canceled. Set the Key Type option to Task ID.`;
  if (matches.length > 0) hintOnce(context, warning, 'warning');
}

function hintOf(
  { key: name, kinds, scope, caller }: CancelQuery,
  { key, isPending }: CanceledByName,
): string | undefined {
  const isAutomatic = kinds.length > 1;
  if (!isPending) {
    const reach = isAutomatic ? 'If that is its task ID, every' : 'Every';
    return (
      key &&
      `"${name}" matches the task with the key "${key}". ${reach} queued task of its tenant that shares it is canceled too.`
    );
  }
  const tenant = scope?.tenant ?? caller?.tenant;
  const unknown = `${tenant ? `The tenant "${tenant}"` : 'The queue'} has no task "${name}" yet.`;
  return isAutomatic
    ? `${unknown} Every queued task with this key or task ID is canceled. If it is a ref, nothing is canceled: set Key Type to Ref.`
    : `${unknown} Every queued task with this ${kinds[0] === 'ref' ? 'ref' : 'task ID'} is canceled.`;
}
