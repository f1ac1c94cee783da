import type { IDataObject, IExecuteFunctions, INodeExecutionData } from 'n8n-workflow';

import {
  checkToken,
  type DeliveryToken,
  firstIn,
  handleOf,
  isDeliveryToken,
  isHandle,
  type LiveToken,
  perObject,
  readToken,
  readTraceparent,
  TEST_TOKEN,
  type WithRedis,
} from '../../../src/internal';
import { nodeError } from '../forms/errors';
import { readItemShape } from '../forms/itemShape';
import { safely } from '../n8nInternals/access/safely';
import { isTaskTrigger } from '../n8nInternals/access/triggerType';
import { isTest, isTool } from '../n8nInternals/runningExecution/execution';
import {
  type Caller,
  readCallers,
  readFirstCaller,
  firstNodeName,
  inputCount,
  type NodeOutput,
  outputOf,
} from '../n8nInternals/otherExecutions/executionRecord';
import { nodesOfWorkflow } from '../n8nInternals/runningExecution/workflowNodes';
import { planOf } from './meteringPlan';
import { asTasks, asTestTask, flowOf, markOf } from './taskRows';

type StartContext = Pick<IExecuteFunctions, 'getNode' | 'getParentNodes' | 'getExecutionContext'>;
export type FinderContext = StartContext &
  Pick<IExecuteFunctions, 'getExecutionDataById' | 'getInputData' | 'getMode'> &
  Pick<IExecuteFunctions, 'getWorkflowDataProxy' | 'isToolExecution'> &
  Partial<Pick<IExecuteFunctions, 'getContext'>>;

/** Maps each delivery token to the first item that carries it. */
type ItemsByDelivery = ReadonlyMap<string, INodeExecutionData>;

/**
 * Determines which task each input item of a node belongs to. A task is identified by its delivery token. An item's
 * `swarm.delivery`, if it has one, is that token or its handle.
 *
 * The items that an execution started with are called its start items. They have the shape of a `DeliveryItem` here,
 * whatever the trigger has output: see `taskRows.ts`.
 */
export class DeliveryFinder {
  private readonly items: readonly INodeExecutionData[];
  private startItems: NodeOutput | undefined;
  /**
   * The items that the execution started with, by delivery token. Cached, because scanning them for each input item
   * would take quadratic time.
   */
  private startDeliveries: ItemsByDelivery | undefined;
  private callers: Promise<ItemsByDelivery> | undefined;
  private marks: Promise<ReadonlyMap<string, string>> | undefined;

  constructor(private readonly context: FinderContext) {
    this.items = context.getInputData();
  }

  /**
   * Finds the delivery token for an input item, without guessing. The sources are tried in this order:
   *
   * 1. The Delivery option.
   * 2. The item's own `swarm.delivery`. It is accepted only if the execution started with that task, because LLM
   *    output or an external response could contain any token.
   * 3. The trigger item that n8n has paired with this item. Pairing also works after an AI Agent or Code node, and on
   *    an error branch.
   * 4. The execution's token, if it has only one. This covers nodes that break pairing, such as Aggregate.
   * 5. In a sub-workflow, the calling execution's token, if it has only one.
   *
   * @returns the token, not yet verified
   * @throws NodeOperationError if no source yields a token
   */
  async find(index: number, given: string | undefined): Promise<string> {
    const delivery = given === undefined ? await this.named(index) : await this.given(index, given);
    if (delivery !== undefined) return delivery;
    const callers = [...(await this.ofCallers()).keys()];
    const [only] = callers;
    if (only !== undefined && callers.length === 1) return only;
    // n8n keeps no record of a test that calls a sub-workflow.
    if (callers.length === 0 && isTest(this.context) && isCalledByTask(this.context))
      return TEST_TOKEN;
    const several = callers.length > 1 ? `: the calling execution has ${callers.length} tasks` : '';
    throw nodeError(this.context.getNode(), {
      message: `Delivery is missing, and this item cannot be traced back to a task${several}`,
      description:
        "Add the Delivery option and set it to swarm.delivery from the Agent Swarm Trigger item. Nodes that merge items break item linking, and an item's own swarm.delivery is used only if the execution started with it. If this node is a tool of an agent that receives several items, connect it after the agent instead.",
      itemIndex: index,
    });
  }

  /**
   * Like `find`, but returns undefined if the execution has no tasks.
   *
   * @throws NodeOperationError if the execution has several tasks and the item cannot be traced to one of them
   */
  async findIfAny(index: number, given: string | undefined): Promise<string | undefined> {
    const delivery = given ?? (await this.named(index));
    if (delivery === undefined && (await this.begun()).length === 0) return undefined;
    return await this.find(index, delivery);
  }

  /** Returns the delivery tokens of this execution's tasks. In a sub-workflow, returns the caller's tokens. */
  async begun(): Promise<string[]> {
    return [...(await this.triggerItems()).keys()];
  }

  /** Returns the trigger's output item for each of this execution's tasks, by delivery token. */
  async triggerItems(): Promise<ItemsByDelivery> {
    const callers = await this.ofCallers();
    return callers.size > 0 ? callers : this.byDelivery();
  }

  /** In a sub-workflow, returns the top-level calling execution. */
  async firstCaller(): Promise<Caller | undefined> {
    return await readFirstCaller(this.context);
  }

  /** Returns the items that this execution started with. */
  begunWith(): readonly INodeExecutionData[] {
    return this.start().all;
  }

  /**
   * Returns the task that an input item belongs to, or undefined if none is found. The first match wins:
   *
   * 1. the trigger item with the same delivery token
   * 2. the trigger item that n8n has paired with the input item
   * 3. the trigger's only item
   * 4. the input item itself, if it has a delivery token
   */
  taskOf(index: number): IDataObject | undefined {
    const { all, paired } = this.start();
    const own = this.items[index];
    const mark = markOf(own?.json);
    const token = isHandle(mark) ? tokensByMark(this.byDelivery()).get(mark) : mark;
    const named = token === undefined ? undefined : this.byDelivery().get(token);
    const found = named ?? paired(index) ?? (all.length === 1 ? all[0] : undefined);
    return [found, own].find((one) => deliveryOf(one?.json) !== undefined)?.json;
  }

  /** Returns the trace context of an input item's task. A sub-workflow, whose rows lack it, has it in its metering plan. */
  traceOf(index: number): string | undefined {
    const [only, other] = planOf(this.context)?.tasks ?? [];
    return traceOfDelivery(this.taskOf(index)?.swarm) ?? (other ? undefined : only?.traceparent);
  }

  /**
   * Returns the full task for a delivery token, or undefined if neither this execution nor its caller started with it.
   */
  async findTask(delivery: string): Promise<IDataObject | undefined> {
    return [...this.begunWith(), ...(await this.ofCallers()).values()].find(
      ({ json }) =>
        deliveryOf(json) === delivery &&
        typeof json.task_id === 'string' &&
        typeof json.intent === 'string',
    )?.json;
  }

  /** Returns the delivery token of the input item itself, or of the trigger item that it derives from. */
  private async named(index: number): Promise<string | undefined> {
    const { all, paired } = this.start();
    const items = [this.items[index], paired(index), all.length === 1 ? all[0] : undefined];
    const found = items.flatMap((item) => markOf(item?.json) ?? []);
    // Accept a delivery token only if the execution started with that token. Manual test runs skip this check, because
    // they may start in the middle of a workflow and they never record a task's outcome.
    if (found.length === 0) return undefined;
    if (isTest(this.context)) return isHandle(found[0]) ? TEST_TOKEN : found[0];
    const tokens = await this.byMark();
    return firstIn(found, (mark) => tokens.get(mark));
  }

  /** Returns the token for the value of the Delivery option. */
  private async given(index: number, value: string): Promise<string> {
    if (!isHandle(value)) return value;
    const token = isTest(this.context) ? TEST_TOKEN : (await this.byMark()).get(value);
    if (token !== undefined) return token;
    throw nodeError(this.context.getNode(), {
      message: 'Delivery does not name a task of this execution',
      description:
        "This swarm.delivery works only in the task's execution and its sub-workflows. To end a task from another workflow, set Output in Agent Swarm Trigger to Task With Data, whose swarm.delivery is a token that works anywhere.",
      itemIndex: index,
    });
  }

  private byMark(): Promise<ReadonlyMap<string, string>> {
    return (this.marks ??= this.triggerItems().then(tokensByMark));
  }

  private start(): NodeOutput {
    return (this.startItems ??= readStartItems(this.context));
  }

  private byDelivery(): ItemsByDelivery {
    return (this.startDeliveries ??= itemsByDelivery(this.begunWith()));
  }

  private async ofCallers(): Promise<ItemsByDelivery> {
    return await (this.callers ??= callerDeliveries(this.context));
  }
}

/** Maps the token and the handle of each task to its token. */
const tokensByMark = perObject(
  (tasks: ItemsByDelivery): ReadonlyMap<string, string> =>
    new Map(
      [...tasks.keys()].flatMap((token) => [
        [token, token],
        [safely(() => handleOf(token)) ?? token, token],
      ]),
    ),
);

function itemsByDelivery(all: readonly INodeExecutionData[]): ItemsByDelivery {
  const items = new Map<string, INodeExecutionData>();
  for (const item of all) {
    const delivery = deliveryOf(item.json);
    if (delivery !== undefined && !items.has(delivery)) items.set(delivery, item);
  }
  return items;
}

/**
 * Returns the delivery tokens of the input items' tasks. If the items have none and the execution has a single task,
 * returns that task's token.
 *
 * Only tokens from this execution's own Agent Swarm Trigger count, because an item may carry another workflow's token.
 * A sub-workflow gets no tokens, so that finishing it does not finish its caller's tasks.
 */
export function ownDeliveries(context: FinderContext): string[] {
  if (context.getExecutionContext?.()?.parentExecutionId) return [];
  if (!isStartedByTask(context)) return [];
  const given = itemsByDelivery(readStartItems(context).all);
  if (given.size === 1) return [...given.keys()];
  const tokens = tokensByMark(given);
  const own = context.getInputData().flatMap(({ json }) => tokens.get(markOf(json) ?? '') ?? []);
  return [...new Set(own)];
}

/** Returns the `swarm.delivery` token from an item's JSON, without verifying it. */
export function deliveryOf(json: unknown): string | undefined {
  const mark = markOf(json);
  return isDeliveryToken(mark) ? mark : undefined;
}

/** Reads the trace context from the `swarm` field of a trigger item. */
export function traceOfDelivery(swarm: unknown): string | undefined {
  return readTraceparent((swarm as { traceparent?: unknown } | undefined)?.traceparent);
}

/** Returns the start items of a saved execution. */
export const startTasksOf = (execution: Caller): INodeExecutionData[] =>
  asTasks(execution.startItems(), execution.flow);

/** Returns the distinct delivery tokens in `items`. */
function deliveriesOf(items: readonly INodeExecutionData[]): string[] {
  return [...itemsByDelivery(items).keys()];
}

/**
 * Parses a delivery token. Returns undefined for a test token.
 *
 * @throws ValidationError if the string is not a token
 */
export function liveTokenOf(delivery: string): LiveToken | undefined {
  const token = readToken(delivery);
  return token.test ? undefined : token;
}

export const liveTokensIn = (items: readonly INodeExecutionData[]): LiveToken[] =>
  deliveriesOf(items).flatMap((delivery) => liveTokenOf(delivery) ?? []);

type TokenContext = Pick<
  IExecuteFunctions,
  'getMode' | 'addExecutionHints' | 'getExecutionCancelSignal'
>;

/**
 * Parses and verifies a delivery token, for operations that only read the task.
 *
 * @throws ValidationError unless the token was issued by a trigger that uses the same Redis
 */
export async function verifyToken(
  context: TokenContext,
  delivery: string,
  withRedis: WithRedis,
): Promise<DeliveryToken> {
  const token = readToken(delivery);
  if (!token.test) await checkToken(withRedis, delivery, context.getExecutionCancelSignal());
  return token;
}

/**
 * Parses and verifies a delivery token, for operations that change the task.
 *
 * In a manual test run, returns a test token instead and shows a hint. n8n's "Debug in Editor" can copy a real task's
 * token into the test data, and the test must not end that task.
 *
 * @throws ValidationError if the token was not issued by a trigger that uses the same Redis
 */
export async function verifyTokenForChange(
  context: TokenContext,
  delivery: string,
  withRedis: WithRedis,
): Promise<DeliveryToken> {
  if (!isTest(context)) return await verifyToken(context, delivery, withRedis);
  const token = readToken(delivery);
  if (token.test) return token;
  context.addExecutionHints?.({
    message: 'This is a test execution, so the task was not changed.',
    location: 'outputPane',
  });
  return { test: true };
}

/**
 * Matches the node types through which a task can enter an execution: Agent Swarm Trigger and the sub-workflow trigger.
 */
const START = /\.(agentSwarmTrigger|executeWorkflowTrigger)$/;

/**
 * Returns the items that the execution started with. The result is empty in a sub-workflow whose trigger is not
 * connected to this node.
 */
function readStartItems(context: FinderContext): NodeOutput {
  const proxy = context.getWorkflowDataProxy(0);
  // Item pairing is unreliable in a tool whose agent has several input items, because n8n does not expose which item
  // the tool call is for.
  const isUnclear = isTool(context) && inputCount(proxy) > 1;
  const trigger = startNode(context).name;
  const before = context
    .getParentNodes(context.getNode().name)
    .filter(({ type, disabled }) => START.test(type) && !disabled)
    .map(({ name }) => name);
  for (const name of new Set(trigger === undefined ? before : [trigger, ...before])) {
    const output = outputOf(proxy, name);
    if (!output) continue;
    const all = withTasks(context, name, output.all);
    // Pairing is slow, and can only tell which of several tasks an item belongs to.
    const isUseless = all.length < 2 || all.every(({ json }) => markOf(json) === undefined);
    if (isUnclear || isUseless) return { all, paired: () => undefined };
    const byJson = new Map(output.all.map(({ json }, at) => [json, all[at]]));
    return {
      all,
      paired(index) {
        const item = output.paired(index);
        return item && (byJson.get(item.json) ?? item);
      },
    };
  }
  return { all: [], paired: () => undefined };
}

/** @param items the output of the node `name` */
function withTasks(
  context: FinderContext,
  name: string,
  items: readonly INodeExecutionData[],
): INodeExecutionData[] {
  const all = asTasks(items, flowOf(context));
  const node = isTest(context) && nodesOfWorkflow(context).find((each) => each.name === name);
  if (!node || !isTaskTrigger(node.type) || readItemShape(node) === 'task') return all;
  // The trigger does not run in a test with pinned data, or in a test of a later step.
  return all.map((item) => (deliveryOf(item.json) ? item : asTestTask(item)));
}

/**
 * Returns the execution's trigger node, or the caller's trigger node in a sub-workflow. n8n before 2.5 does not expose
 * the trigger, so the first node that ran is used instead. On those versions, `type` is missing in an AI agent's tool
 * call.
 */
export function startNode(context: StartContext): Partial<Record<'name' | 'type', string>> {
  const named = context.getExecutionContext?.()?.triggerNode;
  if (named) return named;
  const name = firstNodeName(context);
  const before = context.getParentNodes(context.getNode().name);
  return before.find((node) => node.name === name) ?? (name === undefined ? {} : { name });
}

/** Returns whether Agent Swarm Trigger started this execution or, in a sub-workflow, the calling execution. */
export const isStartedByTask = (context: StartContext): boolean =>
  isTaskTrigger(startNode(context).type);

const isCalledByTask = (context: StartContext): boolean =>
  context.getExecutionContext?.()?.parentExecutionId !== undefined && isStartedByTask(context);

/**
 * Returns the trigger items of the execution that called this sub-workflow, read from that execution's saved record. If
 * the caller has no tasks, the search continues up the call chain.
 */
async function callerDeliveries(context: FinderContext): Promise<ItemsByDelivery> {
  for await (const caller of readCallers(context)) {
    const found = itemsByDelivery(startTasksOf(caller));
    if (found.size > 0) return found;
  }
  return new Map();
}
