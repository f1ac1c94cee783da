import type {
  IExecuteData,
  INode,
  INodeExecutionData,
  IRunExecutionData,
  ITaskData,
} from 'n8n-workflow';

import { hasEnded, runsIn } from '../runData/nodeRuns';

/*
 * Reads from n8n's record of an execution what its nodes have returned, for runs that no journal has.
 *
 * When a node fails, n8n puts the node's entry back on top of the stack of pending nodes (observed in n8n 2.0 to 2.41).
 * The entry of an AI Agent that waits for its tools is below theirs, and has the agent's whole state.
 */

export interface SavedRun {
  readonly node: INode;
  /** The run's index among those of its node. */
  readonly index: number;
  readonly run: ITaskData;
  /** What the node's `execute` method returned: its items, or the tool calls that an agent asked for. */
  readonly output: unknown;
}

/** Returns the runs that a later attempt would meet, in their order. The tool calls of a finished agent are left out. */
export function savedRunsIn(record: IRunExecutionData, nodes: readonly INode[]): SavedRun[] {
  const { error, lastNodeExecuted } = record.resultData;
  const finished = nodes
    .flatMap((node) =>
      runsIn(record, node.name).flatMap((_run, at) => mainRun(record, node, at) ?? []),
    )
    .filter(({ run, output }) => run.source.length > 0 && (output ?? run.error))
    .sort(
      ({ run: one }, { run: other }) =>
        one.startTime - other.startTime || one.executionIndex - other.executionIndex,
    );
  // n8n has recorded the run that has failed the execution, or suspended it, without its real output.
  const isOpen = ({ node, run }: SavedRun) =>
    run.executionStatus === 'waiting' ||
    (error !== undefined && node.name === lastNodeExecuted && run.error && !run.data?.main);
  const waiting = (record.executionData?.nodeExecutionStack ?? []).toReversed();
  const turns = waiting.flatMap((entry) => turnOf(record, entry, nodes));
  const open = finished.filter(isOpen).map((saved) => ({ ...saved, output: undefined }));
  return [...finished.filter((saved) => !isOpen(saved)), ...turns, ...open];
}

function mainRun(record: IRunExecutionData, node: INode, index: number): SavedRun | undefined {
  const run = runsIn(record, node.name)[index];
  if (!hasEnded(run) || run.inputOverride || node.disabled) return undefined;
  // If a node throws and the workflow continues, n8n records the node's input as its output.
  return { node, index, run, output: run.error ? undefined : returnedBy(node, run.data?.main) };
}

/** Returns the request of an agent that waits for its tools, and the calls that have ended. */
function turnOf(
  record: IRunExecutionData,
  entry: IExecuteData,
  nodes: readonly INode[],
): SavedRun[] {
  const { actions = [], metadata } = entry.metadata?.subNodeExecutionData ?? {};
  const agent = nodes.find(({ name }) => name === entry.node.name);
  if (!agent || actions.length === 0) return [];
  const calls = actions.flatMap(({ nodeName, runIndex }) => {
    const node = nodes.find(({ name }) => name === nodeName);
    return (node && toolRun(record, node, runIndex)) ?? [];
  });
  const ownRun = runsIn(record, agent.name).findLast(hasEnded);
  const startTime = calls[0]?.run.startTime ?? ownRun?.startTime ?? Date.now();
  const run = { startTime, executionTime: 0, executionIndex: 0, source: entry.source?.main ?? [] };
  const output = { actions: actions.map(({ action }) => action), metadata };
  return [{ node: agent, index: 0, run, output }, ...calls];
}

function toolRun(record: IRunExecutionData, node: INode, index: number): SavedRun | undefined {
  const run = runsIn(record, node.name)[index];
  return hasEnded(run)
    ? { node, index, run, output: run.error ? undefined : run.data?.ai_tool }
    : undefined;
}

/** Returns the last run of a node that had suspended this execution. n8n has recorded it without running the node. */
export function resumedRunOf(record: IRunExecutionData, node: INode): SavedRun | undefined {
  const index = runsIn(record, node.name).findLastIndex(hasEnded);
  return mainRun(record, node, index) ?? toolRun(record, node, index);
}

/** Undoes n8n's sorting of items to the error output, which n8n applies to a kept output again. */
function returnedBy(
  { onError }: INode,
  outputs: (INodeExecutionData[] | null)[] | undefined,
): (INodeExecutionData[] | null)[] | undefined {
  if (onError !== 'continueErrorOutput' || !outputs || outputs.length < 2) return outputs;
  const errors = (outputs.at(-1) ?? []).map((item) => {
    const { error, message, details } = item.json;
    return item.error
      ? item
      : { ...item, json: JSON.parse(JSON.stringify({ error, message, details })) as never };
  });
  const [first, ...others] = outputs.slice(0, -1);
  return [[...(first ?? []), ...errors], ...others];
}

/** Returns how many items a run has got from its sources. */
export const inputCountOf = (record: IRunExecutionData, sources: ITaskData['source']): number =>
  sources.reduce((sum, source) => {
    const run = source && runsIn(record, source.previousNode)[source.previousNodeRun ?? 0];
    return sum + (run?.data?.main?.[source?.previousNodeOutput ?? 0]?.length ?? 0);
  }, 0);
