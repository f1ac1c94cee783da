import type { INodeExecutionData, IRun, ITriggerFunctions } from 'n8n-workflow';

import {
  type ExecutionEnd,
  formatError,
  messageOf,
  REFUSED_BY_HOST,
  type RunEnd,
  type RunHost,
  type SavedEnd,
} from '../../../src/internal';
import {
  engine2Error,
  isEngine2Rejection,
  isPolicyRefusal,
  stopForEngine2,
} from '../n8nInternals/runningExecution/engine';
import { isQueueMode } from '../n8nInternals/access/environment';
import { fileStoreOf, withAccessOf } from '../n8nInternals/instance/fileStore';
import { watchPublications } from '../n8nInternals/instance/publication';
import { checkReadiness, resumeExecution } from '../n8nInternals/resuming/resume';
import {
  errorsOfWaiting,
  readCaller,
  readSavedExecution,
  type SavedExecution,
} from '../n8nInternals/otherExecutions/savedExecution';
import type { Caller } from '../n8nInternals/otherExecutions/executionRecord';
import { stopExecution } from '../n8nInternals/otherExecutions/stopExecution';
import { triggerExecuteCheck } from '../n8nInternals/triggerExecute';
import { liveTokensIn, startTasksOf } from './deliveryFinder';
import { readItemShape } from '../forms/itemShape';
import { behaviourOf } from '../forms/versions';
import { readUnmeteredAfterWait } from './unmetered/afterWait';
import { taskOutputsOf } from './taskOutputs';
import { toNodeItems } from './taskRows';
import { endBy, endOf, timedOut, timeOf } from './executionEnd';
import { failedStepsOf, readUnobservedCalls } from './failedSteps';
import { keptOf } from './runError';

/**
 * How long to delay a task after n8n's unsupported "Engine v2" refused to run it, in ms. The delay gives n8n time to
 * stop the trigger.
 */
const ENGINE_2_DELAY_MS = 10_000;
/** How long to delay a task after an execution limit has refused it, in ms. */
const POLICY_DELAY_MS = 60_000;

/**
 * Creates the `RunHost` that runs tasks as n8n executions. Each `emit` starts one execution, however many items it has.
 *
 * @param observe receives the items of each execution
 */
export function n8nRuns(
  context: ITriggerFunctions,
  observe?: (items: INodeExecutionData[]) => void,
): RunHost {
  const checkTriggerExecute = triggerExecuteCheck(context);
  const shape = readItemShape(context.getNode());
  const readKeys = async (execution: string) => keysOf(await readCaller(context, execution));
  return {
    remote: isQueueMode(),
    reportsStarts: true,
    fileStore: fileStoreOf(context),
    wasPublished: watchPublications(context),
    get reportsOutputs() {
      return behaviourOf(context.getNode()).storesOutputAsResult;
    },
    async start(items) {
      const done = context.helpers.createDeferredPromise<IRun>();
      const nodeItems = toNodeItems(items, shape);
      observe?.(nodeItems);
      context.emit([nodeItems], undefined, done);
      try {
        const end = endOf(await done.promise);
        if (end.kind === 'succeeded' && items[0]) checkTriggerExecute(items[0]);
        return end;
      } catch (error) {
        if (isEngine2Rejection(error)) {
          stopForEngine2(context);
          return refused(formatError(engine2Error()), ENGINE_2_DELAY_MS);
        }
        if (isPolicyRefusal(error))
          return refused(`n8n refused to start an execution: ${messageOf(error)}`, POLICY_DELAY_MS);
        // The execution could not start, timed out, or was stopped by a user.
        return endBy(error);
      }
    },
    endOf: (execution) => readExecutionEnd(context, execution),
    async isForeign(execution, key) {
      // A missing record proves nothing, because n8n may have deleted the task's own execution.
      const keys = await readKeys(execution);
      return keys !== undefined && !keys.includes(key);
    },
    tasksOf: async (execution) => (await readKeys(execution)) ?? [],
    stop: (execution) => stopExecution(context, execution),
    readiness: (waiting) => checkReadiness(context, waiting),
    resume: (waiting) => resumeExecution(context, waiting),
    async wasStopped(waiting) {
      const errors = await errorsOfWaiting(context, waiting);
      return errors?.some((error) => endBy(error).kind === 'stopped');
    },
  };
}

/** Returns the keys of an execution's tasks, or undefined if its record has no items. */
function keysOf(execution: Caller | undefined): string[] | undefined {
  const items = execution ? startTasksOf(execution) : [];
  return items.length > 0 ? liveTokensIn(items).map(({ key }) => key) : undefined;
}

/** Like exhausted credits, a refusal concerns all tasks, so it also opens the circuit breaker. */
const refused = (message: string, retryAfterMs: number): RunEnd => ({
  kind: 'failed',
  error: { name: REFUSED_BY_HOST, message, refusal: 'closed', retryAfterMs },
});

/**
 * Reads from n8n's database how an execution ended after suspending at a Wait node. Returns undefined if that cannot be
 * determined.
 */
async function readExecutionEnd(
  context: ITriggerFunctions,
  execution: string,
): Promise<SavedEnd | undefined> {
  const saved = await readSavedExecution(context, execution);
  const { record } = saved;
  const end = endOfSaved(context, execution, saved);
  if (!end || !record) return end;
  if (end.kind === 'succeeded') await readUnobservedCalls(record);
  return {
    ...end,
    failedSteps: failedStepsOf(record),
    readUnmetered: (key) => readUnmeteredAfterWait(context, execution, record, key),
  };
}

function endOfSaved(
  context: ITriggerFunctions,
  execution: string,
  saved: SavedExecution,
): ExecutionEnd | undefined {
  switch (saved.kind) {
    case 'unknown':
      return undefined;
    case 'succeeded': {
      const { record } = saved;
      if (!record) return { kind: 'succeeded' };
      const reader = withAccessOf(
        context,
        [context.getWorkflow().id ?? ''],
        record.binaryDataAccess,
      );
      return { kind: 'succeeded', outputs: taskOutputsOf(reader, execution, record) };
    }
    case 'timed_out':
      return timedOut(execution);
    case 'waiting':
      return { kind: 'waiting', untilMs: timeOf(saved.waitTill) };
    case 'failed': {
      if (saved.error === undefined) {
        return endBy(`execution ${execution} failed after a Wait node; n8n does not save errors`);
      }
      const end = endBy(saved.error, saved.record);
      return 'error' in end ? { ...end, error: keptOf(end.error, execution) } : end;
    }
  }
}
