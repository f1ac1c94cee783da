import type { IExecuteFunctions, INodeExecutionData } from 'n8n-workflow';

import type { ChildReport } from '../../src/internal';
import { failedItem } from '../AgentSwarm/itemResults';
import { behaviourOf } from '../lib/forms/versions';

/*
 * n8n treats an item whose only field is `error` as failed. It routes the item to the error output, merged with the
 * first input item that it is paired with.
 */

/**
 * Builds the error items for several input items that failed with one error.
 *
 * @throws NodeOperationError if the node's On Error setting is to stop the workflow
 */
export function failedItems(
  context: IExecuteFunctions,
  error: unknown,
  items: readonly number[],
): INodeExecutionData[] {
  const failed = failedItem(context, error, items);
  if (!behaviourOf(context.getNode()).returnsErrorPerItem) return [failed];
  return items.map((item) => ({ json: { ...failed.json }, pairedItem: [{ item }] }));
}

/**
 * Returns whether a child task's item belongs on the error output. Unfinished and cancelled children count as failures
 * only if the node is set to wait for all tasks. If it waits for only some, such children are expected.
 */
export function isForErrorOutput(
  context: IExecuteFunctions,
  { state }: Pick<ChildReport, 'state'>,
  waitsForAll: boolean,
): boolean {
  const node = context.getNode();
  if (!behaviourOf(node).routesFailuresToErrorOutput || node.onError !== 'continueErrorOutput')
    return false;
  return waitsForAll ? state !== 'done' : state === 'dead_lettered' || state === 'unpublished';
}

/** Formats a child task's state and failure reason, such as `dead_lettered: there is no such page`. */
export function describeEnd({
  state,
  reason,
  message = reason,
}: Pick<ChildReport, 'state' | 'reason' | 'message'>): string {
  return message ? `${state}: ${message}` : state;
}

/**
 * Builds the error item for a child task that did not succeed.
 *
 * @param from the indexes of the input items from which the child may have come
 */
export function failedChild(child: ChildReport, from: readonly number[]): INodeExecutionData {
  const error = { ...child, message: `Task ${child.index} is ${describeEnd(child)}` };
  // Leave the error item unpaired if several input items could be its source. n8n merges the first paired input item
  // into an error item, which could attach the wrong data.
  const pairedItem = from.length === 1 ? from.map((item) => ({ item })) : [];
  return { json: { error }, pairedItem };
}
