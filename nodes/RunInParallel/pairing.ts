import type { IDataObject, IExecuteFunctions, INodeExecutionData } from 'n8n-workflow';

import { getOrInsert } from '../../src/internal';
import { outputOf } from '../lib/n8nInternals/otherExecutions/executionRecord';

/**
 * Returns the index of the input item that produced a child task. With a task list, all children come from the same
 * item.
 */
export const sourceOf = (index: number, items: readonly number[]): readonly number[] =>
  items.length === 1 ? items : items.slice(index, index + 1);

export const itemOf = (json: object, from: readonly number[]): INodeExecutionData => ({
  json: json as IDataObject,
  pairedItem: from.map((item) => ({ item })),
});

const known = new WeakMap<readonly number[], readonly number[]>();

/**
 * Chooses a few of `items` to list as the sources of a result (`pairedItem`). Listing every input item for every result
 * would make the output size quadratic.
 *
 * n8n's `$('Node').item` checks only whether all sources descend from the same item of that node. Two sources are
 * enough to show that they do not, so at most two are chosen per upstream node.
 */
export function representatives(
  context: IExecuteFunctions,
  items: readonly number[],
): readonly number[] {
  return items.length <= 2 ? items : getOrInsert(known, items, () => choose(context, items));
}

function choose(context: IExecuteFunctions, items: readonly number[]): number[] {
  const chosen = new Set(items.slice(0, 2));
  const proxy = context.getWorkflowDataProxy(0);
  for (const { name } of context.getParentNodes(context.getNode().name)) {
    const output = outputOf(proxy, name);
    const ancestors = new Set<unknown>();
    for (const item of output ? items : []) {
      const ancestor = output?.paired(item)?.json;
      if (ancestor === undefined || ancestors.has(ancestor)) continue;
      chosen.add(item);
      if (ancestors.add(ancestor).size === 2) break;
    }
  }
  return [...chosen];
}
