import { type IExecuteFunctions, WAIT_INDEFINITELY } from 'n8n-workflow';

import { takeGroup } from '../../src';
import { requireRedis } from '../AgentSwarm/credentials';
import { waitingExecution } from '../internals/executionRecord';
import type { Plan, SentGroup } from './types';

/** Takes the groups if all have ended. Otherwise suspends the execution, and returns undefined. */
export async function takeOrSuspend(
  context: IExecuteFunctions,
  groups: readonly SentGroup[],
): Promise<Map<SentGroup, Plan> | undefined> {
  const plans = new Map<SentGroup, Plan>();
  // The last one first: it often ends last, and then the execution continues only once.
  for (const group of [...groups].reverse()) {
    const plan = await take(context, group);
    if (!plan) {
      await context.putExecutionToWait(WAIT_INDEFINITELY);
      return undefined;
    }
    plans.set(group, plan);
  }
  return plans;
}

/** @returns undefined when the execution has to wait */
async function take(context: IExecuteFunctions, { id }: SentGroup): Promise<Plan | undefined> {
  const withRedis = await requireRedis(context);
  const waiting = waitingExecution(context);
  return await withRedis((redis) => takeGroup(redis, id, waiting));
}
