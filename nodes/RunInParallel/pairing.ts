import type { IExecuteFunctions } from 'n8n-workflow';

import { outputOf } from '../internals/executionRecord';

const known = new WeakMap<readonly number[], readonly number[]>();

/**
 * The input items to pair a result with when it may belong to any of `items`. Pairing it with all of them would make
 * the output quadratic in size. This subset has at most two items for each earlier node, and n8n resolves
 * `$('Node').item` as it would for all: it returns their common ancestor, and fails if they have different ones.
 */
export function representatives(
  context: IExecuteFunctions,
  items: readonly number[],
): readonly number[] {
  if (items.length <= 2) return items;
  const found = known.get(items) ?? choose(context, items);
  known.set(items, found);
  return found;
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
