import type {
  IDataObject,
  IExecuteFunctions,
  INode,
  INodeExecutionData,
  IPairedItemData,
  IRunExecutionData,
  ISourceData,
  ITaskData,
} from 'n8n-workflow';

import { nodesOfWorkflow } from '../runningExecution/workflowNodes';
import { noteOf } from './agentNotes';
import { flowIn } from './nodeRuns';
import {
  errorIn,
  isCall,
  isPassedOn,
  type LenientNode,
  lenientNodes,
  type NodeRun,
  type ReturnedErrors,
  returnedErrorsIn,
} from './ownErrors';

/*
 * Reads from an execution record what the last node returned for each trigger item. If an execution ends after a Wait
 * node, only its record is available, so `requestOutput` stores the necessary facts about the workflow in the record.
 */

const PLAN = 'agentSwarmOutput';

interface Plan {
  readonly trigger: string;
  /** Node outputs whose items must not become a task's result, as pairs of node name and output index. */
  readonly ignored: readonly (readonly [node: string, output: number])[];
  /** The nodes that can output their own errors. Unset in versions in which such output does not fail the task. */
  readonly lenient?: readonly LenientNode[] | undefined;
}

/** Matches node types that emit their discarded items on a hidden second output. */
const FILTER = /^n8n-nodes-base\.(filter|removeDuplicates)$/;

/**
 * Returns whether this is an Execute Sub-workflow node that does not wait for completion. Such a node only passes its
 * input through, and the sub-workflow may report the real result later.
 */
export const isDetachedCall = ({ type, disabled, parameters }: INode): boolean =>
  isCall(type) &&
  !disabled &&
  (parameters.options as IDataObject | undefined)?.waitForSubWorkflow === false;

/**
 * Stores the information that `lastOutputs` needs in the execution's flow context, where it survives a Wait node and a
 * manual retry.
 */
export function requestOutput(context: IExecuteFunctions, findsErrors = false): void {
  const nodes = nodesOfWorkflow(context);
  const ignored = nodes.flatMap((node): Plan['ignored'] => {
    if (FILTER.test(node.type)) return [[node.name, 1]];
    return isDetachedCall(node) ? [[node.name, 0]] : [];
  });
  const lenient = findsErrors ? lenientNodes(nodes) : undefined;
  const plan: Plan = { trigger: context.getNode().name, ignored, lenient };
  context.getContext('flow')[PLAN] = plan;
}

export interface LastOutput {
  /** The trigger item that this output belongs to. */
  readonly start: INodeExecutionData;
  /** The final output items for the trigger item. Undefined if they cannot be attributed to that item alone. */
  readonly items: readonly INodeExecutionData[] | undefined;
  /** Whether the last node has started a sub-workflow without waiting for it. */
  readonly isDetached: boolean;
  /** Set if the final items are nothing but the last node's own errors. */
  readonly failure?: LastFailure | undefined;
}

export interface LastFailure {
  readonly node: LenientNode;
  /** The objects that describe the first error. */
  readonly error: readonly unknown[];
  /** The indexes of the node's runs that have output the errors. */
  readonly runs: readonly number[];
}

/** The indexes of the trigger's items that an item may come from. */
export type Origins = ReadonlySet<number>;

/** Returns the final output for each trigger item, or undefined if `requestOutput` was not called in the execution. */
export function lastOutputs(record: IRunExecutionData): LastOutput[] | undefined {
  const plan = record.executionData?.contextData.flow?.[PLAN] as Plan | undefined;
  if (!plan) return undefined;
  const { runData, lastNodeExecuted } = record.resultData;
  const starts = runData[plan.trigger]?.[0]?.data?.main?.[0] ?? [];
  const runs = mainRunsOf(record);
  const finalItems = finalItemsOf(runs, plan);
  const returned = returnedErrorsIn(flowIn(record));
  const outputOf = (last: readonly NodeRun[], isOwn: (item: INodeExecutionData) => unknown) => {
    const all = last.flatMap((run) =>
      finalItems(run)
        .filter(isOwn)
        .map((item) => ({ run, item })),
    );
    const isDetached = plan.ignored.some(([node, at]) => at === 0 && node === last[0]?.node);
    const failure = failureIn(all, runs, plan, returned);
    return { items: all.map(({ item }) => item), isDetached, failure };
  };
  if (starts.length === 1) {
    const last = runs.filter(({ node }) => node === lastNodeExecuted);
    return starts.map((start) => ({ start, ...outputOf(last, () => true) }));
  }
  const { origins, handled } = traceOrigins(runs, plan.trigger, new Set(starts.keys()));
  return starts.map((start, own) => {
    // The tasks of a batch may take different branches, so each has its own last node.
    const reached = runs.filter((run) => handled.get(run)?.has(own));
    const last = reached.filter(({ node }) => node === reached.at(-1)?.node);
    const { items, ...about } = outputOf(last, (item) => origins.get(item)?.has(own));
    const isPaired = items.every((one) => origins.get(one)?.size === 1);
    return { start, items: isPaired ? items : undefined, ...about };
  });
}

function failureIn(
  final: readonly { readonly run: NodeRun; readonly item: INodeExecutionData }[],
  runs: readonly NodeRun[],
  { lenient = [] }: Plan,
  returned: ReturnedErrors,
): LastFailure | undefined {
  const [first] = final;
  const node = lenient.find(({ name }) => name === first?.run.node);
  const error = first && node && errorIn(first.item, first.run, node, returned);
  if (!error || !final.every(({ item, run }) => errorIn(item, run, node, returned)))
    return undefined;
  if (isPassedOn(first.item, error, node, runs, lenient)) return undefined;
  return { node, error, runs: [...new Set(final.map(({ run }) => run.index))] };
}

/**
 * Returns the indexes of the trigger items that the given nodes have processed, including in failed runs.
 *
 * @returns undefined if the record has no run of these nodes
 */
export function startItemsHandledBy(
  record: IRunExecutionData,
  trigger: string,
  nodes: readonly string[],
): Origins | undefined {
  const starts = record.resultData.runData[trigger]?.[0]?.data?.main?.[0] ?? [];
  const { handled } = traceOrigins(mainRunsOf(record, nodes), trigger, new Set(starts.keys()));
  const found = [...handled].flatMap(([{ node }, origins]) =>
    nodes.includes(node) ? origins : [],
  );
  return found.length > 0 ? union(found) : undefined;
}

/**
 * Returns the node runs that have a main output, in start order. This excludes sub-nodes, tools and failed runs.
 *
 * @param also the names of nodes whose failed runs should be included
 */
export const mainRunsOf = (
  { resultData }: IRunExecutionData,
  also: readonly string[] = [],
): NodeRun[] =>
  Object.entries(resultData.runData)
    .flatMap(([node, tasks]) => tasks.map((task, index) => ({ node, index, task })))
    .filter(({ node, task }) => task?.data?.main ?? (task && also.includes(node)))
    .sort(byStart);

/** Orders runs by start time. `executionIndex` only breaks ties, because it restarts after a Wait node. */
const byStart = ({ task: one }: NodeRun, { task: other }: NodeRun): number =>
  one.startTime - other.startTime || one.executionIndex - other.executionIndex;

const sourceOf = ({ task }: NodeRun): ITaskData['source'] => noteOf(task).source ?? task.source;

const outputId = (node: string, run = 0, output = 0): string => `${run} ${output} ${node}`;

const sourceId = ({ previousNode, previousNodeRun, previousNodeOutput }: ISourceData): string =>
  outputId(previousNode, previousNodeRun, previousNodeOutput);

/**
 * Returns a function that lists a node run's final items: output items that were not passed on to another node. For
 * example, the items that a Loop Over Items node sends into its loop are not final.
 */
function finalItemsOf(
  runs: readonly NodeRun[],
  { ignored }: Plan,
): (run: NodeRun) => INodeExecutionData[] {
  const sources = runs.flatMap((run) => sourceOf(run).flatMap((one) => one ?? []));
  const consumed = new Set(sources.map(sourceId));
  return ({ node, index, task }) =>
    (task.data?.main ?? []).flatMap((items, output) => {
      const isIgnored = ignored.some(([name, at]) => name === node && at === output);
      return isIgnored || consumed.has(outputId(node, index, output)) ? [] : (items ?? []);
    });
}

/**
 * Traces paired items downstream from the trigger.
 *
 * @returns `origins`: the trigger items that each output item derives from; `handled`: the trigger items that each run
 *   processed; `inputsOf`: the origins of each item of a run's first input
 */
export function traceOrigins(runs: readonly NodeRun[], trigger: string, everyone: Origins) {
  const origins = new Map<INodeExecutionData, Origins>();
  const handled = new Map<NodeRun, Origins>();
  const byOutput = new Map<string, readonly Origins[]>();
  const itemsFrom = (source: ISourceData | null | undefined) =>
    source ? (byOutput.get(sourceId(source)) ?? [everyone]) : [];
  for (const run of runs) {
    const source = sourceOf(run);
    const outputs = run.task.data?.main ?? [];
    const anyInput = union(source.flatMap(itemsFrom));
    const unknown = anyInput.size > 0 ? anyInput : everyone;
    // A node's only output item may be a summary of all its input items. If the node does not set `pairedItem`, n8n
    // links the output to the first input item alone, so that link is unreliable.
    const isSummary = outputs.length === 1 && outputs[0]?.length === 1;
    const originsOf = (item: INodeExecutionData, at: number): Origins => {
      if (run.node === trigger) return new Set([at]);
      const pairs = pairsOf(item);
      if (pairs.length === 0) return unknown;
      const traced = pairs.map(({ item: from, input = 0, sourceOverwrite }) => {
        // Loop Over Items sets `sourceOverwrite`, because it outputs items that it received in earlier runs.
        if (sourceOverwrite) return itemsFrom(sourceOverwrite)[from] ?? everyone;
        const isGuess = isSummary && from === 0 && input === 0;
        return isGuess ? unknown : (itemsFrom(source[input])[from] ?? unknown);
      });
      return union(traced);
    };
    const found = outputs.map((items) => (items ?? []).map(originsOf));
    found.forEach((each, output) => {
      byOutput.set(outputId(run.node, run.index, output), each);
      outputs[output]?.forEach((item, at) => origins.set(item, each[at] ?? unknown));
    });
    handled.set(run, union([anyInput, ...found.flat()]));
  }
  return { origins, handled, inputsOf: (run: NodeRun) => itemsFrom(sourceOf(run)[0]) };
}

/** Returns the union of `sets`. Many items share the same Set object, so each distinct object is read only once. */
export function union(sets: readonly Origins[]): Origins {
  const [first, ...others] = new Set(sets);
  return first && others.length === 0
    ? first
    : new Set([first ?? [], ...others].flatMap((one) => [...one]));
}

const pairsOf = ({ pairedItem = [] }: INodeExecutionData): IPairedItemData[] =>
  [pairedItem].flat().map((pair) => (typeof pair === 'number' ? { item: pair } : pair));
