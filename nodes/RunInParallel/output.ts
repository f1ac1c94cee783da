import type { IDataObject, IExecuteFunctions, INodeExecutionData } from 'n8n-workflow';

import { type GroupOrItems, withoutItems } from '../AgentSwarm/actions/task/fanOutGroups';
import { behaviourOf } from '../lib/forms/versions';
import { isConnected } from '../lib/n8nInternals/runData/nodeRuns';
import type { EndedChild, EndedGroup } from './collect';
import { failedChild, isForErrorOutput } from './failures';
import { itemOf } from './pairing';
import { failIfUnhandled } from '../lib/executions/unhandledFailures';

/** The index of the Failed output. */
const FAILED = 1;

/** Distributes the items among the node's outputs. */
export function outputsOf(
  context: IExecuteFunctions,
  parts: readonly GroupOrItems<EndedGroup>[],
): INodeExecutionData[][] {
  if (behaviourOf(context.getNode()).hasFailedOutput) return doneAndFailed(context, parts);
  return [parts.flatMap((part) => (Array.isArray(part) ? part : everyChild(context, part)))];
}

const everyChild = (context: IExecuteFunctions, { children, waitsForAll }: EndedGroup) =>
  children.map(({ json, from }) =>
    isForErrorOutput(context, json, waitsForAll) ? failedChild(json, from) : itemOf(json, from),
  );

function doneAndFailed(
  context: IExecuteFunctions,
  parts: readonly GroupOrItems<EndedGroup>[],
): INodeExecutionData[][] {
  const isHandled = isConnected(context, FAILED);
  const hasErrorOutput = context.getNode().onError === 'continueErrorOutput';
  const done = parts.flatMap((part) => {
    // n8n moves the error items from here to the error output. Retry On Fail notices them only in the first output.
    if (Array.isArray(part)) return hasErrorOutput ? part : [];
    return itemsOf(part, 'done');
  });
  const failed = parts.flatMap((part) => {
    if (Array.isArray(part)) return hasErrorOutput ? [] : part.map(withMessage);
    // Continue When tolerates these failures, so they must not fail the execution.
    return part.hasEnough && !isHandled ? [] : itemsOf(part, 'failed');
  });
  const hasParentTask = withoutItems(parts).some((group) => group.hasParentTask);
  if (!isHandled) failIfUnhandled(context, failed, hasParentTask);
  return [done, failed];
}

const itemsOf = ({ children }: EndedGroup, kind: 'done' | 'failed'): INodeExecutionData[] =>
  children.filter(({ verdict }) => verdict.kind === kind).map(itemOfChild);

/** Puts the fields that the next node needs first, because the editor's table shows only a few columns. */
function itemOfChild({ json, from, verdict }: EndedChild): INodeExecutionData {
  const { result, data, state, reason: _reason, message: _message, ...rest } = json;
  const first =
    verdict.kind === 'failed'
      ? { data, message: verdict.message, reason: verdict.reason }
      : { result, data };
  return itemOf({ ...first, state, ...rest }, from);
}

/** Gives an error item the `message` that the items of failed tasks have. */
const withMessage = (item: INodeExecutionData): INodeExecutionData => ({
  ...item,
  json: { message: (item.json.error as IDataObject).message, ...item.json },
});
