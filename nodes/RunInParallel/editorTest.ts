import type { IExecuteFunctions, INodeExecutionData } from 'n8n-workflow';

import {
  describeMistake,
  describeStartFailure,
  isConsumed,
  type StartFailure,
  startFailureOf,
} from '../../src/internal';
import type { PlannedGroup } from '../AgentSwarm/actions/task/fanOutGroups';
import { destinationOf } from '../AgentSwarm/actions/task/fields';
import { requireRedis } from '../AgentSwarm/credentials';
import { nodeError } from '../lib/forms/errors';
import { hintOnce } from '../lib/forms/hints';
import { behaviourOf } from '../lib/forms/versions';
import { checkBeforeTest, refuseCertain } from '../lib/workerCheck/senderTest';
import { checkNextNodes, describeLoop } from './nextNodes';
import { itemOf, sourceOf } from './pairing';
import type { ParallelRun } from './types';

/* A test in the editor sends real tasks, which only a published workflow can run. */

/** Returns the queue of a group, or undefined if an exchange routes its tasks. */
function queueOf({ values }: ParallelRun, items: readonly number[]): string | undefined {
  return destinationOf(values(items[0] ?? 0)).queue;
}

/**
 * Checks that a trigger would run the tasks of a test. For an exchange, any trigger counts.
 *
 * @returns the group if it can be sent; otherwise placeholder items, in a node without a Failed output
 * @throws NodeOperationError instead of returning placeholders, which the next node would take for results
 */
export async function requireWorker(
  run: ParallelRun,
  group: PlannedGroup,
): Promise<PlannedGroup | INodeExecutionData[]> {
  const { context } = run;
  const { items, children, work } = group;
  const queue = queueOf(run, items);
  if (await work.withRedis((redis) => isConsumed(redis, queue))) return group;
  const failure =
    queue === undefined ? undefined : await work.withRedis((redis) => startFailureOf(redis, queue));
  if (behaviourOf(context.getNode()).hasFailedOutput) throw noWorker(context, queue, failure);
  const why = failure
    ? explain(failure)
    : 'The workflow with its Agent Swarm Trigger is not published, or the trigger has not started.';
  const message = `Nothing was sent, because no trigger consumes the queue, so the items have no results. ${why}`;
  hintOnce(context, message, 'warning');
  return children.map(({ intent, ref, data }, index) =>
    itemOf({ index, intent, ref, data, state: 'open' }, sourceOf(index, items)),
  );
}

const explain = (failure: StartFailure): string =>
  `${describeStartFailure(failure)} ${failure.reason} ${failure.hint}`;

function noWorker(
  context: IExecuteFunctions,
  queue: string | undefined,
  failure: StartFailure | undefined,
): Error {
  const problem = `no trigger consumes ${queue === undefined ? 'any queue' : `the queue "${queue}"`}`;
  return nodeError(
    context.getNode(),
    failure
      ? { message: `No task was sent: ${problem}`, description: explain(failure) }
      : {
          message: `Publish the worker's workflow first: ${problem}`,
          description:
            "Tasks run on the published workflow that has the queue's Agent Swarm Trigger, so none was sent. To build the worker before you publish it, test that trigger: it returns the first of these items.",
        },
  );
}

/** Returns the node's context object, which n8n saves with the execution and restores on resume. */
const stateOf = (context: IExecuteFunctions): { warnings?: readonly string[] } =>
  context.getContext('node');

/**
 * Checks the workers and the next nodes, and keeps the warnings for `showWarnings`.
 *
 * @throws NodeOperationError if every task must meet a mistake
 */
export async function checkTest(
  context: IExecuteFunctions,
  groups: readonly PlannedGroup[],
): Promise<void> {
  const requests = groups.flatMap(({ children }) => children);
  const { warnings, workers } = await checkBeforeTest(
    context,
    await requireRedis(context),
    requests,
  );
  const mistakes = checkNextNodes(
    context,
    requests.map(({ data }) => data),
    workers,
  );
  refuseCertain(context, mistakes);
  const loop = describeLoop(context);
  stateOf(context).warnings = [
    ...warnings,
    ...mistakes.map(describeMistake),
    ...(loop ? [loop] : []),
  ];
}

/** Call this in every run of the node: when an execution resumes, n8n discards the run that was suspended. */
export function showWarnings(context: IExecuteFunctions): void {
  for (const warning of stateOf(context).warnings ?? []) hintOnce(context, warning, 'warning');
}
