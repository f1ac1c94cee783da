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

import { nodesOfWorkflow } from './workflowNodes';

/*
 * Finds in n8n's record of an execution what its last node returned for each item of its trigger. The record is all that
 * is left of an execution that ended after a Wait node, so it also holds what must be known about the workflow.
 */

const PLAN = 'agentSwarmOutput';

interface Plan {
  readonly trigger: string;
  /** Outputs whose items are no result, as the name of the node and the index. */
  readonly ignored: readonly (readonly [node: string, output: number])[];
}

/** These nodes return what they discard on a second, hidden output. */
const FILTER = /^n8n-nodes-base\.(filter|removeDuplicates)$/;

/** Execute Sub-workflow without waiting. It returns its input, and the sub-workflow may report a result later. */
export const isDetachedCall = ({ type, disabled, parameters }: INode): boolean =>
  type.endsWith('.executeWorkflow') &&
  !disabled &&
  (parameters.options as IDataObject | undefined)?.waitForSubWorkflow === false;

/** Marks the execution of a trigger as one whose output is wanted. The mark survives a Wait node and a manual retry. */
export function requestOutput(context: IExecuteFunctions): void {
  const ignored = nodesOfWorkflow(context).flatMap((node): Plan['ignored'] => {
    if (FILTER.test(node.type)) return [[node.name, 1]];
    return isDetachedCall(node) ? [[node.name, 0]] : [];
  });
  const plan: Plan = { trigger: context.getNode().name, ignored };
  context.getContext('flow')[PLAN] = plan;
}

export interface LastOutput {
  /** The item of the trigger. */
  readonly start: INodeExecutionData;
  /** Undefined when the items may also belong to other items of the trigger. */
  readonly items: readonly INodeExecutionData[] | undefined;
}

/** One run of a node. */
interface NodeRun {
  readonly node: string;
  readonly index: number;
  readonly task: ITaskData;
}

/** The indexes of the trigger's items that an item may come from. */
type Origins = ReadonlySet<number>;

/** Undefined without `requestOutput`. */
export function lastOutputs(record: IRunExecutionData): LastOutput[] | undefined {
  const plan = record.executionData?.contextData.flow?.[PLAN] as Plan | undefined;
  if (!plan) return undefined;
  const { runData, lastNodeExecuted } = record.resultData;
  const starts = runData[plan.trigger]?.[0]?.data?.main?.[0] ?? [];
  const runs = mainRunsOf(record);
  const finalItems = finalItemsOf(runs, plan);
  if (starts.length === 1) {
    const items = runs.filter(({ node }) => node === lastNodeExecuted).flatMap(finalItems);
    return starts.map((start) => ({ start, items }));
  }
  const { origins, handled } = traceOrigins(runs, plan.trigger, new Set(starts.keys()));
  return starts.map((start, own) => {
    // The tasks of a batch may take different branches, so each has its own last node.
    const reached = runs.filter((run) => handled.get(run)?.has(own));
    const last = reached.at(-1)?.node;
    const items = reached
      .filter(({ node }) => node === last)
      .flatMap(finalItems)
      .filter((item) => origins.get(item)?.has(own));
    return { start, items: items.every((one) => origins.get(one)?.size === 1) ? items : undefined };
  });
}

/**
 * The indexes of the trigger's items that some main nodes have worked on, in failed runs too.
 *
 * @returns undefined when the record has no run of these nodes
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

/** Leaves out sub-nodes, tools and failed runs, which have no main output. @param also nodes whose failed runs are included */
const mainRunsOf = ({ resultData }: IRunExecutionData, also: readonly string[] = []): NodeRun[] =>
  Object.entries(resultData.runData)
    .flatMap(([node, tasks]) => tasks.map((task, index) => ({ node, index, task })))
    .filter(({ node, task }) => task?.data?.main ?? (task && also.includes(node)))
    .sort(byStart);

/** `executionIndex` alone does not do: it starts again after a Wait node. */
const byStart = ({ task: one }: NodeRun, { task: other }: NodeRun): number =>
  one.startTime - other.startTime || one.executionIndex - other.executionIndex;

const outputId = (node: string, run = 0, output = 0): string => `${run} ${output} ${node}`;

const sourceId = ({ previousNode, previousNodeRun, previousNodeOutput }: ISourceData): string =>
  outputId(previousNode, previousNodeRun, previousNodeOutput);

/** The items of a run that went to no other node, unlike those on the Loop output of Loop Over Items. */
function finalItemsOf(
  runs: readonly NodeRun[],
  { ignored }: Plan,
): (run: NodeRun) => INodeExecutionData[] {
  const sources = runs.flatMap(({ task }) => task.source.flatMap((one) => one ?? []));
  const consumed = new Set(sources.map(sourceId));
  return ({ node, index, task }) =>
    (task.data?.main ?? []).flatMap((items, output) => {
      const isIgnored = ignored.some(([name, at]) => name === node && at === output);
      return isIgnored || consumed.has(outputId(node, index, output)) ? [] : (items ?? []);
    });
}

/** Follows paired items from the trigger on. @returns the origins of each output item, and all that each run handled */
function traceOrigins(runs: readonly NodeRun[], trigger: string, everyone: Origins) {
  const origins = new Map<INodeExecutionData, Origins>();
  const handled = new Map<NodeRun, Origins>();
  const byOutput = new Map<string, readonly Origins[]>();
  const itemsFrom = (source: ISourceData | null | undefined) =>
    source ? (byOutput.get(sourceId(source)) ?? [everyone]) : [];
  for (const run of runs) {
    const { source, data } = run.task;
    const outputs = data?.main ?? [];
    const anyInput = union(source.flatMap(itemsFrom));
    const unknown = anyInput.size > 0 ? anyInput : everyone;
    // n8n pairs the only item of a node that sets no pairing with its first input item, even if it summarizes all of them.
    const isSummary = outputs.length === 1 && outputs[0]?.length === 1;
    const originsOf = (item: INodeExecutionData, at: number): Origins => {
      if (run.node === trigger) return new Set([at]);
      const pairs = pairsOf(item);
      if (pairs.length === 0) return unknown;
      const traced = pairs.map(({ item: from, input = 0, sourceOverwrite }) => {
        // Loop Over Items returns items of earlier inputs.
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
  return { origins, handled };
}

/** Many items share one set, which is read once. */
function union(sets: readonly Origins[]): Origins {
  const [first, ...others] = new Set(sets);
  return first && others.length === 0
    ? first
    : new Set([first ?? [], ...others].flatMap((one) => [...one]));
}

const pairsOf = ({ pairedItem = [] }: INodeExecutionData): IPairedItemData[] =>
  [pairedItem].flat().map((pair) => (typeof pair === 'number' ? { item: pair } : pair));
