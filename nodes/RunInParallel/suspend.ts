import type { IExecuteFunctions } from 'n8n-workflow';

import {
  checkWakeUp,
  type HostTimer,
  planWakeUp,
  takeGroup,
  UnavailableError,
  watchForStoppedExecution,
} from '../../src/internal';
import { requireRedis } from '../AgentSwarm/credentials';
import { waitingExecution } from '../lib/n8nInternals/otherExecutions/executionRecord';
import {
  canSuspendAgain,
  suspendUntil,
  TIMER_LEAD_MS,
} from '../lib/n8nInternals/resuming/resumeTimer';
import { executionDeadline } from '../lib/n8nInternals/runningExecution/execution';
import type { Plan, SentGroup } from './types';

/**
 * Records which group a suspended execution is waiting for. `wakeAt` is when n8n's timer will resume the execution, and
 * `deadline` is the group's deadline. Both are Unix time in ms.
 */
interface Suspension {
  readonly group: string;
  readonly wakeAt: number;
  readonly deadline: number;
}

/** Returns the node's context object, which n8n saves with the execution and restores on resume. */
const stateOf = (context: IExecuteFunctions): { suspension?: Suspension | undefined } =>
  context.getContext('node');

/** Returns whether this run of the node continues one that was suspended. Call this before `staysSuspended`. */
export const wasSuspended = (context: IExecuteFunctions): boolean =>
  stateOf(context).suspension !== undefined;

/** How long the execution suspends again if it wakes while Redis is unavailable, in ms. */
const OUTAGE_DELAY_MS = 60_000;

/**
 * Keeps an execution suspended during a Redis outage, because failing would lose the results of child tasks that are
 * still running. Called at the start of every run of the node. Applies only if n8n's timer woke the execution before
 * the group's deadline.
 *
 * @returns true if the execution was suspended again
 */
export async function staysSuspended(context: IExecuteFunctions): Promise<boolean> {
  const { suspension: last } = stateOf(context);
  stateOf(context).suspension = undefined;
  // Continue only if n8n's timer resumed the execution. Allow 100 ms, because timers may fire slightly early.
  if (!last || Date.now() < last.wakeAt - 100) return false;
  const timer = timerOf(context);
  try {
    const withRedis = await requireRedis(context);
    await withRedis((redis) => checkWakeUp(redis, last.group, last.wakeAt, timer));
    return false;
  } catch (error) {
    if (!(error instanceof UnavailableError)) throw error;
    if (!timer.canRepeat || Date.now() >= last.deadline) return false;
    await suspend(context, { ...last, wakeAt: Date.now() + OUTAGE_DELAY_MS });
    return true;
  }
}

/**
 * Returns the stored details of the task groups if all of them have finished. Otherwise suspends the execution and
 * returns undefined.
 */
export async function takeOrSuspend(
  context: IExecuteFunctions,
  groups: readonly SentGroup[],
): Promise<Map<SentGroup, Plan> | undefined> {
  const plans = new Map<SentGroup, Plan>();
  if (groups.length === 0) return plans;
  const withRedis = await requireRedis(context);
  const waiting = waitingExecution(context);
  // Wait for the last group first. It usually finishes last, so the execution only has to resume once.
  for (const group of [...groups].reverse()) {
    const plan = await withRedis((redis) => takeGroup(redis, group.id, waiting));
    if (!plan) {
      const others = groups.filter((other) => other !== group && !plans.has(other));
      const open = [group, ...others].map(({ id }) => id);
      await withRedis((redis) => watchForStoppedExecution(redis, context.getInstanceId(), open));
      const timer = timerOf(context);
      const { wakeInMs, leftMs } = await withRedis((redis) => planWakeUp(redis, group.id, timer));
      const now = Date.now();
      await suspend(context, { group: group.id, wakeAt: now + wakeInMs, deadline: now + leftMs });
      return undefined;
    }
    plans.set(group, plan);
  }
  return plans;
}

async function suspend(context: IExecuteFunctions, suspension: Suspension): Promise<void> {
  stateOf(context).suspension = suspension;
  await suspendUntil(context, new Date(suspension.wakeAt));
}

const timerOf = (context: IExecuteFunctions): HostTimer => ({
  leadMs: TIMER_LEAD_MS,
  canRepeat: canSuspendAgain(context),
  // When n8n's timer resumes an execution in the main process, the time spent suspended counts towards the workflow
  // timeout. That time does not count when a webhook request resumes the execution.
  hasTimeout: executionDeadline(context) !== undefined,
});
