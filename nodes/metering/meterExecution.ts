import type { IExecuteFunctions, INodeType, ISupplyDataFunctions } from 'n8n-workflow';

import type { RedisSettings } from '../../src';
import { isStartedByTask } from '../executions/deliveryFinder';
import { METERING_PLAN, type MeteringPlan, planOf, storePlan } from '../executions/meteringPlan';
import { afterExecution, canFollowExecution, executionKey, isTest } from '../internals/execution';
import { callersOf } from '../internals/executionRecord';
import { replaceNodeTypes } from '../internals/nodeTypes';
import { reportMissing } from '../internals/report';
import type { Adapter } from './adapter';
import { chatModelAdapter } from './chatModels/adapter';
import { outputParserAdapter } from './chatModels/outputParsers';
import { embeddingsAdapter, sharedStoreAdapter } from './embeddings/adapter';
import { ExecutionMeter } from './executionMeter';
import { httpAdapter } from './http/adapter';

/*
 * Agent Swarm Trigger meters its execution by giving it node types that are wrapped in adapters. n8n starts a sub-workflow,
 * and continues after a Wait node, with its own node types again and without calling the trigger. There the first node of
 * this package wraps them anew.
 */

const ADAPTERS: readonly Adapter[] = [
  httpAdapter,
  chatModelAdapter,
  outputParserAdapter,
  embeddingsAdapter,
  sharedStoreAdapter,
];

/** By `executionKey`. */
const meters = new WeakMap<object, ExecutionMeter>();
/** By execution ID, for sub-workflows, which run in the process of their caller. */
const running = new Map<string, ExecutionMeter>();
/** By `executionKey`. Finding a caller reads n8n's database. */
const searches = new WeakMap<object, Promise<void>>();

/** The meter of the execution, if a trigger meters it. */
export const meterOf = (context: object): ExecutionMeter | undefined =>
  meters.get(executionKey(context) ?? {});

/** Meters all nodes that this execution runs from now on. */
export function startMetering(context: IExecuteFunctions, meter: ExecutionMeter): void {
  const key = executionKey(context);
  if (!key || !canFollowExecution(context)) return;
  const id = context.getExecutionId();
  storePlan(context, meter.plan);
  meters.set(key, meter);
  running.set(id, meter);
  afterExecution(context, async () => {
    // After a short suspension the execution may be running here again.
    if (running.get(id) === meter) running.delete(id);
  });
  if (!replaceNodeTypes(context, metered)) reportMissing(context, 'node_types');
}

/**
 * Meters the rest of a sub-workflow, or of an execution that was resumed or retried, if a trigger has metered its start.
 * Never rejects.
 *
 * @param readRedis the credential of the calling node; undefined where none is chosen
 */
export async function continueMetering(
  context: IExecuteFunctions,
  readRedis: () => Promise<RedisSettings | undefined>,
): Promise<void> {
  const key = executionKey(context);
  if (!key || meters.has(key) || isTest(context)) return;
  const search = searches.get(key) ?? findMeter(context, readRedis).then(start, () => undefined);
  searches.set(key, search);
  await search;

  function start(found: ExecutionMeter | 'no credential' | undefined): void {
    // The next node of the package may have one.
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

/** A caller that is suspended or has ended has left its plan in its record. */
async function ofCallers(
  context: IExecuteFunctions,
): Promise<ExecutionMeter | MeteringPlan | undefined> {
  // An error workflow has a parent too, but it is no part of the task.
  if (context.getMode() !== 'integrated') return undefined;
  const parent = running.get(context.getExecutionContext?.()?.parentExecutionId ?? '');
  if (parent || !mayBeCalledByTask(context)) return parent;
  for await (const { id, flow } of callersOf(context)) {
    const found = running.get(id) ?? (flow[METERING_PLAN] as MeteringPlan | undefined);
    if (found) return found;
  }
  return undefined;
}

/** n8n before 2.5 does not name the trigger of the outermost execution. */
const mayBeCalledByTask = (context: IExecuteFunctions): boolean =>
  context.getExecutionContext?.()?.triggerNode === undefined || isStartedByTask(context);

/** By the node types that n8n has loaded. A wrapped type has no state: it finds its meter by the execution. */
const meteredTypes = new WeakMap<INodeType, INodeType>();

function metered(type: INodeType, name: string): INodeType {
  const known = meteredTypes.get(type);
  if (known) return known;
  const adapter = ADAPTERS.find((one) => one.matches(name, type));
  const wrapped = adapter ? wrap(type, adapter) : type;
  meteredTypes.set(type, wrapped);
  return wrapped;
}

function wrap(type: INodeType, { execute: around, supplied: after }: Adapter): INodeType {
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
      const supplied = await (type.supplyData as SupplyData).apply(this, given);
      const meter = meterOf(this);
      return meter ? await after(meter, this, supplied) : supplied;
    };
  }
  return wrapped;
}

type Execute = NonNullable<INodeType['execute']>;
type SupplyData = NonNullable<INodeType['supplyData']>;
