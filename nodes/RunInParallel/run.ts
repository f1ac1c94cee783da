import {
  type IDataObject,
  type IExecuteFunctions,
  type INodeExecutionData,
  WAIT_INDEFINITELY,
} from 'n8n-workflow';

import {
  type ChildRequest,
  fanOutAndContinue,
  isConsumed,
  publisherOf,
  sha256,
  takeGroup,
} from '../../src';
import { readChildren } from '../AgentSwarm/actions/group/children';
import { type Batch, batchesOf, groupReader } from '../AgentSwarm/actions/task/fanOut.operation';
import { warnOfLoop } from '../AgentSwarm/actions/task/fields';
import { requireRedis } from '../AgentSwarm/credentials';
import { failedItem } from '../AgentSwarm/itemResults';
import { Run } from '../AgentSwarm/operation';
import { followResumed } from '../executions/executionEnd';
import { checkNode } from '../internals/checks';
import { refuseEngine2 } from '../internals/engine';
import { isTest } from '../internals/execution';
import { executionIdentity } from '../internals/executionRecord';
import { brokerOf } from '../shared/credentials';
import { nodeError } from '../shared/errors';
import { nameOfExecution, placeOf } from '../executions/origin';
import { form } from './description';

type ParallelRun = Run<typeof form>;

/** A group for which the execution waits. */
interface SentGroup {
  readonly id: string;
  readonly items: readonly number[];
  readonly children: readonly ChildRequest[];
  /** Names of what was asked for: this execution, and the content. */
  readonly asked: readonly string[];
}

/** What a group was asked for when it was sent first. */
type Plan = NonNullable<Awaited<ReturnType<typeof takeGroup>>>;

/**
 * Sends the tasks and lets the execution wait, without a slot. When they have ended the node runs again with the same
 * items, finds its groups, and returns their children. So does the next attempt of the execution's own task.
 */
export async function runInParallel(context: IExecuteFunctions): Promise<INodeExecutionData[]> {
  refuseEngine2(context);
  checkNode(context);
  followResumed(context, () => requireRedis(context));
  const run = new Run(context, form);
  const send = sender(run);
  const orError = <T>(items: readonly number[], operation: () => Promise<T>) =>
    operation().catch((error: unknown) => [failedItem(context, error, items)]);
  const groups: (SentGroup | INodeExecutionData[])[] = [];
  for (const batch of await batchesOf(run)) {
    groups.push('json' in batch ? [batch] : await orError(batch.items, () => send(batch)));
  }
  const plans = new Map<SentGroup, Plan>();
  // The last one first: it often ends last, and then the execution continues only once.
  for (const group of [...groups].reverse()) {
    if (Array.isArray(group)) continue;
    const plan = await take(context, group);
    if (!plan) {
      await context.putExecutionToWait(WAIT_INDEFINITELY);
      return context.getInputData();
    }
    plans.set(group, plan);
  }
  const results: INodeExecutionData[][] = [];
  for (const group of groups) {
    const isError = Array.isArray(group);
    results.push(
      isError ? group : await orError(group.items, () => resultsOf(run, group, plans.get(group))),
    );
  }
  return results.flat();
}

function sender(run: ParallelRun): (batch: Batch) => Promise<SentGroup | INodeExecutionData[]> {
  const { context, values } = run;
  const read = groupReader(run, form);
  const place = placeOf(context);
  // Not the event that started it: the execution has to find its groups again.
  const origin = nameOfExecution(context);
  return async (batch) => {
    const { items, nth } = batch;
    const { work, children } = await read(batch);
    const { queue, destination } = values(items[0] ?? 0);
    const consumed = destination === 'queue' ? queue : undefined;
    if (isTest(context) && !(await work.withRedis((redis) => isConsumed(redis, consumed)))) {
      return samples(context, items, children);
    }
    const content = children.map(({ traceparent: _ofAttempt, ...request }) => request);
    const asked = [origin.name, sha256(JSON.stringify(content))];
    // When all tasks were sent, the results are there without RabbitMQ.
    const publisher = publisherOf(await brokerOf(context));
    const { group_id: id } = await fanOutAndContinue(
      { ...work, publisher, origin, place: `${place} ${nth}` },
      { installation: context.getInstanceId(), asked },
    );
    warnOfLoop(context, (work.parent?.round ?? 0) + 1, work.dispatch.maxRounds);
    return { id, items, children, asked };
  };
}

/** @returns undefined when the execution has to wait */
async function take(context: IExecuteFunctions, { id }: SentGroup): Promise<Plan | undefined> {
  const withRedis = await requireRedis(context);
  const waiting = {
    execution: context.getExecutionId(),
    node: context.getNode().id,
    secret: executionIdentity(context).resumeToken,
  };
  return await withRedis((redis) => takeGroup(redis, id, waiting));
}

/** An item for each child of a group. */
async function resultsOf(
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
function samples(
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
