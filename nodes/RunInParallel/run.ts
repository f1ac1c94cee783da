import type { IExecuteFunctions, INodeExecutionData } from 'n8n-workflow';

import type { FileContent } from '../../src/internal';
import {
  type GroupOrItems,
  mapGroups,
  planGroups,
  type PlannedGroup,
  withoutItems,
} from '../AgentSwarm/actions/task/fanOutGroups';
import { redisSettings, requireRedis } from '../AgentSwarm/credentials';
import { OperationContext } from '../AgentSwarm/operation';
import { followResumed } from '../lib/executions/executionEnd';
import { followListRuns } from '../lib/executions/listRunEnds';
import { watchPaidNodes } from '../lib/executions/unmetered/watch';
import { outputsRows } from '../lib/forms/parallelOutput';
import { continueMetering } from '../lib/metering/continueMetering';
import { checkNode } from '../lib/n8nInternals/checks';
import { type ChainLink, readCallChain } from '../lib/n8nInternals/otherExecutions/callChain';
import { refuseEngine2 } from '../lib/n8nInternals/runningExecution/engine';
import { isTest } from '../lib/n8nInternals/runningExecution/execution';
import { awaitsResponse } from './callers';
import { collect } from './collect';
import { form } from './description';
import { continueEarlierRuns, recordReceived, showTaken } from './earlierRuns';
import { checkTest, requireWorker, showWarnings } from './editorTest';
import { failedItems } from './failures';
import { checkResults } from './nextNodes';
import { noteHandled, outputsOf } from './output';
import { showRunning, showRunningAgain } from './progress';
import { sender } from './send';
import { StopGuard } from './stopGuard';
import { showBudgetWait, showSummary } from './summary';
import { staysSuspended, takeOrSuspend, wasSuspended } from './suspend';
import type { SentGroup } from './types';
import { renewsFailure } from '../lib/executions/unhandledFailures';
import { type InPlace, prepareInPlace } from './waitInPlace';

/** The output while the execution is suspended. The canvas would count any item as done. */
const noItems = (): INodeExecutionData[][] => [[]];

/** Keeps the hashes of the input's files with the execution, so that the resumed node need not read them again. */
function knownFilesOf(context: IExecuteFunctions): Record<string, FileContent> {
  const state = context.getContext('node') as { files?: Record<string, FileContent> };
  return (state.files ??= {});
}

/**
 * Sends the child tasks, waits for them to finish, and returns their items for each output.
 *
 * Normally the node suspends the execution while it waits. When the execution resumes or the parent task is retried,
 * the node runs again with the same input. It then finds the existing child tasks instead of sending new ones.
 *
 * If the workflow's caller needs the final output, the node waits "in place", without suspending the execution.
 */
export async function runInParallel(context: IExecuteFunctions): Promise<INodeExecutionData[][]> {
  refuseEngine2(context);
  checkNode(context);
  followResumed(context, () => requireRedis(context));
  await continueMetering(context, () => redisSettings(context));
  await watchPaidNodes(context);
  await followListRuns(context);
  if (renewsFailure(context)) return [[], []];
  const isResumed = wasSuspended(context);
  const chain = await readCallChain(context);
  if (await staysSuspended(context, chain)) {
    showTaken(context);
    showRunningAgain(context);
    return noItems();
  }
  const hasCaller = awaitsResponse(chain, context.getExecutionContext?.()?.triggerNode?.name);
  const guard = new StopGuard(context, chain);
  let inPlace: InPlace | undefined;
  try {
    inPlace = await prepareInPlace(context, chain, guard);
    return await sendAndCollect(context, guard, inPlace, { chain, isResumed, hasCaller });
  } finally {
    inPlace?.release();
    guard.close();
  }
}

interface Situation {
  readonly chain: readonly ChainLink[];
  readonly isResumed: boolean;
  readonly hasCaller: boolean;
}

async function sendAndCollect(
  context: IExecuteFunctions,
  guard: StopGuard,
  inPlace: InPlace | undefined,
  { chain, isResumed, hasCaller }: Situation,
): Promise<INodeExecutionData[][]> {
  const run = new OperationContext(context, form);
  const failed = (error: unknown, items: readonly number[]) => failedItems(context, error, items);
  const all = await planGroups(run, {
    form,
    allowsEmpty: true,
    failed,
    knownFiles: knownFilesOf(context),
  });
  let planned = all.filter((group) => Array.isArray(group) || group.children.length > 0);
  if (isTest(context) && !isResumed) {
    planned = await mapGroups(planned, failed, (group: PlannedGroup) => requireWorker(run, group));
    await checkTest(context, withoutItems(planned));
  }
  showWarnings(context);
  const continued = await continueEarlierRuns(context, planned, { chain, isResumed });
  const taken = showTaken(context);
  const send = sender(context, { guard, hasCaller, matchesRows: outputsRows(context.getNode()) });
  const parts = await mapGroups(continued, failed, async (group) => ({ sent: await send(group) }));
  const groups = parts.flatMap<GroupOrItems<SentGroup>>((part) =>
    Array.isArray(part) ? [part] : part.sent,
  );
  const sent = withoutItems(groups);
  guard.signal.throwIfAborted();
  await inPlace?.wait(sent);
  const plans = await takeOrSuspend(context, sent, chain);
  if (!plans) {
    await showRunning(context, sent, taken);
    return noItems();
  }
  if ([...plans.values()].some(({ isAbandoned }) => isAbandoned)) throw guard.abandoned();
  const ended = await mapGroups(groups, failed, (group: SentGroup) =>
    collect(run, group, plans.get(group)),
  );
  await recordReceived(context, withoutItems(ended));
  await noteHandled(context, withoutItems(ended));
  showSummary(context, withoutItems(ended));
  await showBudgetWait(context, withoutItems(ended));
  const outputs = outputsOf(context, ended);
  const data = withoutItems(planned).flatMap(({ children }) => children.map((child) => child.data));
  checkResults(context, data, outputs[0] ?? []);
  return outputs;
}
