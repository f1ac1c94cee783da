import type { IExecuteFunctions, INodeExecutionData } from 'n8n-workflow';

import { batchesOf } from '../AgentSwarm/actions/task/fanOut.operation';
import { requireRedis } from '../AgentSwarm/credentials';
import { Run } from '../AgentSwarm/operation';
import { followResumed } from '../executions/executionEnd';
import { checkNode } from '../internals/checks';
import { refuseEngine2 } from '../internals/engine';
import { form } from './description';
import { failedItems, outputWhileSuspended } from './failures';
import { resultsOf } from './output';
import { sender } from './send';
import { staysSuspended, takeOrSuspend } from './suspend';
import type { SentGroup } from './types';

/**
 * Sends the tasks and lets the execution wait, without a slot. When they have ended the node runs again with the same
 * items, finds its groups, and returns their children. So does the next attempt of the execution's own task.
 */
export async function runInParallel(context: IExecuteFunctions): Promise<INodeExecutionData[]> {
  refuseEngine2(context);
  checkNode(context);
  followResumed(context, () => requireRedis(context));
  if (await staysSuspended(context)) return outputWhileSuspended(context);
  const run = new Run(context, form);
  const send = sender(run);
  const orError = <T>(items: readonly number[], operation: () => Promise<T>) =>
    operation().catch((error: unknown) => failedItems(context, error, items));
  const groups: (SentGroup | INodeExecutionData[])[] = [];
  for (const batch of await batchesOf(run)) {
    groups.push('json' in batch ? [batch] : await orError(batch.items, () => send(batch)));
  }
  const sent = groups.filter((group): group is SentGroup => !Array.isArray(group));
  const plans = await takeOrSuspend(context, sent);
  if (!plans) return outputWhileSuspended(context);
  const results: INodeExecutionData[][] = [];
  for (const group of groups) {
    const isError = Array.isArray(group);
    results.push(
      isError ? group : await orError(group.items, () => resultsOf(run, group, plans.get(group))),
    );
  }
  return results.flat();
}
