import { AsyncLocalStorage } from 'node:async_hooks';

import type { IExecuteFunctions, IRunExecutionData, ITaskData } from 'n8n-workflow';

import { type Fields, fieldsIn } from '../../../../src/internal';
import { withExecute } from '../access/withExecute';
import { wrapMethod } from '../access/wrapMethod';
import { isTool, observeRuns } from '../runningExecution/execution';
import { replaceNodeTypes } from '../runningExecution/nodeTypes';
import { graphOf, hasEnded, recordOf, runsIn } from './nodeRuns';

/*
 * Adds to the runs of agents and tools what n8n does not record. The notes are saved and restored with their runs.
 *
 * AI Agent 3 returns its tool calls to n8n, which reserves a run for each, and keeps the agent on its stack until they
 * have ended. Older agents and the vendor nodes call their tools themselves.
 */

export interface AgentNote {
  /** For a tool call: the index of the agent's input item that it serves. */
  readonly item?: number | undefined;
  /** For a tool call of AI Agent 3: equal for the calls that one LLM response has requested. */
  readonly turn?: string | undefined;
  /** For a tool call of an older agent with several items: the fields that its run should have got when it ended. */
  output?: Pick<ITaskData, 'executionStatus' | 'executionTime' | 'error' | 'data'>;
  /** For an agent: the source of its input. After a tool call, n8n records output 0 and the agent's own run index. */
  readonly source?: ITaskData['source'] | undefined;
}

interface Noted {
  agentSwarmNote?: AgentNote;
}

export const noteOf = (run: object | undefined): AgentNote =>
  (run as Noted | undefined)?.agentSwarmNote ?? {};

function note(run: object | undefined, agentSwarmNote: AgentNote): void {
  if (run) (run as Noted).agentSwarmNote ??= agentSwarmNote;
}

/** The input item of a node that calls its tools itself. A sub-workflow inherits the store, but has another record. */
const current = new AsyncLocalStorage<{ readonly record: unknown; readonly item: number }>();

/** Starts noting the tool calls of this execution. */
export function noteAgents(context: object): void {
  const record = recordOf(context);
  const { nodes, connections } = graphOf(context);
  const links = Object.values(connections).flatMap(({ ai_tool = [] }) => ai_tool.flat());
  const agents = nodes.filter(({ name }) => links.some((link) => link?.node === name));
  if (!record || agents.length === 0) return;
  replaceNodeTypes(context, (type, name) =>
    agents.some((agent) => agent.type === name) ? withExecute(type, followItems) : type,
  );
  const sources = new Map<string, ITaskData['source']>();
  observeRuns(context, 'nodeExecuteBefore', (node, run) => {
    noteRequestedCalls(record);
    if (run.inputOverride?.ai_tool) note(run, { item: itemInProgress(record) });
    else sources.set(node, run.source);
  });
  observeRuns(context, 'nodeExecuteAfter', (node, run) => {
    if (run.inputOverride?.ai_tool) noteOutput(record, node, run);
    else if (run.metadata?.nodeWasResumed) note(run, { source: sources.get(node) });
  });
}

/** Tells from the parameters that a node reads which item it has reached. It may work on several items at once. */
function followItems(context: IExecuteFunctions, run: () => Promise<unknown>): Promise<unknown> {
  if (isTool(context) || context.getInputData().length < 2) return run();
  const record = recordOf(context);
  wrapMethod(context, 'getNodeParameter', ([, item], original) => {
    // Nodes also read parameters of item 0 while they work on a later item.
    if (typeof item === 'number' && item > (current.getStore()?.item ?? 0))
      current.enterWith({ record, item });
    return original();
  });
  return current.run({ record, item: 0 }, run);
}

/** Returns the agents that wait for tool calls, innermost first, with the runs that are reserved for those calls. */
const waitingAgents = (record: IRunExecutionData) =>
  (record.executionData?.nodeExecutionStack ?? []).flatMap(({ node, runIndex, metadata }) => {
    const calls = metadata?.subNodeExecutionData?.actions.map((call) => ({
      ...call,
      run: runsIn(record, call.nodeName)[call.runIndex],
    }));
    return calls ? { calls, run: runsIn(record, node.name)[runIndex ?? -1] } : [];
  });

function noteRequestedCalls(record: IRunExecutionData): void {
  for (const agent of waitingAgents(record)) {
    const turn = `${agent.calls[0]?.nodeName} ${agent.calls[0]?.runIndex}`;
    for (const { run, action } of agent.calls) {
      // An agent that is a tool serves the item of its own caller.
      const item =
        noteOf(agent.run).item ?? (fieldsIn(action.metadata).itemIndex as number | undefined);
      note(run, { item, turn });
    }
  }
}

/** Within a tool call, returns the index of the agent's input item that it serves, if known. */
export function itemInProgress(record: IRunExecutionData): number | undefined {
  const store = current.getStore();
  if (store?.record === record) return store.item;
  return noteOf(waitingAgents(record)[0]?.calls.find(({ run }) => !hasEnded(run))?.run).item;
}

/** Whether an older agent has called MCP Client Tool, which then puts the error of any call on its own first run. */
export function isMcpCall(run: ITaskData): boolean {
  const input = inputOf(run);
  return 'query' in input && fieldsIn(input.tool).name !== undefined;
}

export const inputOf = (call: ITaskData): Fields =>
  call.inputOverride?.ai_tool?.[0]?.[0]?.json ?? {};

/** While AI Agent 2 works on several items at once, n8n can write the output of one call to the run of another. */
function noteOutput(record: IRunExecutionData, node: string, written: ITaskData): void {
  const store = current.getStore();
  const { executionStatus, error, data } = written;
  const hasFailed = executionStatus === 'error';
  if (store?.record !== record || (hasFailed && isMcpCall(written))) return;
  const own = [written, ...runsIn(record, node)].find(
    (run) => noteOf(run).item === store.item && !noteOf(run).output,
  );
  if (!own) return;
  const executionTime = Date.now() - own.startTime;
  noteOf(own).output = {
    executionStatus,
    executionTime,
    error: hasFailed ? error : undefined,
    data,
  };
}
