import type { IExecuteFunctions } from 'n8n-workflow';

import {
  checkWakeUp,
  type HostTimer,
  planWakeUp,
  takeGroup,
  UnavailableError,
  watchForStoppedExecution,
} from '../../src';
import { requireRedis } from '../AgentSwarm/credentials';
import { executionDeadline } from '../internals/execution';
import { waitingExecution } from '../internals/executionRecord';
import { canSuspendAgain, suspendUntil, TIMER_LEAD_MS } from '../internals/resumeTimer';
import type { Plan, SentGroup } from './types';

/** Why and until when the execution is suspended. Times are ms since 1970. */
interface Suspension {
  readonly group: string;
  readonly wakeAt: number;
  readonly deadline: number;
}

/** n8n saves this object with the execution. */
const stateOf = (context: IExecuteFunctions): { suspension?: Suspension | undefined } =>
  context.getContext('node');

/** Time until the next wake-up while Redis is unavailable, ms. */
const OUTAGE_DELAY_MS = 60_000;

/**
 * Called first whenever the node runs. If n8n's timer has woken the execution before its deadline and Redis is
 * unavailable, the execution suspends again: failing would lose the results of a swarm that is still working.
 */
export async function staysSuspended(context: IExecuteFunctions): Promise<boolean> {
  const { suspension: last } = stateOf(context);
  stateOf(context).suspension = undefined;
  // Timers may fire slightly early.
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

/** Takes the groups if all have ended. Otherwise suspends the execution, and returns undefined. */
export async function takeOrSuspend(
  context: IExecuteFunctions,
  groups: readonly SentGroup[],
): Promise<Map<SentGroup, Plan> | undefined> {
  const plans = new Map<SentGroup, Plan>();
  if (groups.length === 0) return plans;
  const withRedis = await requireRedis(context);
  const waiting = waitingExecution(context);
  // The last one first: it often ends last, and then the execution continues only once.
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
  // In the main process n8n's timer, unlike a resume request, counts the wait towards the workflow's timeout.
  hasTimeout: executionDeadline(context) !== undefined,
});
