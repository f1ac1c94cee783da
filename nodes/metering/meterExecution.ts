import type { IExecuteFunctions, INodeType, ISupplyDataFunctions } from 'n8n-workflow';

import { getOrInsert, type RedisSettings } from '../../src/internal';
import { isStartedByTask } from '../executions/deliveryFinder';
import { METERING_PLAN, type MeteringPlan, planOf, storePlan } from '../executions/meteringPlan';
import { afterExecution, canFollowExecution, executionKey, isTest } from '../internals/execution';
import { callersOf } from '../internals/executionRecord';
import { replaceNodeTypes } from '../internals/nodeTypes';
import { reportMissing } from '../internals/report';
import type { Adapter } from './adapter';
import { chatModelAdapter, modelSelectorAdapter } from './chatModels/adapter';
import { outputParserAdapter } from './chatModels/outputParsers';
import { embeddingsAdapter, sharedStoreAdapter } from './embeddings/adapter';
import { ExecutionMeter } from './executionMeter';
import { httpAdapter } from './http/adapter';
import { recordResponder } from './responders';
import type { MeteredContext } from './tasksOfCall';

/*
 * Agent Swarm Trigger meters an execution by wrapping the execution's node types in metering adapters. In a
 * sub-workflow, and after a Wait node, n8n uses the unwrapped types again and does not call the trigger. In those
 * cases, the first node of this package to run wraps the types again (`continueMetering`).
 */

const ADAPTERS: readonly Adapter[] = [
  httpAdapter,
  chatModelAdapter,
  modelSelectorAdapter,
  outputParserAdapter,
  embeddingsAdapter,
  sharedStoreAdapter,
];

/** The meter of each metered execution, by `executionKey`. */
const meters = new WeakMap<object, ExecutionMeter>();
/**
 * The meters of running executions, by execution ID. Sub-workflows run in their caller's process and look up its meter
 * here.
 */
const running = new Map<string, ExecutionMeter>();
/**
 * Caches each execution's search for a meter to inherit, by `executionKey`. A search may have to read parent executions
 * from n8n's database.
 */
const searches = new WeakMap<object, Promise<void>>();

/** The executions whose node types are wrapped, by `executionKey`. */
const adapted = new WeakSet<object>();

/** The meter of the execution, if a trigger meters it. */
export const meterOf = (context: object): ExecutionMeter | undefined =>
  meters.get(executionKey(context) ?? {});

/** Meters all nodes that this execution runs from now on. */
export function startMetering(context: IExecuteFunctions, meter: ExecutionMeter): void {
  const key = executionKey(context);
  if (!key || !canFollowExecution(context)) return;
  const id = context.getExecutionId();
  storePlan(context, meter.plan);
  if (context.getMode() !== 'integrated') meter.hints.showTotalIn(context);
  meters.set(key, meter);
  running.set(id, meter);
  afterExecution(context, async () => {
    // Remove only this meter. After a short suspension, the execution may already have resumed in this process and
    // registered a new meter under the same ID.
    if (running.get(id) === meter) running.delete(id);
  });
  adaptNodeTypes(context);
}

/**
 * Wraps this execution's node types in the adapters. Without a meter, the adapters do nothing, but the responder of each
 * model is still recorded.
 */
export function adaptNodeTypes(context: MeteredContext): void {
  const key = executionKey(context);
  if (!key || adapted.has(key)) return;
  adapted.add(key);
  if (!replaceNodeTypes(context, metered)) reportMissing(context, 'node_types');
}

/**
 * Continues metering in a sub-workflow, or in a resumed or manually retried execution, if the trigger metered the
 * original execution. Never rejects.
 *
 * @param readRedis reads the calling node's Redis settings; resolves to undefined if it has no credential
 */
export async function continueMetering(
  context: IExecuteFunctions,
  readRedis: () => Promise<RedisSettings | undefined>,
): Promise<void> {
  const key = executionKey(context);
  if (!key || meters.has(key) || isTest(context)) return;
  await getOrInsert(searches, key, () =>
    findMeter(context, readRedis).then(start, () => undefined),
  );

  function start(found: ExecutionMeter | 'no credential' | undefined): void {
    // Metering needs Redis, and this node has no credential. Remove the cached lookup, so that a later node of this
    // package can try again with its own credential.
    if (found === 'no credential') searches.delete(key as object);
    else if (found) startMetering(context, found);
  }
}

async function findMeter(
  context: IExecuteFunctions,
  readRedis: () => Promise<RedisSettings | undefined>,
): Promise<ExecutionMeter | 'no credential' | undefined> {
  const found = planOf(context) ?? (await ofCallers(context));
  if (!found || found instanceof ExecutionMeter) return found;
  const redis = await readRedis();
  return redis ? new ExecutionMeter(found, redis) : 'no credential';
}

/**
 * Finds the LLM usage meter of an execution that called this sub-workflow. If the caller is suspended or has ended,
 * returns the metering settings from its saved record instead.
 */
async function ofCallers(
  context: IExecuteFunctions,
): Promise<ExecutionMeter | MeteringPlan | undefined> {
  // Only sub-workflows inherit metering. An error workflow also has a parent execution, but is not part of the task.
  if (context.getMode() !== 'integrated') return undefined;
  const parent = running.get(context.getExecutionContext?.()?.parentExecutionId ?? '');
  if (parent || !mayBeCalledByTask(context)) return parent;
  for await (const { id, flow } of callersOf(context)) {
    const found = running.get(id) ?? (flow[METERING_PLAN] as MeteringPlan | undefined);
    if (found) return found;
  }
  return undefined;
}

/**
 * Returns whether this sub-workflow may be running on behalf of a task. Always true on n8n before 2.5, which does not
 * expose the caller's trigger.
 */
const mayBeCalledByTask = (context: IExecuteFunctions): boolean =>
  context.getExecutionContext?.()?.triggerNode === undefined || isStartedByTask(context);

/**
 * Maps each original node type to its wrapped type. Wrapped types can be shared, because they are stateless and look up
 * the meter per execution.
 */
const meteredTypes = new WeakMap<INodeType, INodeType>();

function metered(type: INodeType, name: string): INodeType {
  return getOrInsert(meteredTypes, type, () => {
    const adapter = ADAPTERS.find((one) => one.matches(name, type));
    return adapter ? wrap(type, adapter) : type;
  });
}

function wrap(
  type: INodeType,
  { execute: around, supplied: after, suppliesModel }: Adapter,
): INodeType {
  const wrapped = Object.create(type) as INodeType;
  if (type.execute && around) {
    wrapped.execute = function (this: IExecuteFunctions, ...given) {
      const run = () => (type.execute as Execute).apply(this, given);
      const meter = meterOf(this);
      return meter ? around(meter, this, run) : run();
    };
  }
  if (type.supplyData && after) {
    wrapped.supplyData = async function (this: ISupplyDataFunctions, ...given) {
      const supply = () => (type.supplyData as SupplyData).apply(this, given);
      const supplied = await (suppliesModel ? recordResponder(this, supply) : supply());
      const meter = meterOf(this);
      return meter ? await after(meter, this, supplied) : supplied;
    };
  }
  return wrapped;
}

type Execute = NonNullable<INodeType['execute']>;
type SupplyData = NonNullable<INodeType['supplyData']>;
