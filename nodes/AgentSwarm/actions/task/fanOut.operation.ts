import type { IExecuteFunctions, INodeExecutionData } from 'n8n-workflow';

import {
  fanOut,
  type FanOutWork,
  getChildren,
  groupIdIn,
  queueIdOfQueue,
  withPublisher,
} from '../../../../src/internal';
import {
  readCalls,
  countEarlier,
  isSubWorkflow,
  outermostExecution,
} from '../../../lib/executions/calls';
import { originOfExecution, callSiteOf } from '../../../lib/executions/origin';
import { readBrokerSettings } from '../../../lib/forms/credentials';
import { hintOnce } from '../../../lib/forms/hints';
import { behaviourOf } from '../../../lib/forms/versions';
import { isTest, isTool } from '../../../lib/n8nInternals/runningExecution/execution';
import { warnOrRefuse } from '../../../lib/workerCheck/senderTest';
import { requireRedis } from '../../credentials';
import { failedItem } from '../../itemResults';
import { type Operation, OperationContext } from '../../operation';
import { fanOutForm } from './fanOutForm';
import { mapGroups, planGroups, withoutItems, type PlannedGroup } from './fanOutGroups';
import { warnOfLoop } from './fields';

const EMPTY_PLAN = 'The plan is empty, so no task was sent and no join will arrive.';

/**
 * Creates one group per parent task, or one per input item when the tasks come from a list. Outputs one item per group.
 */
export const fanOutOperation: Operation = {
  name: 'Fan Out',
  action: 'Fan out tasks',
  description: 'Send a group of tasks, and queue a join task when they have finished',
  toolDescription:
    'Split the work among other agents who work on the parts at the same time. Call this once, with all parts. It returns the ID of their group and not their results: another run gets these when all parts have ended. Do not wait for them, and finish with a short answer.',
  fields: fanOutForm,
  async execute(context) {
    const run = new OperationContext(context, fanOutForm);
    const send = sender(run);
    const failed = (error: unknown, items: readonly number[]) => [
      failedItem(context, error, items),
    ];
    // In an AI agent's tool call, an empty task list stays an error, because the LLM needs the error as feedback.
    const allowsEmpty = behaviourOf(context.getNode()).skipsEmptyPlan && !isTool(context);
    const planned = await planGroups(run, { form: fanOutForm, allowsEmpty, failed });
    if (isTest(context)) {
      const requests = withoutItems(planned).flatMap(({ children }) => children);
      await warnOrRefuse(context, await requireRedis(context), requests);
    }
    const results = await mapGroups<PlannedGroup, never>(planned, failed, async (group) => {
      if (group.work.count > 0 || !allowsEmpty) return await send(group);
      hintOnce(context, EMPTY_PLAN, 'warning');
      return [];
    });
    return results.flat();
  },
};

/**
 * Builds a warning about child tasks that could not be published. The node's output only counts them, so the warning
 * quotes the first publishing error. Only the group's first 100 tasks are searched for that error.
 */
async function describeUnsent(
  { withRedis }: Pick<FanOutWork, 'withRedis'>,
  { group_id, failed, children }: Awaited<ReturnType<typeof fanOut>>,
): Promise<string> {
  const first = await withRedis((redis) => getChildren(redis, group_id, 0, 100)).catch(() => []);
  const reason = first.find(({ state }) => state === 'unpublished')?.message;
  return `${failed} of ${children} tasks could not be sent. ${reason ?? 'Group: Get returns the reasons.'}`;
}

/** Returns what tells a group from the node's other groups, and from those of other nodes. */
async function identifyGroup(
  context: IExecuteFunctions,
  { groupId, parent, withRedis }: PlannedGroup['work'],
  nth: number,
): Promise<Pick<FanOutWork, 'groupId' | 'place' | 'site'>> {
  const node = context.getNode();
  const { scopesGroupId, tellsCallsApart } = behaviourOf(node);
  // Include the run index, so that a node in a loop creates a new group on each iteration.
  let callSite = `${node.id} ${String(context.getWorkflowDataProxy(0).$runIndex ?? 0)} ${nth}`;
  if (tellsCallsApart && parent && groupId === undefined && isSubWorkflow(context)) {
    const subject = `${parent.key} ${callSite}`;
    callSite += ` ${await withRedis((redis) => countEarlier(context, redis, subject, nth))}`;
  }
  const isScoped = scopesGroupId && groupId !== undefined;
  return {
    place: callSite,
    groupId: isScoped ? groupIdIn(context.getWorkflow().id ?? '', groupId) : groupId,
    site: {
      workflows: (await readCalls(context)).workflows,
      node: node.id,
      execution: await outermostExecution(context),
      call: `${callSiteOf(context)} ${nth}`,
    },
  };
}

/**
 * Returns a function that sends one group of child tasks, and returns its output item. When the group finishes, a
 * follow-up (join) task goes to a queue.
 */
function sender(
  run: OperationContext<typeof fanOutForm>,
): (group: PlannedGroup) => Promise<INodeExecutionData[]> {
  const { context, values } = run;
  // Node versions 1 and 2 store Join Queue under Options.
  const legacyJoinQueue = run.parameters.text('options.joinQueue', 'Join Queue');
  return async ({ work, token, reach, items, nth }) => {
    const item = values(items[0] ?? 0);
    const joinQueue = item.joinQueue ?? legacyJoinQueue(items[0] ?? 0);
    const queueId =
      token || joinQueue === undefined
        ? undefined
        : await work.withRedis((redis) => queueIdOfQueue(redis, joinQueue));
    const identity = await identifyGroup(context, work, nth);
    const group = await withPublisher(await readBrokerSettings(context), (publisher) =>
      fanOut({
        ...work,
        publisher,
        origin: originOfExecution(context),
        ...identity,
        queueId,
        dryRun: token?.test,
      }),
    );
    warnOfLoop(context, (work.parent?.round ?? 0) + 1, work.dispatch.maxRounds);
    if (group.failed > 0) hintOnce(context, await describeUnsent(work, group), 'warning');
    // Give this run access to the group. If there is no parent task, do so only for a newly created group, because an
    // existing group with the same Group ID may belong to another sender.
    if (token || !group.known) {
      await reach.add([{ kind: 'group', name: group.group_id }]).catch(() => undefined);
    }
    const json = { ...group, ...(token?.test && { test: true }) };
    return [{ json, pairedItem: items.map((item) => ({ item })) }];
  };
}
