import type { IExecuteFunctions } from 'n8n-workflow';

import { getOrInsert, messageOf, type RunError } from '../../src/internal';
import { beforeExecutionEnd, endOf } from './executionEnd';
import { executionKey } from '../internals/execution';

interface Refusal {
  /** When the result was rejected, as Unix time in ms. */
  readonly at: number;
  readonly message: string;
}

/** Each task's most recent Result Schema validation failure, keyed by execution and then by delivery token. */
const refused = new WeakMap<object, Map<string, Refusal>>();

/**
 * Records that a result failed Result Schema validation. The task does not fail until the execution ends, because an
 * agent or the node's error branch may still report a valid result.
 *
 * @param fail reports the failure. It has no effect if the task already has an outcome.
 */
export function refuseResult(
  context: Pick<IExecuteFunctions, 'getNode' | 'getExecutionId'>,
  delivery: string,
  error: unknown,
  fail: (error: RunError) => Promise<unknown>,
): void {
  const key = executionKey(context);
  if (!key) return;
  const known = getOrInsert(refused, key, () => new Map());
  const isFirst = !known.has(delivery);
  known.set(delivery, { at: Date.now(), message: messageOf(error) });
  if (!isFirst) return;
  const [node, execution] = [context.getNode().name, context.getExecutionId()];
  beforeExecutionEnd(context, async (run) => {
    const last = known.get(delivery);
    // Do not fail the task yet if the execution is only suspended at a Wait node.
    if (!last || endOf(run).kind === 'waiting') return;
    await fail({ name: 'InvalidResult', message: last.message, node, execution });
  });
}

/** Returns the time of each task's latest rejected result in this execution, as Unix time in ms. */
export function refusalsIn(context: object): number[] {
  const key = executionKey(context);
  return [...((key && refused.get(key)?.values()) ?? [])].map(({ at }) => at);
}
