import type { IExecuteFunctions, INodeExecutionData } from 'n8n-workflow';

import type { ChildReport } from '../../src';
import { failedItem } from '../AgentSwarm/itemResults';
import { isVersion3 } from '../shared/versions';

/*
 * n8n takes an item whose only field is `error` for a failure. It moves the item to the error output, merged into the
 * first input item that it is paired with.
 */

/**
 * The output for input items that failed together, if On Error is set to continue. From version 3 on each input item
 * gets an error item, so that the error branch sees all of them.
 *
 * @throws NodeOperationError if On Error is set to stop
 */
export function failedItems(
  context: IExecuteFunctions,
  error: unknown,
  items: readonly number[],
): INodeExecutionData[] {
  const failed = failedItem(context, error, items);
  if (!isVersion3(context)) return [failed];
  return items.map((item) => ({ json: { ...failed.json }, pairedItem: [{ item }] }));
}

/**
 * Whether a child goes to the error output. Unless the node waits for all, it leaves children open or cancels them on
 * purpose.
 */
export function isForErrorOutput(
  context: IExecuteFunctions,
  { state }: Pick<ChildReport, 'state'>,
  waitsForAll: boolean,
): boolean {
  if (!isVersion3(context) || context.getNode().onError !== 'continueErrorOutput') return false;
  return waitsForAll ? state !== 'done' : state === 'dead_lettered' || state === 'unpublished';
}

/** Such as `dead_lettered: there is no such page`. */
export function describeEnd({
  state,
  reason,
  message = reason,
}: Pick<ChildReport, 'state' | 'reason' | 'message'>): string {
  return message ? `${state}: ${message}` : state;
}

/** @param from the input items that the child may belong to */
export function failedChild(child: ChildReport, from: readonly number[]): INodeExecutionData {
  const error = { ...child, message: `Task ${child.index} is ${describeEnd(child)}` };
  // Of several candidates, n8n would merge the first into the error item.
  const pairedItem = from.length === 1 ? from.map((item) => ({ item })) : [];
  return { json: { error }, pairedItem };
}

/**
 * What the node returns while its execution is suspended: a copy of its input. n8n empties the returned list when the
 * node has an error output, and resumes with the input list. Fields named `error` are left out, because Retry On Fail
 * would run the node again at once, and the execution would wait forever if that run took the results.
 */
export function outputWhileSuspended(context: IExecuteFunctions): INodeExecutionData[] {
  return context.getInputData().map(({ json: { error: _error, ...json }, binary }, item) => ({
    json,
    ...(binary && { binary }),
    pairedItem: { item },
  }));
}
