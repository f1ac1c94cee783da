import type {
  IBinaryKeyData,
  IDataObject,
  IExecuteFunctions,
  INodeExecutionData,
  IPairedItemData,
} from 'n8n-workflow';

import { isObject } from '../../src/internal';
import { attachFiles } from '../lib/files/itemFiles';
import { FILES_FIELD, isCombinedMode } from '../lib/files/jsonFiles';
import { includesFiles } from '../lib/forms/fileOptions';
import type { EndedChild } from './collect';
import { itemOf } from './pairing';

/* Builds the node's items if Output is Items: what a loop or a sub-workflow would have output for each row. */

/** Sorts children like their rows. A retried parent may have them in several groups, and in an earlier order. */
export const inRowOrder = (children: readonly EndedChild[]): EndedChild[] =>
  children.toSorted(
    (one, other) => (one.from[0] ?? 0) - (other.from[0] ?? 0) || one.position - other.position,
  );

/** Returns the worker's items for a child that is done. */
export function resultItems(
  context: IExecuteFunctions,
  { json, from, isOutput, files }: EndedChild,
): INodeExecutionData[] {
  const { result } = json;
  if (result === undefined) return [];
  // The output of a last node is stored as a list if it has several items. A list from Task: Complete is one value.
  const areItems = isOutput && Array.isArray(result) && result.length > 1 && result.every(isObject);
  const values = areItems ? result : [result];
  return values.map((value, at) => {
    const own = files.filter(({ item = 0 }) => item === at);
    return isObject(value)
      ? attachFiles(context, itemOf(value, from), own)
      : attachFiles(context, itemOf({ result: value }, from), own, ['result']);
  });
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

/** Gives the items of the Failed output the files of their input items, so that they can be sent again. */
export function withInputFiles(
  context: IExecuteFunctions,
  failed: INodeExecutionData[],
): INodeExecutionData[] {
  if (failed.length === 0 || !includesFiles(context)) return failed;
  const input = context.getInputData();
  return failed.map((item) => {
    const [only, other] = item.pairedItem as IPairedItemData[];
    const { json, binary } = (only && !other && input[only.item]) || {};
    // A report does not have the input's JSON, where combined binary mode keeps the files.
    const inJson = isCombinedMode(context) && (json?.[FILES_FIELD] as IBinaryKeyData | undefined);
    return binary || inJson ? { ...item, binary: { ...inJson, ...binary } } : item;
  });
}
