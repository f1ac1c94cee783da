import type { IExecuteFunctions, IRun } from 'n8n-workflow';

import {
  type ExecutionEnd,
  reportExecutionEnd,
  reportExecutionEndWithRetry,
  type RunEnd,
  type RunError,
  type WithRedis,
} from '../../src';
import { type FinderContext, liveTokenOf, ownDeliveries } from './deliveryFinder';
import { readRunError } from './runError';
import { taskOutputsOf } from './taskOutputs';
import {
  afterExecution,
  CANCELLATION,
  canFollowExecution,
  executionDeadline,
  executionKey,
  isTest,
} from '../internals/execution';

/**
 * How a run ended, from the result that n8n gives: the whole result in regular mode, and a small one in queue mode,
 * whose error is plain data.
 *
 * | what happened | regular mode | queue mode |
 * |---|---|---|
 * | a node failed | resolves, `error` | resolves, `error` |
 * | and its message contains "canceled" | resolves, `canceled` with the node's error | never settles |
 * | a person stopped it | rejects, ManualExecutionCancelledError | the same; never settles when another main process was asked |
 * | workflow timeout | rejects, TimeoutExecutionCancelledError | never settles |
 * | worker killed | | resolves, `error`, after one to two minutes |
 * | it ended before a busy main process listened for its job | | never settles |
 *
 * Measured on n8n 2.40.7. Where the promise never settles, the execution reports its own end (`onExecutionEnd`). If it
 * cannot, the run ends some minutes after its process vanished, or at the task timeout if it was canceled before its
 * first node.
 */
export function endOf(run: IRun | undefined): RunEnd {
  // n8n resolves with nothing when it could not even save the failure.
  if (!run) return endBy('n8n ended the execution without a result');
  const { error, runData } = run.data.resultData;
  switch (run.status) {
    case 'success':
      return { kind: 'succeeded' };
    case 'waiting':
      return { kind: 'waiting', untilMs: timeOf(run.waitTill) };
    case 'canceled':
      return endBy(error ?? { name: CANCELLATION.byUser, message: 'the execution was stopped' });
    default: {
      // n8n 2.0 gives successful runs the status `running` in regular mode. `finished` distinguishes them.
      if ((run as { readonly finished?: boolean }).finished && !error) return { kind: 'succeeded' };
      // In regular mode the node that failed first, such as the model below a chain, has details that the final error
      // lost.
      const originals = Object.values(runData)
        .flat()
        .flatMap((task) => (task.error && task.error.message === error?.message ? task.error : []));
      return endBy(error, originals);
    }
  }
}

/**
 * ms since 1970. n8n has a date, and a text once it was saved. A wait for a call or a person has a date far in the
 * future.
 */
export function timeOf(waitTill: Date | string | null | undefined): number | undefined {
  const time = waitTill ? new Date(waitTill).getTime() : NaN;
  return Number.isNaN(time) ? undefined : time;
}

const RETRYABLE: ReadonlyMap<string, string> = new Map([
  [CANCELLATION.byTimeout, 'RunTimeout'],
  [CANCELLATION.byShutdown, 'HostShutdown'],
]);

/**
 * How a run ended that has an error. Only a person stops it for good; a timeout or a shutdown of n8n is a failure that
 * can be retried.
 */
export function endBy(error: unknown, also: readonly unknown[] = []): RunEnd {
  const read = readRunError(error, also);
  if (read.name === CANCELLATION.byUser) return { kind: 'stopped', error: read };
  return { kind: 'failed', error: { ...read, name: RETRYABLE.get(read.name) ?? read.name } };
}

/** What must be done before the end of an execution is reported, by execution. */
const beforeEnds = new WeakMap<object, ((run: IRun) => Promise<unknown>)[]>();

/** Calls `handler` when this execution has ended, and before anybody learns that: the next attempt may start at once. */
export function beforeExecutionEnd(
  context: object,
  handler: (run: IRun) => Promise<unknown>,
): void {
  const key = executionKey(context);
  if (!key || !canFollowExecution(context)) return;
  const handlers = beforeEnds.get(key);
  if (handlers) return void handlers.push(handler);
  beforeEnds.set(key, [handler]);
  // Nobody reports the end of a sub-workflow.
  if (!followed.has(key)) afterExecution(context, (run) => prepareEnd(key, run));
}

async function prepareEnd(key: object, run: IRun): Promise<void> {
  const handlers = beforeEnds.get(key) ?? [];
  beforeEnds.delete(key);
  await Promise.allSettled(handlers.map((handler) => handler(run)));
}

/** Executions that already have a handler for their end. */
const followed = new WeakSet<object>();

/**
 * Calls `ended` when this execution ends, in the process that runs it, even if the n8n process that started it is gone.
 * Stopping at a Wait node is also an end, because n8n continues in a new run. Only the first handler of an execution is
 * called. n8n waits for it and ignores its errors.
 */
export function onExecutionEnd(
  context: Pick<IExecuteFunctions, 'getExecutionId' | 'getExecutionContext'>,
  ended: (end: ExecutionEnd) => Promise<void>,
): void {
  const key = executionKey(context);
  const deadline = executionDeadline(context) ?? Infinity;
  const startedAt = context.getExecutionContext?.()?.establishedAt ?? Infinity;
  if (!key || !canFollowExecution(context) || followed.has(key)) return;
  followed.add(key);
  const execution = context.getExecutionId();
  const readEnd = (run: IRun): ExecutionEnd => {
    const end = endOf(run);
    const outputs = end.kind === 'succeeded' && taskOutputsOf(execution, run.data);
    if (outputs) return { ...end, outputs };
    if (!('error' in end)) return end;
    // n8n may report a timeout as a canceled execution. In a single process the time before a Wait node counts too.
    const overdueMs = Date.now() - startedAt - (deadline - run.startedAt.getTime());
    const isTimeout = Date.now() >= deadline || (overdueMs >= 0 && overdueMs < 5000);
    if (end.kind === 'stopped' && isTimeout) return timedOut(execution);
    return { ...end, error: keptOf(end.error, execution) };
  };
  afterExecution(context, async (run) => {
    await prepareEnd(key, run);
    await ended(readEnd(run)).catch(() => undefined);
  });
}

export function timedOut(execution: string): RunEnd {
  const message = "the execution exceeded n8n's workflow timeout";
  return { kind: 'failed', error: { name: 'RunTimeout', message, execution } };
}

/** The part of an error that decides what follows, and the execution whose record has the rest. */
export function keptOf(error: RunError, execution: string): RunError {
  const { name, message, code, httpStatus, refusal, retryAfterMs, node } = error;
  return { name, message, code, httpStatus, refusal, retryAfterMs, node, execution };
}

/**
 * Records the end of an execution that continued after a Wait node, or that a person retried. n8n does not call the
 * trigger then, so the other nodes of this pack do it. Errors are ignored, because the task's limits still apply.
 *
 * @param openRedis undefined where no Redis credential is chosen
 */
export function followResumed(
  context: FinderContext & Pick<IExecuteFunctions, 'getExecutionId' | 'getMode'>,
  openRedis: () => Promise<WithRedis | undefined>,
): void {
  const mode = context.getMode();
  if (isTest(context) || (mode !== 'trigger' && mode !== 'retry')) return;
  onExecutionEnd(context, async (end) => {
    const tokens = ownDeliveries(context).flatMap((one) => liveTokenOf(one) ?? []);
    const withRedis = tokens.length > 0 && (await openRedis());
    // If one of several tasks failed, the end of the execution does not tell which.
    if (!withRedis || (tokens.length > 1 && end.kind !== 'succeeded')) return;
    await Promise.all(
      tokens.map(async (each) => {
        if (mode === 'retry') {
          // The task of a retried execution is already dead-lettered. Only a success changes that.
          if (end.kind !== 'succeeded') return;
          await reportExecutionEndWithRetry(withRedis, each, end, 'complete');
        } else if (end.outputs) {
          // If n8n does not save the execution, nobody else can report its outputs.
          await reportExecutionEndWithRetry(withRedis, each, end);
        } else {
          await withRedis((redis) => reportExecutionEnd(redis, each, end));
        }
      }),
    );
  });
}
