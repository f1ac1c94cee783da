import type { IDataObject, IExecuteFunctions, INodeExecutionData } from 'n8n-workflow';

import {
  checkToken,
  type DeliveryToken,
  type LiveToken,
  readToken,
  type WithRedis,
} from '../../src';
import { nodeError } from '../shared/errors';
import { isTest, isTool } from '../internals/execution';
import {
  type Caller,
  callersOf,
  firstCallerOf,
  firstNodeName,
  inputCount,
  type NodeOutput,
  outputOf,
} from '../internals/executionRecord';

type StartContext = Pick<IExecuteFunctions, 'getNode' | 'getParentNodes' | 'getExecutionContext'>;
export type FinderContext = StartContext &
  Pick<IExecuteFunctions, 'getExecutionDataById' | 'getInputData' | 'getMode'> &
  Pick<IExecuteFunctions, 'getWorkflowDataProxy' | 'isToolExecution'>;

/** The first item of each delivery. */
type ItemsByDelivery = ReadonlyMap<string, INodeExecutionData>;

/** Finds the deliveries that items of one execution of a node belong to. */
export class DeliveryFinder {
  private readonly items: readonly INodeExecutionData[];
  private startItems: NodeOutput | undefined;
  /** Read once: with 50,000 items each of them would read all. */
  private startDeliveries: ItemsByDelivery | undefined;
  private callers: Promise<ItemsByDelivery> | undefined;

  constructor(private readonly context: FinderContext) {
    this.items = context.getInputData();
  }

  /**
   * Never guesses. In this order:
   *
   * 1. the field Delivery
   * 2. `swarm.delivery` of the item itself, if this run began with it: a model or a response from outside may name any
   *    delivery
   * 3. the item that the run began with and this one is paired with, also after an AI Agent or Code, and on an error
   *    branch
   * 4. the only delivery that the run began with, after nodes that lose the pairing, such as Aggregate
   * 5. in a sub-workflow, the only delivery of the run that called it
   *
   * @returns the token, unchecked
   * @throws NodeOperationError when none of these gives a delivery
   */
  async find(index: number, given: string | undefined): Promise<string> {
    const delivery = given ?? (await this.named(index));
    if (delivery !== undefined) return delivery;
    const callers = [...(await this.ofCallers()).keys()];
    const [only] = callers;
    if (only !== undefined && callers.length === 1) return only;
    const several = callers.length > 1 ? `: the calling execution has ${callers.length} tasks` : '';
    throw nodeError(this.context.getNode(), {
      message: `Delivery is missing, and this item cannot be traced back to a task${several}`,
      description:
        "Add the Delivery option and set it to swarm.delivery from the Agent Swarm Trigger item. Nodes that merge items break item linking, and an item's own swarm.delivery is used only if the execution started with it. If this node is a tool of an agent that receives several items, connect it after the agent instead.",
      itemIndex: index,
    });
  }

  /**
   * As `find`, but undefined in a run without deliveries.
   *
   * @throws NodeOperationError when the run has several deliveries, and it is not clear which one the item belongs to
   */
  async findIfAny(index: number, given: string | undefined): Promise<string | undefined> {
    const delivery = given ?? (await this.named(index));
    if (delivery === undefined && (await this.begun()).length === 0) return undefined;
    return await this.find(index, delivery);
  }

  /** The deliveries that this run works on. In a sub-workflow, those of its caller. */
  async begun(): Promise<string[]> {
    return [...(await this.triggerItems()).keys()];
  }

  /** The trigger's item for each of these deliveries. */
  async triggerItems(): Promise<ItemsByDelivery> {
    const callers = await this.ofCallers();
    return callers.size > 0 ? callers : this.byDelivery();
  }

  /** The first run that led to this one, for a sub-workflow. */
  async firstCaller(): Promise<Caller | undefined> {
    return await firstCallerOf(this.context);
  }

  /** The items that this run began with. */
  begunWith(): readonly INodeExecutionData[] {
    return this.start().all;
  }

  /**
   * The task that an item belongs to, for its trace: the item of the trigger that has the same delivery, is paired with
   * it, or is the only one; else the item itself, if it has a delivery. Undefined in a run without deliveries.
   */
  taskOf(index: number): IDataObject | undefined {
    const { all, paired } = this.start();
    const own = this.items[index];
    const token = deliveryOf(own?.json);
    const named = token === undefined ? undefined : this.byDelivery().get(token);
    const found = named ?? paired(index) ?? (all.length === 1 ? all[0] : undefined);
    return [found, own].find((one) => deliveryOf(one?.json) !== undefined)?.json;
  }

  /** The whole task of a delivery, from the items that this run began with. Undefined if none of them has it. */
  taskNamed(delivery: string): IDataObject | undefined {
    return this.begunWith().find(
      ({ json }) =>
        deliveryOf(json) === delivery &&
        typeof json.task_id === 'string' &&
        typeof json.intent === 'string',
    )?.json;
  }

  /** The delivery that the item has, or the item that it comes from. */
  private async named(index: number): Promise<string | undefined> {
    const { all, paired } = this.start();
    const items = [this.items[index], paired(index), all.length === 1 ? all[0] : undefined];
    const found = items.flatMap((item) => deliveryOf(item?.json) ?? []);
    // A test records nothing, and may begin in the middle of a workflow.
    if (found.length === 0 || isTest(this.context)) return found[0];
    const begun = await this.begun();
    return found.find((one) => begun.includes(one));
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

function itemsByDelivery(all: readonly INodeExecutionData[]): ItemsByDelivery {
  const items = new Map<string, INodeExecutionData>();
  for (const item of all) {
    const delivery = deliveryOf(item.json);
    if (delivery !== undefined && !items.has(delivery)) items.set(delivery, item);
  }
  return items;
}

/**
 * The deliveries of the items, else the only one of the execution. Only those that Agent Swarm Trigger gave out in this
 * execution: an item may name a task of another workflow, and a sub-workflow does not end the tasks of its caller.
 */
export function ownDeliveries(context: FinderContext): string[] {
  if (context.getExecutionContext?.()?.parentExecutionId) return [];
  if (!isStartedByTask(context)) return [];
  const given = deliveriesOf(readStartItems(context).all);
  const own = deliveriesOf(context.getInputData()).filter((one) => given.includes(one));
  return own.length === 0 && given.length === 1 ? given : own;
}

/** The token in `swarm.delivery` of an item's JSON, unchecked. */
export function deliveryOf(json: unknown): string | undefined {
  const { swarm } = (json ?? {}) as { swarm?: { delivery?: unknown } | null };
  const token = swarm?.delivery;
  return typeof token === 'string' && token !== '' ? token : undefined;
}

/** The different tokens of some items. */
function deliveriesOf(items: readonly INodeExecutionData[]): string[] {
  return [...itemsByDelivery(items).keys()];
}

/** The token of a real delivery; undefined for a test. @throws ValidationError when the text is not a token */
export function liveTokenOf(delivery: string): LiveToken | undefined {
  const token = readToken(delivery);
  return token.test ? undefined : token;
}

type TokenContext = Pick<
  IExecuteFunctions,
  'getMode' | 'addExecutionHints' | 'getExecutionCancelSignal'
>;

/** A token for reading its task. @throws ValidationError when no trigger with this Redis created it */
export async function genuineToken(
  context: TokenContext,
  delivery: string,
  withRedis: WithRedis,
): Promise<DeliveryToken> {
  const token = readToken(delivery);
  if (!token.test) await checkToken(withRedis, delivery, context.getExecutionCancelSignal());
  return token;
}

/**
 * A token for changing its task. In a test it is a test token, and the output says so: Debug in Editor pins the item of
 * a real delivery, and a test must not end its task.
 *
 * @throws ValidationError when no trigger with this Redis created it
 */
export async function tokenIn(
  context: TokenContext,
  delivery: string,
  withRedis: WithRedis,
): Promise<DeliveryToken> {
  if (!isTest(context)) return await genuineToken(context, delivery, withRedis);
  const token = readToken(delivery);
  if (token.test) return token;
  context.addExecutionHints?.({
    message: 'This is a test execution, so the task was not changed.',
    location: 'outputPane',
  });
  return { test: true };
}

/** Nodes at which runs with a delivery begin: the trigger, and the start of a sub-workflow. */
const START = /\.(agentSwarmTrigger|executeWorkflowTrigger)$/;

/** The items that the execution started with. Empty in a sub-workflow whose start is not connected to this node. */
function readStartItems(context: FinderContext): NodeOutput {
  const proxy = context.getWorkflowDataProxy(0);
  // The input of a tool is that of its agent, and n8n does not tell for which of the items the agent calls it.
  const isUnclear = isTool(context) && inputCount(proxy) > 1;
  const trigger = startNode(context).name;
  const before = context
    .getParentNodes(context.getNode().name)
    .filter(({ type, disabled }) => START.test(type) && !disabled)
    .map(({ name }) => name);
  for (const name of new Set(trigger === undefined ? before : [trigger, ...before])) {
    const items = outputOf(proxy, name);
    if (items) return isUnclear ? { all: items.all, paired: () => undefined } : items;
  }
  return { all: [], paired: () => undefined };
}

/**
 * The trigger of the execution; in a sub-workflow that of its caller. n8n before 2.5 does not name it: then it is the
 * node that ran first, whose type is unknown to a tool.
 */
export function startNode(context: StartContext): Partial<Record<'name' | 'type', string>> {
  const named = context.getExecutionContext?.()?.triggerNode;
  if (named) return named;
  const name = firstNodeName(context);
  const before = context.getParentNodes(context.getNode().name);
  return before.find((node) => node.name === name) ?? (name === undefined ? {} : { name });
}

/** Whether Agent Swarm Trigger started this execution, or the one that called this sub-workflow. */
export const isStartedByTask = (context: StartContext): boolean =>
  startNode(context).type?.endsWith('.agentSwarmTrigger') ?? false;

/**
 * The deliveries of the run that called this sub-workflow. Its record contains the items that the run began with. A
 * caller that began without deliveries may itself be a sub-workflow.
 */
async function callerDeliveries(context: FinderContext): Promise<ItemsByDelivery> {
  for await (const caller of callersOf(context)) {
    const found = itemsByDelivery(caller.startItems());
    if (found.size > 0) return found;
  }
  return new Map();
}
