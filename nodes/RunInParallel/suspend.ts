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
import type { ChainLink } from '../lib/n8nInternals/otherExecutions/callChain';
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
  /**
   * The ID of the execution that was suspended. A manual retry inherits this state but has another ID, which is how it
   * is recognised. Release 1.3.0 did not store the ID.
   *
   * @compat 1.3.0 data
   */
  readonly execution?: string;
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
 * Suspends an execution again, without reading its input, if n8n's timer woke it while its group is open. The same
 * applies during a Redis outage, because failing would lose the results of child tasks that are still running. Called at
 * the start of every run of the node.
 *
 * @returns true if the execution was suspended again
 */
export async function staysSuspended(
  context: IExecuteFunctions,
  chain: readonly ChainLink[] = [],
): Promise<boolean> {
  const { suspension: last } = stateOf(context);
  stateOf(context).suspension = undefined;
  // Continue only if n8n's timer resumed the execution. Allow 100 ms, because timers may fire slightly early.
  if (!last || Date.now() < last.wakeAt - 100) return false;
  const timer = timerOf(context);
  try {
    const withRedis = await requireRedis(context);
    const isOpen = await withRedis((redis) => checkWakeUp(redis, last.group, last.wakeAt, timer));
    if (!isOpen || last.execution !== context.getExecutionId()) return false;
    // The node cancels the groups of a stopped caller, and must first find all of them.
    if (chain.some(({ status }) => status === 'canceled')) return false;
    return (await suspendFor(context, last.group, chain)) === undefined;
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
  chain: readonly ChainLink[],
): Promise<Map<SentGroup, Plan> | undefined> {
  const plans = new Map<SentGroup, Plan>();
  if (groups.length === 0) return plans;
  const withRedis = await requireRedis(context);
  // Wait for the last group first. It usually finishes last, so the execution only has to resume once.
  for (const group of [...groups].reverse()) {
    let plan = await withRedis((redis) => takeGroup(redis, group.id, waitingExecution(context)));
    if (!plan) {
      const others = groups.filter((other) => other !== group && !plans.has(other));
      const open = [group, ...others].map(({ id }) => id);
      await withRedis((redis) => watchForStoppedExecution(redis, context.getInstanceId(), open));
      plan = await suspendFor(context, group.id, chain);
    }
    if (!plan) return undefined;
    plans.set(group, plan);
  }
  return plans;
}

/** Suspends the execution until a group closes. If the group has closed in the meantime, returns its details instead. */
async function suspendFor(
  context: IExecuteFunctions,
  group: string,
  chain: readonly ChainLink[],
): Promise<Plan | undefined> {
  const withRedis = await requireRedis(context);
  const timer = timerOf(context);
  const { wakeInMs, leftMs } = await withRedis((redis) => planWakeUp(redis, group, timer));
  const [wakeAt, deadline] = [Date.now() + wakeInMs, Date.now() + leftMs];
  const callers = chain.slice(1).map(({ id }) => id);
  const waiting = { ...waitingExecution(context), wakeAt, callers };
  const plan = await withRedis((redis) => takeGroup(redis, group, waiting));
  if (!plan) await suspend(context, { group, execution: waiting.execution, wakeAt, deadline });
  return plan;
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
