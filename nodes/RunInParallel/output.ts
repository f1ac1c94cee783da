import type { IDataObject, IExecuteFunctions, INodeExecutionData } from 'n8n-workflow';

import { markHandled } from '../../src/internal';
import { type GroupOrItems, withoutItems } from '../AgentSwarm/actions/task/fanOutGroups';
import { requireRedis } from '../AgentSwarm/credentials';
import { withResultFiles } from '../AgentSwarm/resultFiles';
import { failIfUnhandled } from '../lib/executions/unhandledFailures';
import { behaviourOf } from '../lib/forms/versions';
import { isConnected } from '../lib/n8nInternals/runData/nodeRuns';
import type { EndedChild, EndedGroup } from './collect';
import { failedChild, isForErrorOutput } from './failures';
import { outputsRows } from '../lib/forms/parallelOutput';
import { itemOf } from './pairing';
import { failedRow, inRowOrder, resultItems, withInputFiles } from './rows';

/** The index of the Failed output. */
const FAILED = 1;

/** Distributes the items among the node's outputs. */
export function outputsOf(
  context: IExecuteFunctions,
  parts: readonly GroupOrItems<EndedGroup>[],
): INodeExecutionData[][] {
  if (behaviourOf(context.getNode()).hasFailedOutput) {
    const [done = [], failed = []] = doneAndFailed(context, parts);
    return [done, withInputFiles(context, failed)];
  }
  return [parts.flatMap((part) => (Array.isArray(part) ? part : everyChild(context, part)))];
}

/** Marks the dead letters of the rows that a connected Failed output receives, so that they are not reported as a problem. */
export async function noteHandled(
  context: IExecuteFunctions,
  groups: readonly EndedGroup[],
): Promise<void> {
  if (!behaviourOf(context.getNode()).hasFailedOutput || !isConnected(context, FAILED)) return;
  for (const group of groups) {
    const dead = childrenOf(group, 'failed').filter(({ json }) => json.state === 'dead_lettered');
    const indexes = dead.map(({ json }) => json.index);
    const withRedis = await requireRedis(context);
    // The marks only change what is displayed, so they must not fail the node.
    await withRedis((redis) => markHandled(redis, group.id, indexes)).catch(() => undefined);
  }
}

const everyChild = (context: IExecuteFunctions, { children, waitsForAll }: EndedGroup) =>
  children.map(({ json, from, files }) =>
    isForErrorOutput(context, json, waitsForAll)
      ? failedChild(json, from)
      : withResultFiles(context, itemOf(json, from), files),
  );

function doneAndFailed(
  context: IExecuteFunctions,
  parts: readonly GroupOrItems<EndedGroup>[],
): INodeExecutionData[][] {
  const isHandled = isConnected(context, FAILED);
  const hasErrorOutput = context.getNode().onError === 'continueErrorOutput';
  const groups = withoutItems(parts);
  const done = parts.flatMap((part) => {
    // n8n moves the error items from here to the error output. Retry On Fail notices them only in the first output.
    if (Array.isArray(part)) return hasErrorOutput ? part : [];
    return childrenOf(part, 'done').map((child) =>
      withResultFiles(context, reportOf(child), child.files),
    );
  });
  // Continue When tolerates these failures, so they must not fail the execution.
  const failuresIn = (group: EndedGroup) =>
    group.hasEnough && !isHandled ? [] : childrenOf(group, 'failed');
  const failed = parts.flatMap((part) => {
    if (Array.isArray(part)) return hasErrorOutput ? [] : part.map(withMessage);
    return failuresIn(part).map(reportOf);
  });
  const hasParentTask = groups.some((group) => group.hasParentTask);
  if (!isHandled) failIfUnhandled(context, failed, hasParentTask);
  if (!outputsRows(context.getNode())) return [done, failed];

  const errors = parts.flatMap((part) => (Array.isArray(part) ? part : []));
  const results = inRowOrder(groups.flatMap((group) => childrenOf(group, 'done')));
  const failures = inRowOrder(groups.flatMap(failuresIn));
  return [
    [...results.flatMap((child) => resultItems(context, child)), ...(hasErrorOutput ? errors : [])],
    [
      ...failures.map(({ row, from, verdict }) =>
        failedRow(context, row, from, verdict.kind === 'failed' ? verdict.message : ''),
      ),
      ...(hasErrorOutput ? [] : errors.map((item) => unsentRow(context, item))),
    ],
  ];
}

const childrenOf = ({ children }: EndedGroup, kind: 'done' | 'failed'): EndedChild[] =>
  children.filter(({ verdict }) => verdict.kind === kind);

/** Puts the fields that the next node needs first, because the editor's table shows only a few columns. */
function reportOf({ json, from, verdict }: EndedChild): INodeExecutionData {
  const { result, data, state, reason: _reason, message: _message, ...rest } = json;
  const first =
    verdict.kind === 'failed'
      ? { data, message: verdict.message, reason: verdict.reason }
      : { result, data };
  return itemOf({ ...first, state, ...rest }, from);
}

const messageOf = ({ json }: INodeExecutionData): string =>
  (json.error as IDataObject).message as string;

/** Gives an error item the `message` that the items of failed tasks have. */
const withMessage = (item: INodeExecutionData): INodeExecutionData => ({
  ...item,
  json: { message: messageOf(item), ...item.json },
});

/** Converts the error item of an input item for which the node itself has failed. */
function unsentRow(context: IExecuteFunctions, item: INodeExecutionData): INodeExecutionData {
  const [{ item: index }] = item.pairedItem as [{ item: number }];
  return failedRow(context, context.getInputData()[index]?.json ?? {}, [index], messageOf(item));
}
