import type { IExecuteFunctions } from 'n8n-workflow';

import { type Origin, readTraceparent, sha256 } from '../../src';
import { type DeliveryFinder, liveTokenOf, startNode } from './deliveryFinder';
import { checkRetry } from '../internals/checks';
import { isTest, isTool, retriedExecution } from '../internals/execution';
import {
  type Caller,
  earlierOutput,
  executionIdentity,
  type ExecutionIdentity,
  type ExecutionRecord,
  identityIn,
} from '../internals/executionRecord';
import type { Parameters, Read } from '../shared/parameters';
import { isVersion2 } from '../shared/versions';

/** The trace context of what a node sends: the option Traceparent, else that of the delivery. */
export function readTrace(
  parameters: Parameters,
  finder: DeliveryFinder,
): Read<string | undefined> {
  const given = parameters.text('options.traceparent', 'Traceparent');
  return (index) => given(index) ?? traceOfDelivery(finder.taskOf(index)?.swarm);
}

/** The trace context in `swarm` of an item from the trigger. */
export function traceOfDelivery(swarm: unknown): string | undefined {
  return readTraceparent((swarm as { traceparent?: unknown } | undefined)?.traceparent);
}

/**
 * Triggers that start by schedule or by hand: each of their executions dispatches new tasks, even with the same
 * content.
 */
const ON_DEMAND =
  /\.(scheduleTrigger|cron|interval|manualTrigger|start|chatTrigger|manualChatTrigger|n8nTrigger|workflowTrigger|evaluationTrigger)$/;

/** From version 2 on these too: they report each event once, so an equal one is another form or change. */
const ONCE = /\.(formTrigger|localFileTrigger)$/;

type OriginContext = Pick<
  IExecuteFunctions,
  | 'getMode'
  | 'getNode'
  | 'getParentNodes'
  | 'getExecutionContext'
  | 'getExecutionId'
  | 'getCredentials'
  | 'logger'
>;

/** The origin of the tasks that a node dispatches, for each item: a task, an execution, or an event from outside. */
export function readOrigin(
  context: OriginContext & Pick<IExecuteFunctions, 'isToolExecution'>,
  finder: DeliveryFinder,
): (index: number) => Promise<Origin> {
  // Two agents that a webhook started, and that say the same, must not share a task: each may cancel its own.
  const execution = isTool(context) ? nameOfExecution(context) : originOfExecution(context);
  return async (index) => {
    if (isTest(context)) return execution;
    // With several deliveries it may be unclear which one the item belongs to.
    const delivery = await finder.findIfAny(index, undefined).catch(() => undefined);
    const token = delivery === undefined ? undefined : liveTokenOf(delivery);
    if (!token) return execution;
    const { queueId, key, since = token.fence } = token;
    return { name: `task ${queueId} ${key} ${since}` };
  };
}

/**
 * The round of the tasks that a node sends, for each item: one more than that of the task it works on, also in a
 * sub-workflow or an error workflow. 0 in an execution without tasks.
 */
export function readRound(
  context: OriginContext,
  finder: DeliveryFinder,
): (index: number) => Promise<number> {
  const roundAfter = (delivery: string) => {
    const token = liveTokenOf(delivery);
    return token ? (token.round ?? 0) + 1 : 0;
  };
  let highest: Promise<number> | undefined;
  return async (index) => {
    if (isTest(context)) return 0;
    try {
      const delivery = await finder.findIfAny(index, undefined);
      return delivery === undefined ? 0 : roundAfter(delivery);
    } catch {
      // It is unclear which of several tasks the item belongs to.
      highest ??= finder.begun().then((all) => Math.max(0, ...all.map(roundAfter)));
      return await highest;
    }
  };
}

/** What asks for the tasks of an execution that works on no task itself. */
export function originOfExecution(context: OriginContext): Origin {
  const type = startNode(context).type;
  // If the trigger is unknown, each execution dispatches new tasks: running a task twice is less harmful than never
  // running it.
  const isOnDemand = (one: string) =>
    ON_DEMAND.test(one) || (isVersion2(context) && ONCE.test(one));
  if (type && !isOnDemand(type) && !isTest(context)) return 'event';
  return nameOfExecution(context);
}

/** Names an execution, also towards another n8n with the same Redis. */
export function nameOfExecution(context: OriginContext): Exclude<Origin, 'event'> {
  checkRetry(context);
  const formerName = `execution ${retriedExecution(context) ?? context.getExecutionId()}`;
  const name = uniqueName(executionIdentity(context), formerName);
  // Only a process that started after the execution can repeat what version 1.0 did.
  const startedAt = context.getExecutionContext?.()?.establishedAt ?? Infinity;
  return { name, ...(name !== formerName && startedAt < performance.timeOrigin && { formerName }) };
}

/** The same name, from the record that n8n keeps of an execution. */
export const nameOfCaller = (caller: Caller): string =>
  uniqueName(caller, `execution ${caller.id}`);

export const nameOfRecord = (id: string, record: ExecutionRecord): string =>
  uniqueName(identityIn(record), `execution ${id}`);

/**
 * Execution ids repeat: n8n counts on from the number in a restored backup, and each n8n counts for itself. This name
 * does not, and is the same after a Wait node, when a person retries the execution, and when another worker takes it
 * over.
 */
function uniqueName({ resumeToken, firstOutput }: ExecutionIdentity, byId: string): string {
  // n8n stores this random text before an execution starts. It is hashed because it gives access to Wait nodes.
  if (resumeToken) return `execution ${sha256(resumeToken)}`;
  // n8n before 2.14 has none. A schedule gives out its time, which differs as well.
  const started = firstOutput();
  return started ? `${byId} ${sha256(JSON.stringify(started))}` : byId;
}

/** The place in an execution where a node dispatches: the node, the pass of a loop, and the call of a sub-workflow. */
export function placeOf(
  context: OriginContext & Pick<IExecuteFunctions, 'getWorkflowDataProxy'>,
): string {
  const pass = String(context.getWorkflowDataProxy(0).$runIndex ?? 0);
  const called = context.getExecutionContext?.()?.parentExecutionId !== undefined;
  return [context.getNode().id, pass, ...(called ? [context.getExecutionId()] : [])].join(' ');
}

/**
 * The keys of the tasks that this node dispatched in earlier passes of a loop. None for a tool: an agent that repeats a
 * call means the same task.
 */
export function earlierKeys(
  context: Pick<IExecuteFunctions, 'isToolExecution' | 'getNode'>,
): ReadonlySet<unknown> {
  const items = isTool(context) ? [] : earlierOutput(context, context.getNode().name);
  return new Set(items.map(({ json }) => json.key));
}
