import { ValidationError } from '../../src';
import { type BlockingCallback, fieldsOf } from './langchain';

/**
 * The callback of each node in a list of callbacks. A list lives longer than a callback when a node returns the same
 * model again.
 */
const attached = new WeakMap<unknown[], Map<string, BlockingCallback>>();

/**
 * Makes a callback the first one of a model, replacing an earlier callback of the same node.
 *
 * Changes the existing lists of callbacks instead of assigning a new one: binding tools creates another model from the
 * fields of the first, with its list, and would ignore a new one. If a node in between assigned its own list (Model
 * Selector), both lists are changed.
 *
 * @throws ValidationError when the model has no list of callbacks, without which its requests cannot be delayed
 */
export function addCallback(model: unknown, node: string, callback: BlockingCallback): void {
  for (const list of callbackLists(model)) {
    const byNode = attached.get(list) ?? new Map<string, BlockingCallback>();
    attached.set(list, byNode);
    const earlier = byNode.get(node);
    const at = earlier ? list.indexOf(earlier) : -1;
    if (at >= 0) list[at] = callback;
    else list.unshift(callback);
    byNode.set(node, callback);
  }
}

function callbackLists(model: unknown): Set<unknown[]> {
  const notLimited = (problem: string) =>
    new ValidationError(
      'Model',
      `${problem}, so its requests cannot be rate-limited`,
      "Connect one of n8n's chat model nodes to this node.",
    );
  if (typeof model !== 'object' || model === null) throw notLimited('is missing');
  const holder = model as { callbacks?: unknown };
  holder.callbacks ??= [];
  const { callbacks } = holder;
  if (!Array.isArray(callbacks)) throw notLimited('stores its callbacks in an unsupported format');
  const lists = new Set<unknown[]>([callbacks as unknown[]]);
  for (const fields of [fieldsOf(model).fields, fieldsOf(model).lc_kwargs]) {
    if (typeof fields !== 'object' || fields === null) continue;
    const source = fields as { callbacks?: unknown };
    source.callbacks ??= callbacks;
    if (Array.isArray(source.callbacks)) lists.add(source.callbacks as unknown[]);
  }
  return lists;
}
