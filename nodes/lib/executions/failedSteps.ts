import type { IExecuteFunctions } from 'n8n-workflow';

import {
  type ExecutionEnd,
  type FailedStep,
  getOrInsert,
  mergeSteps,
  perObject,
} from '../../../src/internal';
import { safely } from '../n8nInternals/access/safely';
import {
  type ExecutionRecord,
  flowContextOf,
} from '../n8nInternals/otherExecutions/executionRecord';
import {
  type ObservedExecution,
  observeSubExecutions,
  readExecution,
  type SubExecution,
} from '../n8nInternals/otherExecutions/subExecutions';
import { itemInProgress, noteAgents } from '../n8nInternals/runData/agentNotes';
import { flowIn, graphOf, recordOf, runsIn } from '../n8nInternals/runData/nodeRuns';
import { isCall, type LenientNode, lenientNodes } from '../n8nInternals/runData/ownErrors';
import {
  type Call,
  inputIndexOf,
  linkedCalls,
  PassedErrors,
  type Place,
} from '../n8nInternals/runData/passedErrors';
import { executionKey } from '../n8nInternals/runningExecution/execution';
import { deliveryOf, liveTokenOf } from './deliveryFinder';
import { asTasks } from './taskRows';
import { readRecordedError } from './errors/recorded';
import { callsWorkflow } from './unmetered/paidNodes';

/*
 * Finds the failed steps of an execution's tasks in its record. When a sub-workflow returns, its steps are stored in its
 * caller's flow context. A sub-workflow that nothing has observed, such as one with a Wait node, is read from n8n's
 * database instead.
 */

/** The workflow's `LenientNode`s, because after a Wait node only the record may be available. */
const LENIENT = 'agentSwarmLenient';
const CALLS = 'agentSwarmCallSteps';

/** Maximum number of sub-workflow executions that are read from n8n's database at a time. */
const MAX_READS = 100;

interface TracedStep extends FailedStep {
  /** In a batch, the indexes of the execution's start items that the step belongs to. */
  readonly origins?: readonly number[] | undefined;
}

export interface Calls {
  /** The IDs of the sub-workflow executions that have been examined. */
  readonly seen: string[];
  /** The calls that had failed steps. */
  readonly failed: Record<string, Call & { readonly steps: readonly TracedStep[] }>;
}

const callsIn = (record: ExecutionRecord): Calls =>
  (flowIn(record)[CALLS] as Calls | undefined) ?? { seen: [], failed: {} };

/** The running sub-workflows of tasks, by their record. `root` is the record of the task's own execution. */
const running = new WeakMap<
  object,
  { readonly call: SubExecution; readonly root: ExecutionRecord }
>();

const watched = new WeakSet<object>();

/** Starts noting what the record would not show. Call it when an execution of a task starts or resumes. */
export function watchSteps(context: Pick<IExecuteFunctions, 'getMode'>): void {
  const [root, flow, { nodes }] = [recordOf(context), flowContextOf(context), graphOf(context)];
  const key = executionKey(context);
  if (!root || !flow || !key || watched.has(key)) return;
  watched.add(key);
  noteAgents(context);
  if (context.getMode() === 'integrated') return;
  flow[LENIENT] ??= lenientNodes(nodes);
  if (!nodes.some(callsWorkflow)) return;
  observeSubExecutions(context, {
    started: (call, { record }) => running.set(record, { call, root }),
    returned: (call) => safely(() => returned(call, root)),
  });
}

function returned(call: SubExecution, root: ExecutionRecord): void {
  const { node, execution, outer, ids, input, isDetached } = call;
  const caller = outer ? outer.execution?.record : root;
  if (!node || !execution || !caller || (execution.record.waitTill && !isDetached)) return;
  const id = ids?.executionId ?? '';
  const isMain = isCall(node.type);
  const inputs = isMain ? input.map(inputIndexOf) : [itemInProgress(caller)];
  // With this key, the next try of Retry On Fail replaces the call.
  const key = isMain ? `${runsIn(caller, node.name).length} ${inputs[0]} ${node.name}` : id;
  const steps = isDetached ? [] : stepsOfCallee(execution, isBatch(root));
  storeCall(caller, id, key, { node: node.name, at: Date.now(), inputs, steps });
}

function storeCall(
  record: ExecutionRecord,
  id: string,
  key: string,
  call: Calls['failed'][string],
): void {
  const calls = callsIn(record);
  calls.seen.push(id);
  if (call.steps.length > 0) calls.failed[key] = call;
  else Reflect.deleteProperty(calls.failed, key);
  Object.assign(flowIn(record), { [CALLS]: calls });
}

/**
 * Returns what is known of the sub-workflows that a node run has called, for an attempt that keeps that run.
 *
 * @param isDuring tests a Unix time in ms
 * @param ids the executions that the run links to
 */
export function callsDuring(
  record: ExecutionRecord,
  isDuring: (time: number) => boolean,
  ids: readonly string[],
): Calls {
  const { seen, failed } = callsIn(record);
  return {
    seen: ids.filter((id) => seen.lastIndexOf(id) >= 0),
    failed: Object.fromEntries(Object.entries(failed).filter(([, { at }]) => isDuring(at))),
  };
}

export function restoreCalls(record: ExecutionRecord, { seen, failed }: Calls): void {
  const calls = callsIn(record);
  for (const id of seen) calls.seen.push(id);
  Object.assign(calls.failed, failed);
  Object.assign(flowIn(record), { [CALLS]: calls });
}

/** Sets the failed steps that belong to no run in the record. */
export function setBypassedSteps(record: ExecutionRecord, steps: readonly FailedStep[]): void {
  restoreCalls(record, { seen: [], failed: { bypassed: { node: '', at: 0, steps } } });
}

/** Adds the failed steps of the sub-workflows that were not observed to `record`. Never rejects. */
export async function readUnobservedCalls(record: ExecutionRecord): Promise<void> {
  let reads = 0;
  const read = async (caller: ExecutionRecord): Promise<void> => {
    const seen = new Set(callsIn(caller).seen);
    for (const [id, call] of linkedCalls(caller)) {
      const callee = !seen.has(id) && (reads += 1) <= MAX_READS && (await readExecution(id));
      if (!callee || !callee.isFinal) continue;
      await read(callee.record);
      storeCall(caller, id, id, { ...call, steps: stepsOfCallee(callee, isBatch(record)) });
    }
  };
  await read(record).catch(() => undefined);
}

/** Returns the failed steps of an execution's tasks by task key. Never throws. */
export const failedStepsOf = (record: ExecutionRecord): ExecutionEnd['failedSteps'] =>
  safely(() => {
    const tasks = [...stepsByDelivery(record)];
    return new Map(tasks.map(([delivery, steps]) => [liveTokenOf(delivery)?.key ?? '', steps]));
  });

function stepsByDelivery(record: ExecutionRecord): Map<string, FailedStep[]> {
  const lenient = (flowIn(record)[LENIENT] as LenientNode[] | undefined) ?? [];
  const errors = new PassedErrors(record, lenient, true);
  const steps = stepsIn(record, errors, errors.starts.length > 1);
  const found = new Map<string, FailedStep[]>();
  for (const [at, { json }] of asTasks(errors.starts, flowIn(record)).entries()) {
    const delivery = deliveryOf(json);
    const own = steps.flatMap(({ origins, ...step }) =>
      (origins?.includes(at) ?? true) ? step : [],
    );
    if (delivery && own.length > 0) found.set(delivery, mergeSteps(own));
  }
  return found;
}

/** Returns a function that lists a task's failed steps so far, for a node that completes it. Never rejects. */
export async function readStepsSoFar(context: object): Promise<(delivery: string) => FailedStep[]> {
  const record = recordOf(context);
  const { call, root = record } = running.get(record ?? {}) ?? {};
  if (!root || !flowIn(root)[LENIENT]) return () => [];
  await readUnobservedCalls(root);
  const own = safely(() => stepsByDelivery(root));
  const below: FailedStep[] = [];
  // In a batch, the steps of a sub-workflow can be traced to their tasks only when its caller has ended.
  for (let open = call; open?.execution && !isBatch(root); open = open.outer) {
    const { execution } = open;
    below.unshift(...(safely(() => stepsOfCallee(execution, false)) ?? []));
  }
  return (delivery) => [...(own?.get(delivery) ?? []), ...below];
}

const isBatch = perObject(
  (root: ExecutionRecord) => new PassedErrors(root, [], false).starts.length > 1,
);

/** The error with which a sub-workflow fails is left out, because it becomes the error of the calling node. */
function stepsOfCallee({ record, workflow }: ObservedExecution, isTraced: boolean): TracedStep[] {
  const errors = new PassedErrors(record, lenientNodes(workflow.nodes), false);
  const steps = stepsIn(record, errors, isTraced && errors.starts.length > 1);
  return steps.map((step) => ({ ...step, workflow: step.workflow ?? workflow.name }));
}

/** Lists the steps of an execution and its sub-workflows in order, with one entry per node and origin. */
function stepsIn(record: ExecutionRecord, errors: PassedErrors, isTraced: boolean): TracedStep[] {
  const own = errors.list().map(({ kind, node, error, place }) => ({
    ...{ kind, node, place, workflow: undefined, count: 1 },
    read() {
      const { message, httpStatus } = readRecordedError(record, [{ node }, ...error], {});
      return { message, http_status: httpStatus };
    },
  }));
  const called = Object.values(callsIn(record).failed).flatMap(({ at, inputs, steps }) =>
    steps.map(({ origins, message, http_status, ...step }) => {
      const place: Place = {
        at,
        inputs: origins?.map((index) => (inputs ? inputs[index] : index)) ?? inputs,
      };
      return { ...step, place, read: () => ({ message, http_status }) };
    }),
  );
  const steps = new Map<string, Omit<TracedStep, 'count'> & { count: number }>();
  for (const found of [...own, ...called].sort((one, other) => one.place.at - other.place.at)) {
    const { kind, node, workflow } = found;
    const origins = isTraced ? [...errors.originsOf(found.place)] : undefined;
    const create = () => ({ kind, node, workflow, ...found.read(), count: 0, origins });
    getOrInsert(steps, JSON.stringify([kind, node, workflow, origins]), create).count +=
      found.count;
  }
  return [...steps.values()];
}
