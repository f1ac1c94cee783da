import type {
  IBinaryKeyData,
  IDataObject,
  IExecuteFunctions,
  INodeExecutionData,
} from 'n8n-workflow';

import { isAgentSwarmError, messageOf } from '../../src/internal';
import { hintOf, nodeError, nodeErrorOf } from '../lib/forms/errors';

/** An output item without its `pairedItem`, which `toOutput` adds. */
export interface Output {
  readonly json: IDataObject;
  readonly binary?: IBinaryKeyData;
}

/** The result for one input item. Arrays of results are in input order. */
export type ItemResult =
  { readonly ok: true; readonly output: Output } | { readonly ok: false; readonly error: unknown };

/** How many items are processed concurrently. Limited because each item may hold a file in memory. */
const AT_ONCE = 50;

/** Calls `operation` for each input item, with limited concurrency. An error fails only the item that caused it. */
export async function forEachItem(
  context: IExecuteFunctions,
  operation: (index: number) => Promise<Output>,
): Promise<ItemResult[]> {
  const results: ItemResult[] = [];
  const next = context.getInputData().keys();
  const work = async () => {
    for (const index of next) {
      results[index] = await operation(index).then(
        (output) => ({ ok: true, output }),
        (error: unknown) => ({ ok: false, error }),
      );
    }
  };
  await Promise.all(Array.from({ length: AT_ONCE }, work));
  return results;
}

/**
 * Runs `operation` and converts its results to output items. If On Error is set to continue, a failed item becomes
 * `{error}`, which n8n sends to the error output. Otherwise the node fails, and the message says how many items
 * succeeded.
 *
 * @param done what happened to the successful items, such as "dispatched"
 * @param operation returns a result per item. If it throws, for example on a rejected login, all items fail.
 * @throws NodeOperationError naming the first item that failed
 */
export async function toOutput(
  context: IExecuteFunctions,
  done: string,
  operation: () => Promise<ItemResult[]>,
): Promise<INodeExecutionData[]> {
  const results = await operation().catch((error: unknown) =>
    context.getInputData().map((): ItemResult => ({ ok: false, error })),
  );
  if (!context.continueOnFail()) throwFailed(context, results, done);
  return results.map((result, item) => ({
    ...(result.ok ? result.output : { json: errorJson(result.error) }),
    pairedItem: { item },
  }));
}

const MAX_LISTED = 20;

function throwFailed(
  context: IExecuteFunctions,
  results: readonly ItemResult[],
  done: string,
): void {
  const failed = results.flatMap((result, index) =>
    result.ok ? [] : [{ index, error: result.error }],
  );
  const [first] = failed;
  if (!first) return;
  const node = context.getNode();
  const { length } = results;
  if (length === 1) throw nodeErrorOf(node, first.error, first.index);
  const reason = messageOf(first.error);
  if (failed.length === length && failed.every(({ error }) => messageOf(error) === reason)) {
    throw nodeErrorOf(node, first.error);
  }
  const message = `${failed.length} of ${length} items failed, ${length - failed.length} were ${done}. The first, item ${first.index}: ${reason}`;
  const listed = failed.slice(0, MAX_LISTED).map(({ index }) => index);
  const more = failed.length > MAX_LISTED ? ` and ${failed.length - MAX_LISTED} more` : '';
  const which = `Failed items: ${listed.join(', ')}${more}.`;
  const description = [hintOf(first.error), which].filter(Boolean).join(' ');
  throw nodeError(node, { message, description, itemIndex: first.index }, first.error);
}

/**
 * Returns a single error item for input items that failed together.
 *
 * @throws NodeOperationError unless On Error is set to continue
 */
export function failedItem(
  context: IExecuteFunctions,
  error: unknown,
  items: readonly number[],
): INodeExecutionData {
  if (!context.continueOnFail()) throw nodeErrorOf(context.getNode(), error, items[0]);
  return { json: errorJson(error), pairedItem: items.map((item) => ({ item })) };
}

/**
 * Nests all error details under a single `error` field, as n8n's HTTP Request node does. With other top-level fields,
 * some n8n versions would not route the item to the error output.
 */
function errorJson(error: unknown): IDataObject {
  const hint = hintOf(error);
  return {
    error: {
      message: messageOf(error),
      ...(isAgentSwarmError(error) && { code: error.code }),
      ...(isAgentSwarmError(error) && error.name === 'ValidationError' && { field: error.field }),
      ...(hint !== undefined && { hint }),
    },
  };
}
