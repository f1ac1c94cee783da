import type { IExecuteFunctions, INode, INodeExecutionData, ITaskMetadata } from 'n8n-workflow';

import type { Step } from '../../../src/internal';
import { addNote, type ErrorNote, findNote, notesIn } from '../executions/errors/notes';
import { type Calls, callsDuring, restoreCalls } from '../executions/failedSteps';
import { markMetered } from '../executions/meteredRuns';
import { addRefusal, type Refusal, refusalsIn } from '../executions/refusedResults';
import { addUnhandled, type Unhandled, unhandledOf } from '../executions/unhandledFailures';
import { kindOf, mentions } from '../executions/workflowGraph';
import { type BookedRequest, bookedRequests, requestsIn } from '../metering/reports/bookedRequests';
import {
  type ExecutionRecord,
  flowContextOf,
} from '../n8nInternals/otherExecutions/executionRecord';
import {
  addCustomData,
  addToolRuns,
  customDataIn,
  type ToolRuns,
  toolRunsDuring,
} from '../n8nInternals/resuming/keptRuns';
import { flowIn, recordOf } from '../n8nInternals/runData/nodeRuns';
import {
  isCall,
  messageIn,
  returnedErrorsIn,
  returnedKeyOf,
  storeReturnedErrors,
} from '../n8nInternals/runData/ownErrors';

/*
 * A node leaves more behind than its output: costs that a report may replace, errors that look like data, and failures
 * that end the attempt later. A kept step must leave the same, or its task would be charged twice or wrongly be done.
 * Whoever adds such state to the flow context must add it here.
 */

export interface Carried {
  requests?: readonly BookedRequest[];
  /** The earlier requests whose cost the step has reported, by `requestName`. */
  reported?: readonly string[];
  notes?: readonly ErrorNote[];
  /** The errors that output items stand for, by the item's position. */
  hiddenErrors?: readonly (readonly [number, readonly unknown[]])[];
  calls?: Calls;
  links?: ITaskMetadata;
  toolRuns?: ToolRuns;
  refusals?: readonly Refusal[];
  unhandled?: Unhandled;
  customData?: Record<string, string>;
  /** What a failed run has done, and must not do again: see `runNotes.ts`. */
  runNotes?: Record<string, object> | undefined;
}

/** A run that has ended. */
export interface EndedRun {
  readonly step: Step;
  readonly node: INode;
  /** The index among the runs of its node. */
  readonly index: number;
  readonly items: readonly INodeExecutionData[];
  readonly metadata?: ITaskMetadata | undefined;
  /** Whether a tool that the node has called itself may have failed. */
  readonly hasFailedTool?: boolean;
  readonly runNotes?: Carried['runNotes'];
}

const maySetCustomData = (node: INode): boolean =>
  kindOf(node) === 'executionData' || mentions(/customData/)(node);

const requestName = ({ at, node }: BookedRequest): string => `${at} ${node}`;

const keyOf = ({ type }: Step, item: INodeExecutionData) =>
  isCall(type) ? returnedKeyOf(item) : item;

/** Returns a test of whether an output item stands for an error although it looks like data. */
export function hiddenErrorsOf(record: ExecutionRecord, step: Step) {
  const errors = returnedErrorsIn(flowIn(record));
  return (item: INodeExecutionData) =>
    errors.size > 0 ? errors.get(keyOf(step, item)) : undefined;
}

/** Collects a run's `Carried` state from the data of its execution, which is running or was saved by n8n. */
export function readCarried(record: ExecutionRecord, run: EndedRun): Carried | undefined {
  const { step, node, items, metadata, runNotes } = run;
  const customData = customDataIn(record);
  const [flow, until] = [flowIn(record), step.at + (step.ms ?? 0)];
  const isDuring = (time = 0) => time >= step.at && time <= until;
  const hiddenErrorOf = hiddenErrorsOf(record, step);
  const texts = new Set([step.failure?.message, ...items.map((item) => item && messageIn(item))]);
  const carried: Record<string, unknown> = {
    notes: [...texts].flatMap((text) => findNote(notesIn(flow) ?? [], text) ?? []),
    hiddenErrors: items.flatMap((item, at) =>
      hiddenErrorOf(item) ? [[at, hiddenErrorOf(item)]] : [],
    ),
    customData: customData && maySetCustomData(node) ? customData : undefined,
    runNotes,
  };
  if (step.effect !== 'local') {
    const { subExecution, subExecutionsCount } = metadata ?? {};
    const links = [subExecution, ...items.map((item) => item?.metadata?.subExecution)];
    const calls = callsDuring(
      record,
      isDuring,
      links.flatMap((link) => link?.executionId ?? []),
    );
    Object.assign(carried, requestsDuring(requestsIn(flow), step, until), {
      calls: calls.seen.length + Object.keys(calls.failed).length > 0 ? calls : undefined,
      links: (subExecution ?? subExecutionsCount) && { subExecution, subExecutionsCount },
      toolRuns: run.hasFailedTool ? toolRunsDuring(record, isDuring) : undefined,
      refusals: refusalsIn(flow).filter(({ at }) => isDuring(at)),
      unhandled: unhandledOf(flow, step.node, run.index),
    });
  }
  const present = Object.entries(carried).filter(([, value]) =>
    Array.isArray(value) ? value.length > 0 : value,
  );
  return present.length > 0 ? Object.fromEntries(present) : undefined;
}

function requestsDuring(
  all: readonly BookedRequest[],
  { at, effect }: Step,
  until: number,
): Carried {
  // A request in the millisecond in which a node starts is an earlier node's.
  const first = all.findLastIndex((request) => request.at <= at) + 1;
  const isLater = ({ reportedAt = 0 }: BookedRequest) => reportedAt > until;
  const isReportedHere = (request: BookedRequest) =>
    (request.reportedAt ?? 0) >= at && !isLater(request);
  const mayReport = effect === 'report' || effect === 'call' || effect === 'llm';
  return {
    requests: all
      .slice(first)
      .filter((request) => request.at <= until)
      .map((request) => ({ ...request, ...(isLater(request) && NOT_REPORTED) })),
    reported: mayReport ? all.slice(0, first).filter(isReportedHere).map(requestName) : [],
  };
}

const NOT_REPORTED = { isReported: undefined, reportedAt: undefined };

/** Adds a kept step's `Carried` state to the running execution. @param items its output items */
export function restoreCarried(
  context: IExecuteFunctions,
  step: Step,
  items: readonly INodeExecutionData[],
  carried: Carried = {},
): void {
  const [record, flow] = [recordOf(context), flowContextOf(context)];
  if (!record || !flow) return;
  // The attempt that ran the node has metered it, or listed it as unmetered.
  if (step.effect !== 'local' && !step.isTurn) markMetered(context, step.node);
  for (const request of carried.requests ?? []) bookedRequests(context).push(request);
  const reported = new Set(carried.reported);
  for (const request of reported.size > 0 ? bookedRequests(context) : [])
    if (reported.has(requestName(request)))
      Object.assign(request, { isReported: true, reportedAt: step.at });
  for (const note of carried.notes ?? []) addNote(notesIn(flow) ?? [], note);
  if (carried.hiddenErrors) {
    const errors = returnedErrorsIn(flow);
    for (const [at, error] of carried.hiddenErrors)
      if (items[at]) errors.set(keyOf(step, items[at]), error);
    storeReturnedErrors(flow, errors);
  }
  if (carried.calls) restoreCalls(record, carried.calls);
  if (carried.links && step.kind === 'node') context.setMetadata(carried.links);
  if (carried.toolRuns) addToolRuns(record, carried.toolRuns);
  for (const refusal of carried.refusals ?? []) addRefusal(context, refusal);
  if (carried.unhandled) addUnhandled(context, carried.unhandled);
  if (carried.customData) addCustomData(record, carried.customData);
}
