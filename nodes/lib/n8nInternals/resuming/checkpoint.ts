import type { IExecuteData, INode, IRunData, IRunExecutionData, ITaskData } from 'n8n-workflow';

import { undeclared } from '../access/context';
import { lastOutputs } from '../runData/lastOutput';

/*
 * Rewinds the saved record of an execution to the moment before its failed node started.
 *
 * When a node fails, n8n puts the node's entry back on top of the stack of pending nodes, for its own manual retry
 * (observed in n8n 2.0 to 2.41). An AI Agent and each of its tool calls are separate entries, so an agent continues at
 * its failed step. An execution that a hook has ended has lost an entry instead, and must not be continued.
 */

export interface Checkpoint {
  /** The record without the failed run. `node` is on top of its stack. */
  readonly record: IRunExecutionData;
  readonly node: INode;
  /** When the failed run started, as Unix time in ms. */
  readonly startedAt: number;
  /** Whether `markInterrupted` was called in that run, or the node's suspended sub-workflow failed. */
  readonly isInterrupted: boolean;
}

const INTERRUPTED = 'agentSwarmInterrupted';

/** Notes in the record that the running node is the one during which the execution was told to fail. */
export function markInterrupted(context: object): void {
  const { executeData: entry } = undeclared(context);
  if (entry) entry.metadata = Object.assign({ [INTERRUPTED]: true }, entry.metadata);
}

/** Changes `record` in place. Returns undefined if the record does not end at a failed node. */
export function rewind(record: IRunExecutionData, nodes: readonly INode[]): Checkpoint | undefined {
  const { error, runData, lastNodeExecuted } = record.resultData;
  if (!error) {
    const { node, runs = [] } = lastOutputs(record)?.[0]?.failure ?? {};
    const failed = nodes.find(({ name }) => name === node?.name);
    const isOnlyLastRun = failed && runs[0] === (runData[failed.name]?.length ?? 0) - 1;
    return isOnlyLastRun ? repeatLastRun(record, failed, 0) : undefined;
  }
  const [entry] = record.executionData?.nodeExecutionStack ?? [];
  if (!entry || entry.node.name !== lastNodeExecuted) return undefined;
  // n8n 2.0 appends the failed run of a tool, instead of storing it at the entry's index.
  const run = [entry.runIndex ?? -1, -1]
    .map((at) => runData[entry.node.name]?.at(at))
    .find((one) => one?.error?.message === error.message);
  // A failed run has an output if On Error let the execution continue.
  return run?.error && !run.data?.main ? undo(record, entry, run) : undefined;
}

/** Rewinds further, to the node that gave the failed node its input, if `isNeeded` accepts that node. */
export function rewindToSource(
  checkpoint: Checkpoint,
  nodes: readonly INode[],
  isNeeded: (source: INode) => boolean,
): Checkpoint {
  const { record, isInterrupted } = checkpoint;
  const [entry] = record.executionData?.nodeExecutionStack ?? [];
  const source = nodes.find(({ name }) => name === entry?.source?.main?.[0]?.previousNode);
  if (!source || entry?.metadata?.subNodeExecutionData || !isNeeded(source)) return checkpoint;
  return { ...(repeatLastRun(record, source, 1) ?? checkpoint), isInterrupted };
}

/**
 * Rebuilds the stack entry of a node's last run from the output of the node before it.
 *
 * @param replaces how many entries that run has put on the stack
 */
function repeatLastRun(
  record: IRunExecutionData,
  node: INode,
  replaces: number,
): Checkpoint | undefined {
  const { runData } = record.resultData;
  const run = runData[node.name]?.at(-1);
  const [source, ...others] = run?.source ?? [];
  if (!run || !source || others.length > 0) return undefined;
  const before = runData[source.previousNode] ?? [];
  const items = before[source.previousNodeRun ?? 0]?.data?.main?.[source.previousNodeOutput ?? 0];
  const { nodeWasResumed, subNodeExecutionData } = run.metadata ?? {};
  // For the later steps of an agent, n8n does not record which run and output of that node the items came from.
  const outputs = before.flatMap(({ data }) => data?.main ?? []).filter((one) => one?.length);
  if (!items?.length || (subNodeExecutionData && outputs.length > 1)) return undefined;
  const entry = {
    node,
    data: { main: [items] },
    source: { main: [source] },
    metadata: { nodeWasResumed, subNodeExecutionData },
  };
  record.executionData?.nodeExecutionStack.splice(0, replaces, entry);
  return undo(record, entry, run);
}

/** Removes a run, and the runs of the sub-nodes that it used. */
function undo(record: IRunExecutionData, entry: IExecuteData, run: ITaskData): Checkpoint {
  const { runData } = record.resultData;
  const { node } = entry;
  const { startTime, executionIndex, source, inputOverride, metadata = {} } = run;
  const own = runData[node.name] ?? [];
  // An agent reserves a run for each tool call, and looks for the result at that index.
  const reserved =
    node.rewireOutputLogTo && own.indexOf(run) === entry.runIndex
      ? [{ startTime: 0, executionTime: 0, executionIndex: 0, source, inputOverride }]
      : [];
  own.splice(own.indexOf(run), 1, ...reserved);
  const isEarlier = (one: ITaskData | undefined) =>
    one && (one.startTime < startTime || one.executionIndex < executionIndex);
  for (const [name, runs] of Object.entries(runData)) {
    runs.length = runs.findLastIndex(isEarlier) + 1;
    if (runs.length === 0) Reflect.deleteProperty(runData, name);
  }
  const wasSuspended = metadata.resumeError !== undefined;
  const isInterrupted = wasSuspended || INTERRUPTED in metadata;
  for (const name of [INTERRUPTED, 'resumeError', 'subExecution'])
    Reflect.deleteProperty(entry.metadata ?? {}, name);
  // n8n records a suspended node as having started when it was resumed.
  return { record, node, isInterrupted, startedAt: wasSuspended ? lastEndIn(runData) : startTime };
}

const lastEndIn = (runData: IRunData): number =>
  Object.values(runData)
    .flat()
    .reduce((last, run) => Math.max(last, run ? run.startTime + run.executionTime : 0), 0);
