import { fieldsIn, perObject, ValidationError } from '../../../src/internal';
import type { BlockingCallback } from './types';

/**
 * The callback that each node has added to a model's callback list. If a node supplies the same model again, this
 * identifies the stale callback to replace.
 */
const attachedTo = perObject(() => new Map<string, BlockingCallback>());

/**
 * Adds a callback at the start of a model's callback array. If the same node added a callback earlier, replaces that
 * callback instead.
 *
 * The array is changed in place. When an agent binds its tools, the model is cloned from its constructor arguments, so
 * the clone sees only the original array. Another node, such as Model Selector, may have given the model a second
 * array. In that case, both arrays are updated.
 *
 * @throws ValidationError if the model has no callback array. The requests of such a model cannot be delayed.
 */
export function addCallback(model: unknown, node: string, callback: BlockingCallback): void {
  for (const list of callbackLists(model)) {
    const byNode = attachedTo(list);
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
  for (const fields of [fieldsIn(model).fields, fieldsIn(model).lc_kwargs]) {
    if (typeof fields !== 'object' || fields === null) continue;
    const source = fields as { callbacks?: unknown };
    source.callbacks ??= callbacks;
    if (Array.isArray(source.callbacks)) lists.add(source.callbacks as unknown[]);
  }
  return lists;
}
