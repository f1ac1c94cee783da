import type { IExecuteFunctions, INode, INodeExecutionData } from 'n8n-workflow';

import {
  atTrigger,
  type DeliveryItem,
  describeStart,
  readFlag,
  recordStart,
  describeSharing,
  type FollowedExecution,
  followExecution,
  type LiveToken,
  MINUTE_MS,
  misconfigured,
  otherWorkflows,
  type RedisSettings,
  reportRefusal,
  type RunEnd,
  startExecutionSpan,
  ValidationError,
  type WithRedis,
  withRedis,
  withRedisOf,
} from '../../src/internal';
import { storeUnreached } from '../lib/executions/futileErrors';
import { storeDigests } from '../lib/executions/runDigests';
import { takeOverErrorWorkflow } from '../lib/executions/skipErrorWorkflow';
import { signalLoad } from '../lib/executions/signals';
import { obeyStop } from '../lib/executions/stopWatch';
import { saveTurnsOnce } from '../lib/executions/turnsOnce';
import { readRedisSettings } from '../lib/forms/credentials';
import { deliveryOf, liveTokenOf, traceOfDelivery } from '../lib/executions/deliveryFinder';
import { watchErrors } from '../lib/executions/errors/watch';
import { onExecutionEnd } from '../lib/executions/executionEnd';
import { watchPaidNodes } from '../lib/executions/unmetered/watch';
import { checkExecutionStart } from '../lib/n8nInternals/checks';
import {
  canFollowExecution,
  isTest,
  n8nTraceparent,
  runningWorkflow,
} from '../lib/n8nInternals/runningExecution/execution';
import {
  hasExecutionEvents,
  hearsExecutions,
} from '../lib/n8nInternals/runningExecution/lifecycle';
import { hintOnce } from '../lib/forms/hints';
import { registerCaller } from '../lib/executions/failExecution';
import { watchSteps } from '../lib/executions/failedSteps';
import { takeOwnNodes } from '../lib/n8nInternals/runningExecution/workflowNodes';
import { keepConnections } from '../lib/n8nInternals/otherExecutions/savedExecution';
import { isDetachedCall, requestOutput } from '../lib/n8nInternals/runData/lastOutput';
import { readNumberField, toMs } from '../lib/forms/parameters';
import { behaviourOf } from '../lib/forms/versions';
import { requestFiles } from '../lib/executions/taskOutputs';
import { asTasks, hasMovedColumn, releaseRows } from '../lib/executions/taskRows';
import { ExecutionMeter } from '../lib/metering/executionMeter';
import { startMetering } from '../lib/metering/meterExecution';
import { graphOf } from '../lib/n8nInternals/runData/nodeRuns';
import { startAttempt } from '../lib/steps/startAttempt';
import { readOwnVersion } from '../lib/workerCheck/workerVersion';
import { redisOfExecution } from './executionRedis';
import { readTimeouts } from './formValues';
import { readMeteringPlan } from './metering';
import { DEFAULTS } from './defaults';
import { readRepeatable, readRetryFrom, waitsForTools } from './stepOptions';
import { ArrivingFiles, withTaskFiles } from './taskFiles';

/**
 * Prepares an execution before its other nodes run. This is called in the process that runs the execution, which may be
 * an n8n worker. From here on, that process renews the task leases and records the outcome, so the tasks survive a
 * crash of the process that consumes the queue.
 *
 * @returns the items whose lease is still held. Leases can be lost while an execution waits in n8n's own queue.
 * @throws ValidationError if a metering setting is invalid
 */
export async function beginExecution(context: IExecuteFunctions): Promise<INodeExecutionData[]> {
  const input = context.getInputData();
  const tasks = asTasks(input);
  if (input.some(hasMovedColumn)) hintOnce(context, MOVED_COLUMN, 'warning');
  const files = new ArrivingFiles(
    context,
    tasks.filter((_task, at) => input[at]?.binary),
  );
  const held = new Set(await beginTasks(context, tasks, files));
  return releaseRows(
    context,
    input.flatMap((item, at) => {
      const task = tasks[at] as INodeExecutionData;
      return held.has(task) ? withTaskFiles(context, item, files.of(task)) : [];
    }),
  );
}

const MOVED_COLUMN =
  'The field "swarm" of this item is under swarm.original, because the task fields need that name. It gets its name back in results and new tasks.';

/** @returns those of `items` whose lease is still held, and whose files have been loaded */
async function beginTasks(
  context: IExecuteFunctions,
  items: readonly INodeExecutionData[],
  files: ArrivingFiles,
): Promise<readonly INodeExecutionData[]> {
  const trigger = context.getNode();
  const { metersRequests, storesOutputAsResult, failsOnLastErrors } = behaviourOf(trigger);
  if (context.getMode() === 'retry' && metersRequests && !isTest(context)) {
    await meterTasks(context, items, () => true, Promise.resolve(await readRedisSettings(context)));
  }
  // Check task leases only in executions that the trigger started. When a user retries an execution by hand, it must
  // run even if its task was dead-lettered.
  if (context.getMode() !== 'trigger') return await files.load(items);
  checkExecutionStart(context);
  watchErrors(context);
  storeUnreached(context);
  takeOverErrorWorkflow(context);
  if (storesOutputAsResult) {
    requestOutput(context, failsOnLastErrors);
    requestFiles(context, trigger);
  }
  // If the end of the execution cannot be observed, do not start renewing leases, because the renewal would never stop.
  if (!canFollowExecution(context)) {
    await watchPaidNodes(context, undefined, items);
    return await files.load(items);
  }
  keepConnections(context);
  takeOwnNodes(context);
  if (readRetryFrom(trigger) !== 'trigger') storeDigests(context);
  registerCaller(context);
  watchSteps(context);
  warnOfDetached(context, runningWorkflow(context)?.nodes ?? []);
  const endSpans = startSpans(context, items);
  const redis = redisOfExecution(context);
  const hinting = hintAtSharing(context, items, redis).catch(() => undefined);
  const following = follow(context, items, redis);
  const withSettings: WithRedis = async (operation) => await withRedis(await redis, operation);
  const [first] = tokensOf(items);
  if (first) signalLoad(context, withSettings, first.queueId);
  onExecutionEnd(
    context,
    () => Promise.resolve(withSettings),
    async (end) => {
      endSpans(end);
      await (await following).ended(end);
    },
  );
  const { own, retried = [] } = (await following.catch(() => undefined)) ?? {};
  await hinting;
  const held = await files.load(items.filter((_item, at) => own?.[at] ?? true));
  const running = new Set(held);
  await meterTasks(
    context,
    items,
    (_task, at) => running.has(items[at] as INodeExecutionData),
    redis,
  );
  await watchPaidNodes(context, redis, held);
  saveTurnsOnce(context, withSettings, tokensOf(held));
  obeyStop(context, () => Promise.resolve(withSettings));
  if (held.length > 0) await recordSteps(context, items, withSettings, retried, files);
  return held;
}

/**
 * Opens the task's journal. A batch has none, because its steps cannot be told apart by task.
 *
 * @param retried the tasks that have had an attempt before
 */
async function recordSteps(
  context: IExecuteFunctions,
  items: readonly INodeExecutionData[],
  withRedis: WithRedis,
  retried: readonly LiveToken[],
  files: ArrivingFiles,
): Promise<void> {
  const node = context.getNode();
  const [token] = tokensOf(items);
  const retryFrom = readRetryFrom(node);
  if (!token) return;
  if (items.length > 1) {
    if (retryFrom === 'trigger' || retried.length === 0) return;
    const start = atTrigger('batch');
    const note = (each: LiveToken) =>
      withRedis((redis) => recordStart(redis, each, { start, forgetsResponses: false }));
    await Promise.allSettled(retried.map(note));
    return hintOnce(context, `This attempt ${describeStart(start)}.`);
  }
  // eslint-disable-next-line no-restricted-properties -- n8n needs the version to resolve the node's credentials
  const { name, type, typeVersion, credentials = {} } = node;
  const storeInput = behaviourOf(node).hasGroupedForm
    ? context.getNodeParameter('options.storeInput', 0, true)
    : true;
  await startAttempt(context, {
    token,
    withRedis,
    retryFrom,
    isRetry: retried.length > 0,
    inputFiles: files.of(items[0]).map(({ binary }) => binary.id ?? ''),
    storesSteps: readFlag(storeInput, 'Store Input') ?? true,
    taskTimeoutMs: readTaskTimeoutMs(context),
    settings: {
      repeatable: readRepeatable(node, graphOf(context).nodes),
      waitsForTools: waitsForTools(node),
      follows: hasExecutionEvents() && hearsExecutions(context),
      trigger: { name, type, typeVersion, credentials },
      swarm: items[0]?.json.swarm as DeliveryItem['swarm'],
    },
  });
}

function readTaskTimeoutMs(context: IExecuteFunctions): number {
  const minutes = readNumberField(
    readTimeouts(context).taskTimeoutMinutes,
    'Task Timeout (Minutes)',
  );
  return toMs(minutes, MINUTE_MS) ?? DEFAULTS.taskTimeoutMs;
}

/**
 * Starts metering LLM requests, if enabled. Invalid metering settings fail the task without a retry, which would only
 * fail again.
 */
async function meterTasks(
  context: IExecuteFunctions,
  items: readonly INodeExecutionData[],
  isHeld: (item: unknown, at: number) => boolean,
  redis: Promise<RedisSettings>,
): Promise<void> {
  try {
    const plan = readMeteringPlan(context, items);
    if (!plan) return;
    const held = { ...plan, tasks: plan.tasks.filter(isHeld) };
    startMetering(context, new ExecutionMeter(held, await redis));
  } catch (error) {
    // Fail permanently only if the execution has a single task. The tasks of a failed batch are retried individually,
    // which isolates the task at fault.
    if (error instanceof ValidationError && items.length === 1) {
      const settings = await redis;
      const refusal = misconfigured(error.message, error.hint);
      await reportRefusal(withRedisOf(settings), tokensOf(items), refusal);
    }
    throw error;
  }
}

const tokensOf = (items: readonly INodeExecutionData[]): LiveToken[] =>
  items.flatMap(({ json }) => liveTokenOf(deliveryOf(json) ?? '') ?? []);

/**
 * Warns about nodes that start a sub-workflow without waiting for it. The sub-workflow can fail after the task is
 * marked as done, and the failure then shows only in the sub-workflow's own execution.
 */
function warnOfDetached(context: IExecuteFunctions, nodes: readonly INode[]): void {
  const names = nodes.filter(isDetachedCall).map(({ name }) => `"${name}"`);
  if (names.length === 0) return;
  context.addExecutionHints?.({
    message: `${names.join(', ')} does not wait for its sub-workflow: the task is done when this execution ends, and a later failure there does not change that. Switch on Wait For Sub-Workflow Completion to have such failures retried.`,
    location: 'outputPane',
    type: 'warning',
  });
}

/**
 * Warns if other workflows consume the same queue, which explains why some tasks are missing from this workflow's
 * executions.
 */
async function hintAtSharing(
  context: IExecuteFunctions,
  items: readonly INodeExecutionData[],
  redis: Promise<RedisSettings>,
): Promise<void> {
  const settings = await redis;
  const { swarm } = (items[0]?.json ?? {}) as unknown as Partial<DeliveryItem>;
  const token = swarm && liveTokenOf(swarm.delivery);
  if (!token) return;
  const withSettings = withRedisOf(settings);
  const others = await otherWorkflows(withSettings, token.queueId, context.getWorkflow().id);
  if (others.length === 0) return;
  const message = describeSharing(swarm.queue, others);
  context.addExecutionHints?.({ message, type: 'warning', location: 'outputPane' });
}

/** Starts a span for each task, linked to n8n's own span for the execution. Returns a function that ends the spans. */
function startSpans(
  context: IExecuteFunctions,
  items: readonly INodeExecutionData[],
): (end: RunEnd) => void {
  const execution = context.getExecutionId();
  const hostTraceparent = n8nTraceparent(context);
  const spans = items.map(({ json }) => {
    const { task_id: taskId, swarm } = json as unknown as DeliveryItem;
    return startExecutionSpan({
      execution,
      taskId,
      traceparent: traceOfDelivery(swarm),
      hostTraceparent,
    });
  });
  return (end) => spans.forEach((endSpan) => endSpan(end));
}

async function follow(
  context: IExecuteFunctions,
  items: readonly INodeExecutionData[],
  redis: Promise<RedisSettings>,
): Promise<FollowedExecution> {
  const tokens = tokensOf(items);
  const options = readTimeouts(context);
  const leaseSeconds = readNumberField(options.leaseDurationSeconds, 'Lease Duration (Seconds)');
  const taskTimeoutMs = readTaskTimeoutMs(context);
  const hasChild = items.some(({ json }) => (json as Partial<DeliveryItem>).swarm?.group);
  const [settings, worker] = await Promise.all([
    redis,
    hasChild ? readOwnVersion(context) : undefined,
  ]);
  return await followExecution(withRedisOf(settings), tokens, {
    worker,
    execution: context.getExecutionId(),
    leaseMs: toMs(leaseSeconds, 1000) ?? DEFAULTS.leaseMs,
    taskTimeoutMs,
  });
}
