import type { IExecuteFunctions, IRun } from 'n8n-workflow';

import {
  type ExecutionEnd,
  isServiceError,
  perObject,
  REPORT_WAIT_MS,
  reportExecutionEnd,
  reportExecutionEndWithRetry,
  rescueFiles,
  retryWhileUnavailable,
  type RunEnd,
  type RunError,
  type WithRedis,
} from '../../../src/internal';
import {
  type FinderContext,
  isStartedByTask,
  liveTokenOf,
  liveTokensIn,
  ownDeliveries,
  startTasksOf,
} from './deliveryFinder';
import { readRecordedError } from './errors/recorded';
import { failedStepsOf, readUnobservedCalls, watchSteps } from './failedSteps';
import { registerCaller } from './failExecution';
import { keptOf } from './runError';
import { obeyStop } from './stopWatch';
import { taskOutputsOf, warnOfLastErrors } from './taskOutputs';
import {
  afterExecution,
  beforeSavingSuccess,
  canFollowExecution,
  executionDeadline,
  executionKey,
  isTest,
} from '../n8nInternals/runningExecution/execution';
import { CANCELLATION, wordingsOf } from '../n8nInternals/access/n8nTexts';
import { errorsWith, lastModelError } from '../n8nInternals/runData/nodeRuns';
import type { FileContext } from '../n8nInternals/instance/fileStore';
import { callerIn } from '../n8nInternals/otherExecutions/executionRecord';

/**
 * Converts n8n's execution result to a `RunEnd`. Regular mode provides the full result. Queue mode provides a reduced
 * result, in which the error is a plain object.
 *
 * n8n delivers the result through a promise, which behaves as follows (measured on n8n 2.40.7):
 *
 * | event | regular mode | queue mode |
 * |---|---|---|
 * | a node failed | resolves, `error` | resolves, `error` |
 * | a node failed with "canceled" in its message | resolves, `canceled` with the node's error | never settles |
 * | a user stopped the execution | rejects, ManualExecutionCancelledError | rejects too; never settles if stopped through another main process |
 * | workflow timeout | rejects, TimeoutExecutionCancelledError | never settles |
 * | worker killed | | resolves, `error`, after one to two minutes |
 * | the job ended before a busy main process listened for it | | never settles |
 *
 * When the promise never settles, the execution reports its own end through `onExecutionEnd`. There are two exceptions:
 *
 * - If the execution's process died, the attempt ends a few minutes later.
 * - If the execution was cancelled before its first node, the attempt ends at the task timeout.
 */
export function endOf(run: IRun | undefined): RunEnd {
  // n8n resolves with undefined if it could not even save the failed execution.
  if (!run) return endBy('n8n ended the execution without a result');
  const { error, lastNodeExecuted } = run.data.resultData;
  switch (run.status) {
    case 'success':
      return { kind: 'succeeded' };
    case 'waiting':
      return { kind: 'waiting', untilMs: timeOf(run.waitTill) };
    case 'canceled':
      return endBy(error ?? { name: CANCELLATION.byUser, message: 'the execution was stopped' });
    default: {
      // In regular mode, n8n 2.0 leaves successful executions in status `running`, so check `finished` instead.
      if ((run as { readonly finished?: boolean }).finished && !error) return { kind: 'succeeded' };
      // If a node ran last, the unreadable execution was that of its sub-workflow, and this execution did fail.
      const isUnreadable = wordingsOf('unreadableResult').some((end) =>
        error?.message?.endsWith(end),
      );
      if (isUnreadable && lastNodeExecuted === undefined) return { kind: 'succeeded' };
      return failureOf(run.data);
    }
  }
}

function failureOf(record: IRun['data']): RunEnd {
  const { error, lastNodeExecuted: node } = record.resultData;
  // Some errors do not name their node, for example those of the Code node.
  const parts = [error, ...errorsWith(record, error?.message), { node }];
  const end = endWith(readRecordedError(record, parts));
  if (end.kind !== 'failed' || end.error.httpStatus || isServiceError(end.error)) return end;
  // Sentiment Analysis and Guardrails replace the error of their model with one that blames its response.
  const cause = readRecordedError(record, [{ node }, lastModelError(record)]);
  return isServiceError(cause) ? { kind: 'failed', error: cause } : end;
}

/**
 * Converts `waitTill` to Unix time in ms. It is a Date in memory and a string in a saved execution. A wait for a
 * webhook or for user input has a date in the far future.
 */
export function timeOf(waitTill: Date | string | null | undefined): number | undefined {
  const time = waitTill ? new Date(waitTill).getTime() : NaN;
  return Number.isNaN(time) ? undefined : time;
}

const RETRYABLE: ReadonlyMap<string, string> = new Map([
  [CANCELLATION.byTimeout, 'RunTimeout'],
  [CANCELLATION.byShutdown, 'HostShutdown'],
]);

export const endBy = (error: unknown, record?: IRun['data']): RunEnd =>
  endWith(readRecordedError(record, [error]));

/**
 * Returns the end of an execution with this error. Only a manual cancellation counts as `stopped`, which is final. A timeout or an n8n
 * shutdown is a retryable failure.
 */
function endWith(read: RunError): RunEnd {
  if (read.name === CANCELLATION.byUser) return { kind: 'stopped', error: read };
  return { kind: 'failed', error: { ...read, name: RETRYABLE.get(read.name) ?? read.name } };
}

/** The handlers registered with `beforeExecutionEnd`, by execution. */
const beforeEnds = new WeakMap<object, ((run: IRun) => Promise<unknown>)[]>();

/**
 * Registers `handler` to run after this execution ends but before the task's outcome is reported. The handler therefore
 * runs before the task's next attempt can start.
 */
export function beforeExecutionEnd(
  context: object,
  handler: (run: IRun) => Promise<unknown>,
): void {
  const key = executionKey(context);
  if (!key || !canFollowExecution(context)) return;
  const handlers = beforeEnds.get(key);
  if (handlers) return void handlers.push(handler);
  beforeEnds.set(key, [handler]);
  // The hook that `onExecutionEnd` registers normally runs these handlers. Some executions, such as sub-workflows, lack
  // that hook and need their own.
  if (!followed.has(key)) afterExecution(context, (run) => prepareEnd(key, run));
}

async function prepareEnd(key: object, run: IRun): Promise<void> {
  const handlers = beforeEnds.get(key) ?? [];
  beforeEnds.delete(key);
  await Promise.allSettled(handlers.map((handler) => handler(run)));
}

/** The executions for which `onExecutionEnd` has already registered a handler. */
const followed = new WeakSet<object>();

/**
 * Calls `ended` when this execution finishes or is suspended at a Wait node. `ended` runs in the execution's own
 * process, so it is called even if the trigger's process has died. n8n waits for `ended` to finish. Errors from `ended`
 * are ignored.
 *
 * Only the first call to this function in an execution has any effect.
 */
export function onExecutionEnd(
  context: FileContext & Pick<IExecuteFunctions, 'getExecutionId' | 'getExecutionContext'>,
  openRedis: () => Promise<WithRedis | undefined>,
  ended: (end: ExecutionEnd) => Promise<void>,
): void {
  const key = executionKey(context);
  const deadline = executionDeadline(context) ?? Infinity;
  const startedAt = context.getExecutionContext?.()?.establishedAt ?? Infinity;
  if (!key || !canFollowExecution(context) || followed.has(key)) return;
  followed.add(key);
  const execution = context.getExecutionId();
  const outputsOf = perObject((record: IRun['data']) => taskOutputsOf(context, execution, record));
  const readEnd = (run: IRun): ExecutionEnd => {
    const end = endOf(run);
    const outputs = end.kind === 'succeeded' && outputsOf(run.data);
    if (outputs) return { ...end, outputs };
    if (!('error' in end)) return end;
    // n8n may report a timeout as a manual cancellation, so detect timeouts from the clock. In regular mode, time spent
    // before a Wait node also counts towards the timeout.
    const overdueMs = Date.now() - startedAt - (deadline - run.startedAt.getTime());
    const isTimeout = Date.now() >= deadline || (overdueMs >= 0 && overdueMs < 5000);
    if (end.kind === 'stopped' && isTimeout) return timedOut(execution);
    return { ...end, error: keptOf(end.error, execution) };
  };
  beforeSavingSuccess(context, async ({ data }) => {
    warnOfLastErrors(data, outputsOf(data));
    await rescueOutputFiles(data, outputsOf(data), openRedis);
  });
  afterExecution(context, async (run) => {
    await prepareEnd(key, run);
    const end = readEnd(run);
    if (end.kind === 'succeeded') await readUnobservedCalls(run.data);
    await ended({ ...end, failedSteps: failedStepsOf(run.data) }).catch(() => undefined);
  });
}

/** Stores the files of the tasks' results now, because n8n deletes the files of an execution that it does not save. */
async function rescueOutputFiles(
  record: IRun['data'],
  outputs: ExecutionEnd['outputs'],
  openRedis: () => Promise<WithRedis | undefined>,
): Promise<void> {
  for (const [key, output] of outputs ?? []) {
    const files = output.kind === 'json' ? output.files : undefined;
    const task =
      files && liveTokensIn(startTasksOf(callerIn('', record))).find((one) => one.key === key);
    const withRedis = task && (await openRedis());
    if (!withRedis) continue;
    const rescue = () => withRedis((redis) => rescueFiles(redis, task, files));
    await retryWhileUnavailable(rescue, { limitMs: REPORT_WAIT_MS });
  }
}

export function timedOut(execution: string): RunEnd {
  const message = "the execution exceeded n8n's workflow timeout";
  return { kind: 'failed', error: { name: 'RunTimeout', message, execution } };
}

/**
 * Registers a hook that reports the task's outcome when a resumed or manually retried execution ends. Normally the
 * trigger registers that hook, but n8n does not rerun the trigger in these cases, so the package's other nodes call
 * this function. Errors are ignored, because the task's timeouts still apply.
 *
 * @param openRedis resolves to undefined if no Redis credential is selected
 */
export function followResumed(
  context: FinderContext & FileContext & Pick<IExecuteFunctions, 'getExecutionId' | 'getMode'>,
  openRedis: () => Promise<WithRedis | undefined>,
): void {
  const mode = context.getMode();
  if (isTest(context)) return;
  if ((mode === 'trigger' || mode === 'integrated') && isStartedByTask(context))
    obeyStop(context, openRedis);
  if (mode !== 'error' && isStartedByTask(context)) watchSteps(context);
  if (mode !== 'trigger' && mode !== 'retry') return;
  if (isStartedByTask(context)) registerCaller(context);
  onExecutionEnd(context, openRedis, async (end) => {
    const tokens = ownDeliveries(context).flatMap((one) => liveTokenOf(one) ?? []);
    const withRedis = tokens.length > 0 && (await openRedis());
    // Do not report a failed batch: the execution's result does not show which task caused the failure.
    if (!withRedis || (tokens.length > 1 && end.kind !== 'succeeded')) return;
    await Promise.all(
      tokens.map(async (each) => {
        if (mode === 'retry') {
          // The task of a manually retried execution is already dead-lettered, so only a success needs to be reported.
          if (end.kind !== 'succeeded') return;
          await reportExecutionEndWithRetry(withRedis, each, end, 'complete');
        } else if (end.outputs) {
          // Keep retrying while Redis is unavailable. This report could be the only copy of the outputs, because n8n
          // does not always save executions.
          await reportExecutionEndWithRetry(withRedis, each, end);
        } else {
          await withRedis((redis) => reportExecutionEnd(redis, each, end));
        }
      }),
    );
  });
}
