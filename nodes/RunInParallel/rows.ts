import type { IDataObject, IExecuteFunctions, INodeExecutionData } from 'n8n-workflow';

import { isObject } from '../../src/internal';
import type { EndedChild } from './collect';
import { itemOf } from './pairing';

/* Builds the node's items if Output is Items: what a loop or a sub-workflow would have output for each row. */

/** Sorts children like their rows. A retried parent may have them in several groups, and in an earlier order. */
export const inRowOrder = (children: readonly EndedChild[]): EndedChild[] =>
  children.toSorted(
    (one, other) => (one.from[0] ?? 0) - (other.from[0] ?? 0) || one.position - other.position,
  );

/** Returns the worker's items for a child that is done. */
export function resultItems({ json, from, isOutput }: EndedChild): INodeExecutionData[] {
  const { result } = json;
  if (result === undefined) return [];
  // The output of a last node is stored as a list if it has several items. A list from Task: Complete is one value.
  const areItems = isOutput && Array.isArray(result) && result.length > 1 && result.every(isObject);
  const values = areItems ? result : [result];
  return values.map((value) => itemOf(isObject(value) ? value : { result: value }, from));
}

/** The keys by which n8n recognises an error item, and moves it to the node's error output. */
const ERROR_KEYS = ['error', 'message', 'details'];

/** Returns a row with its `error`, as n8n's own error output has it. */
export function failedRow(
  context: IExecuteFunctions,
  row: IDataObject,
  from: readonly number[],
  error: string,
): INodeExecutionData {
  const json = { ...row, error };
  const wouldMove =
    context.getNode().onError === 'continueErrorOutput' &&
    Object.keys(json).every((key) => ERROR_KEYS.includes(key));
  return itemOf(wouldMove ? { ...json, failed: true } : json, from);
}
