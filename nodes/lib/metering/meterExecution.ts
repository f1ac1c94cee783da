import type { IExecuteFunctions, INodeType, ISupplyDataFunctions } from 'n8n-workflow';

import { getOrInsert } from '../../../src/internal';
import { storePlan } from '../executions/meteringPlan';
import { reportMissing } from '../n8nInternals/access/report';
import {
  afterExecution,
  canFollowExecution,
  executionKey,
} from '../n8nInternals/runningExecution/execution';
import { replaceNodeTypes } from '../n8nInternals/runningExecution/nodeTypes';
import type { Adapter } from './adapter';
import { callerMeters } from './callerMeters';
import { chatModelAdapter, modelSelectorAdapter } from './chatModels/adapter';
import { outputParserAdapter } from './chatModels/outputParsers';
import { embeddingsAdapter, sharedStoreAdapter } from './embeddings/adapter';
import type { ExecutionMeter } from './executionMeter';
import { httpAdapter } from './http/adapter';
import { signPlan } from './planSignature';
import { recordResponder } from './responders';
import type { MeteredContext } from './tasksOfCall';

/*
 * Agent Swarm Trigger meters an execution by wrapping the execution's node types in metering adapters. In a
 * sub-workflow, and after a Wait node, n8n uses the unwrapped types again and does not call the trigger. There,
 * `adoptExecution` wraps the types again. With an older trigger or n8n, the first node of this package does
 * (`continueMetering`).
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
/** The executions whose node types are wrapped, by `executionKey`. */
const adapted = new WeakSet<object>();

/** The meter of the execution, if a trigger meters it. */
export const meterOf = (context: object): ExecutionMeter | undefined =>
  meters.get(executionKey(context) ?? {});

export const runningMeter = (execution: string): ExecutionMeter | undefined =>
  running.get(execution);

/** Meters all nodes that this execution runs from now on. */
export function startMetering(context: IExecuteFunctions, meter: ExecutionMeter): void {
  const key = executionKey(context);
  if (!key || !canFollowExecution(context)) return;
  const id = context.getExecutionId();
  storePlan(context, meter.plan);
  if (meter.plan.source) {
    signPlan(context, meter.digest);
    callerMeters.set(context.getExecutionContext() ?? {}, meter);
  }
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
