import type { IExecuteFunctions, INodeExecutionData } from 'n8n-workflow';

import { planGroups } from '../AgentSwarm/actions/task/fanOutGroups';
import { redisSettings, requireRedis } from '../AgentSwarm/credentials';
import { Run } from '../AgentSwarm/operation';
import { continueMetering } from '../metering/meterExecution';
import { followResumed } from '../executions/executionEnd';
import { watchPaidNodes } from '../executions/unmetered/watch';
import { readCallChain } from '../internals/callChain';
import { checkNode } from '../internals/checks';
import { refuseEngine2 } from '../internals/engine';
import { form } from './description';
import { failedItems, outputWhileSuspended } from './failures';
import { resultsOf } from './output';
import { sender } from './send';
import { StopGuard } from './stopGuard';
import { staysSuspended, takeOrSuspend } from './suspend';
import type { SentGroup } from './types';
import { type InPlace, prepareInPlace } from './waitInPlace';

/**
 * Sends the child tasks, waits for them to finish, and returns one item per task.
 *
 * Normally the node suspends the execution while it waits. When the execution resumes or the parent task is retried,
 * the node runs again with the same input. It then finds the existing child tasks instead of sending new ones.
 *
 * If the workflow's caller needs the final output, the node waits "in place", without suspending the execution.
 */
export async function runInParallel(context: IExecuteFunctions): Promise<INodeExecutionData[]> {
  refuseEngine2(context);
  checkNode(context);
  followResumed(context, () => requireRedis(context));
  await continueMetering(context, () => redisSettings(context));
  await watchPaidNodes(context);
  if (await staysSuspended(context)) return outputWhileSuspended(context);
  const chain = await readCallChain(context);
  const guard = new StopGuard(context, chain);
  let inPlace: InPlace | undefined;
  try {
    inPlace = await prepareInPlace(context, chain, guard);
    return await sendAndCollect(context, guard, inPlace);
  } finally {
    inPlace?.release();
    guard.close();
  }
}

async function sendAndCollect(
  context: IExecuteFunctions,
  guard: StopGuard,
  inPlace: InPlace | undefined,
): Promise<INodeExecutionData[]> {
  const run = new Run(context, form);
  const send = sender(run, guard);
  const failed = (error: unknown, items: readonly number[]) => failedItems(context, error, items);
  const orError = <T>(items: readonly number[], operation: () => Promise<T>) =>
    operation().catch((error: unknown) => failed(error, items));
  const groups: (SentGroup | INodeExecutionData[])[] = [];
  for (const group of await planGroups(run, { form, allowsEmpty: true, failed })) {
    groups.push(Array.isArray(group) ? group : await orError(group.items, () => send(group)));
  }
  const sent = groups.filter((group): group is SentGroup => !Array.isArray(group));
  guard.signal.throwIfAborted();
  await inPlace?.wait(sent);
  const plans = await takeOrSuspend(context, sent);
  if (!plans) return outputWhileSuspended(context);
  if ([...plans.values()].some(({ isAbandoned }) => isAbandoned)) throw guard.abandoned();
  const results: INodeExecutionData[][] = [];
  for (const group of groups) {
    const isError = Array.isArray(group);
    results.push(
      isError ? group : await orError(group.items, () => resultsOf(run, group, plans.get(group))),
    );
  }
  return results.flat();
}
