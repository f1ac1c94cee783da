import type { IDataObject, IExecuteFunctions, INodeExecutionData } from 'n8n-workflow';

import { type ChildRequest, describeStartFailure, type StartFailure } from '../../src/internal';
import { readChildren } from '../AgentSwarm/actions/group/children';
import { requireRedis } from '../AgentSwarm/credentials';
import { nodeError } from '../shared/errors';
import { hintOnce } from '../shared/hints';
import { describeEnd, failedChild, isForErrorOutput } from './failures';
import { representatives } from './pairing';
import type { ParallelRun, Plan, SentGroup } from './types';

/** Returns one output item per child task of a group. */
export async function resultsOf(
  { context, values, reach }: ParallelRun,
  { id, items, peers, children, asked }: SentGroup,
  plan: Plan | undefined,
): Promise<INodeExecutionData[]> {
  const results = await readChildren(await requireRedis(context), reach, id);
  const failed = results.filter(({ state }) => state !== 'done');
  const { joinWhen, options } = values(items[0] ?? 0);
  if (options.failUnlessAllDone && failed[0]) {
    throw nodeError(context.getNode(), {
      message: `${failed.length} of ${results.length} tasks are not done. The first, ${failed[0].index}, is ${describeEnd(failed[0])}`,
      description: `To continue with the others, turn off Require All Tasks to Succeed. Group: Get returns their results for the group ID ${id}.`,
    });
  }
  const [omission, ...more] = results.flatMap(({ result_omitted }) => result_omitted ?? []);
  if (omission) {
    context.addExecutionHints?.({
      message: `${1 + more.length} of ${results.length} results are missing or incomplete: see result_omitted. ${omission.message}`,
      location: 'outputPane',
      type: 'warning',
    });
  } else if (results.every(({ state, result }) => state === 'done' && result === undefined)) {
    context.addExecutionHints?.({
      message:
        'The tasks are done, but returned nothing: their last node returned no items, or Task: Complete has an empty Result. To set a result explicitly, end the worker with Task: Complete.',
      location: 'outputPane',
    });
  }
  // A retry reuses the tasks that the first attempt sent, so check whether those tasks still match the current input.
  const isSame =
    results.length === children.length &&
    (plan?.asked?.some((one) => asked.includes(one)) ?? false);
  if (!isSame) hintOnce(context, EARLIER_PLAN, 'warning');
  return results.map((result) => {
    const child = { ...result, data: isSame ? children[result.index]?.data : undefined };
    const from = isSame ? sourceOf(result.index, items) : representatives(context, peers);
    return isForErrorOutput(context, child, joinWhen === 'all')
      ? failedChild(child, from)
      : itemOf(child, from);
  });
}

const EARLIER_PLAN =
  'These are the results of the tasks that an earlier attempt sent. The input has changed since, so they have no data and cannot be matched to individual input items. Keep values that change between attempts, such as $now, out of the tasks.';

/**
 * Returns the index of the input item that produced a child task. With a task list, all children come from the same
 * item.
 */
const sourceOf = (index: number, items: readonly number[]): readonly number[] =>
  items.length === 1 ? items : items.slice(index, index + 1);

function itemOf(json: object, from: readonly number[]): INodeExecutionData {
  return { json: json as IDataObject, pairedItem: from.map((item) => ({ item })) };
}

/** Returns placeholder items without results, for a test run whose queue has no consumer. */
export function samples(
  context: IExecuteFunctions,
  items: readonly number[],
  children: readonly ChildRequest[],
  failure: StartFailure | undefined,
): INodeExecutionData[] {
  const why = failure
    ? `${describeStartFailure(failure)} ${failure.reason} ${failure.hint}`
    : 'The workflow with its Agent Swarm Trigger is not published, or the trigger has not started.';
  context.addExecutionHints?.({
    message: `Nothing was sent, because no trigger consumes the queue, so the items have no results. ${why}`,
    location: 'outputPane',
    type: 'warning',
  });
  return children.map(({ intent, ref, data }, index) =>
    itemOf({ index, intent, ref, data, state: 'open' }, sourceOf(index, items)),
  );
}
