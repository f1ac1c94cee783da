import type { IExecuteFunctions } from 'n8n-workflow';

import { messageOf, type RunError } from '../../src';
import { beforeExecutionEnd, endOf } from './executionEnd';
import { executionKey } from '../internals/execution';

interface Refusal {
  /** ms since 1970. */
  readonly at: number;
  readonly message: string;
}

/** The last refused result of each delivery, by execution. */
const refused = new WeakMap<object, Map<string, Refusal>>();

/**
 * Remembers that a result did not fit. An agent, or the error branch of the node, may still report another one, so the
 * task fails only when the execution ends.
 *
 * @param fail reports the failure, which has no effect on a task whose outcome is known by then
 */
export function refuseResult(
  context: Pick<IExecuteFunctions, 'getNode' | 'getExecutionId'>,
  delivery: string,
  error: unknown,
  fail: (error: RunError) => Promise<unknown>,
): void {
  const key = executionKey(context);
  if (!key) return;
  const known = refused.get(key) ?? new Map<string, Refusal>();
  refused.set(key, known);
  const isFirst = !known.has(delivery);
  known.set(delivery, { at: Date.now(), message: messageOf(error) });
  if (!isFirst) return;
  const [node, execution] = [context.getNode().name, context.getExecutionId()];
  beforeExecutionEnd(context, async (run) => {
    const last = known.get(delivery);
    // An execution that stops at a Wait node goes on later.
    if (!last || endOf(run).kind === 'waiting') return;
    await fail({ name: 'InvalidResult', message: last.message, node, execution });
  });
}

/** When results were refused in this execution, ms since 1970. */
export function refusalsIn(context: object): number[] {
  const key = executionKey(context);
  return [...((key && refused.get(key)?.values()) ?? [])].map(({ at }) => at);
}
