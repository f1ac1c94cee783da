import type { IExecuteFunctions, INode, INodeExecutionData } from 'n8n-workflow';

import { sha256 } from '../../../src/internal';
import { kindOf } from '../executions/workflowGraph';
import type { Attempt } from './attempt';
import { itemListsIn } from './results';
import { idOf } from './stepWorkflow';

/*
 * Remove Duplicates remembers the values that it has seen in previous executions. It would therefore discard the items of
 * a task that starts over, and that task would be done without its work.
 */

/** The parameter that holds an item's value, for each choice of Keep Items Where. */
const VALUE_PARAMETERS: Readonly<Record<string, string>> = {
  removeItemsWithAlreadySeenKeyValues: 'dedupeValue',
  removeItemsUpToStoredIncrementalKey: 'incrementalDedupeValue',
  removeItemsUpToStoredDate: 'dateDedupeValue',
};

export const remembersItems = (node: INode): boolean =>
  kindOf(node) === 'removeDuplicates' &&
  node.parameters.operation === 'removeItemsSeenInPreviousExecutions';

/** Moves the items that an earlier attempt has let through from the node's second output back to its first. */
export function readmitItems(
  attempt: Attempt,
  context: IExecuteFunctions,
  node: INode,
  output: unknown,
): unknown {
  const parameter = VALUE_PARAMETERS[context.getNodeParameter('logic', 0, '') as string];
  const [passed = [], discarded = []] = itemListsIn(output) ?? [];
  if (!parameter) return output;
  const digests = new Map<INodeExecutionData, string>();
  for (const [index, item] of context.getInputData().entries()) {
    const value = (context.getNodeParameter(parameter, index, '') as string | null)?.toString();
    digests.set(item, sha256(`${idOf(node)} ${value}`).slice(0, 20));
  }
  const digestsOf = (items: readonly INodeExecutionData[]) =>
    new Set(items.flatMap((item) => digests.get(item) ?? []));
  for (const digest of digestsOf(passed)) attempt.journal.admitted.push(digest);
  // Each value passes once in an attempt, as it did in the first.
  const again = new Set(
    [...digestsOf(discarded)].filter((digest) => attempt.readmittable.delete(digest)),
  );
  if (again.size === 0) return output;
  const isBack = (item: INodeExecutionData) => again.has(digests.get(item) ?? '');
  const kept = new Set([...passed, ...discarded.filter(isBack)]);
  return [
    context.getInputData().filter((item) => kept.has(item)),
    discarded.filter((item) => !isBack(item)),
  ];
}
