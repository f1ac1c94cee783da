import type { IDataObject, IExecuteFunctions, INodeExecutionData } from 'n8n-workflow';

import type { ChildRequest } from '../../src';
import { readChildren } from '../AgentSwarm/actions/group/children';
import { requireRedis } from '../AgentSwarm/credentials';
import { nodeError } from '../shared/errors';
import type { ParallelRun, Plan, SentGroup } from './types';

/** An item for each child of a group. */
export async function resultsOf(
  { context, values, reach }: ParallelRun,
  { id, items, children, asked }: SentGroup,
  plan: Plan | undefined,
): Promise<INodeExecutionData[]> {
  const results = await readChildren(await requireRedis(context), reach, id);
  const failed = results.filter(({ state }) => state !== 'done');
  if (values(items[0] ?? 0).options.failUnlessAllDone && failed[0]) {
    const { index, state, reason, message = reason } = failed[0];
    throw nodeError(context.getNode(), {
      message: `${failed.length} of ${results.length} tasks are not done. The first, ${index}, is ${state}${message ? `: ${message}` : ''}`,
      description: 'To continue with the others, switch off the option Fail Unless All Are Done.',
    });
  }
  if (results.every(({ state, result }) => state === 'done' && result === undefined)) {
    context.addExecutionHints?.({
      message:
        'The tasks are done, but returned nothing. To get a result, end their workflow with Task: Complete, and enter Result there.',
      location: 'outputPane',
    });
  }
  // An earlier attempt may have planned other tasks, and its first plan stays.
  const isSame = plan?.asked?.some((one) => asked.includes(one)) ?? false;
  return results.map((result) => {
    const data = isSame ? children[result.index]?.data : undefined;
    return itemOf({ ...result, data }, isSame ? result.index : undefined, items);
  });
}

/** @param index of the child, if it is known that it belongs to the item of this number */
function itemOf(
  json: object,
  index: number | undefined,
  items: readonly number[],
): INodeExecutionData {
  // A list is one item.
  const own = items.length === 1 ? items[0] : items[index ?? -1];
  const from = own === undefined ? items : [own];
  return { json: json as IDataObject, pairedItem: from.map((item) => ({ item })) };
}

/** What a test returns when nobody would work on its tasks. */
export function samples(
  context: IExecuteFunctions,
  items: readonly number[],
  children: readonly ChildRequest[],
): INodeExecutionData[] {
  context.addExecutionHints?.({
    message:
      'Nothing was sent, because no published workflow takes these tasks: the items have no results. Publish the workflow with the Agent Swarm Trigger of this queue, and test again.',
    location: 'outputPane',
    type: 'warning',
  });
  return children.map(({ intent, ref, data }, index) =>
    itemOf({ index, intent, ref, data, state: 'open' }, index, items),
  );
}
