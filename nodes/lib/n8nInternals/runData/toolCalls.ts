import type { IRunExecutionData, ITaskData } from 'n8n-workflow';

import { type Fields, fieldsIn, getOrInsert, stringIn } from '../../../../src/internal';
import { wordingsOf } from '../access/n8nTexts';
import { inputOf, isMcpCall, noteOf } from './agentNotes';
import { endTimeOf, hasEnded } from './nodeRuns';
import { isErrorItem, itemsOf, type LenientNode, type NodeRun } from './ownErrors';

/* Finds the tool calls that failed, and that the agent did not make again. n8n gives their errors only to the model. */

export interface ToolCall extends NodeRun {
  /** The objects that describe the error. Undefined unless the call has failed. */
  readonly error: readonly unknown[] | undefined;
}

/**
 * Returns the failed calls that no later call of the same tool has replaced. Each run of an agent and each of its items
 * counts separately, and so do calls that the model has requested together.
 *
 * @param agentRunAt returns the run of the main node that was at work at a time
 */
export function lastFailedCalls(
  { resultData }: IRunExecutionData,
  lenient: readonly LenientNode[],
  agentRunAt: (time: number) => NodeRun | undefined,
): ToolCall[] {
  return Object.entries(resultData.runData).flatMap(([node, tasks]) => {
    const isLenient = lenient.some(({ name }) => name === node);
    const calls = tasks.flatMap((run, index): ToolCall | [] => {
      if (!run?.inputOverride?.ai_tool) return [];
      const task = { ...run, ...noteOf(run).output };
      return {
        node,
        index,
        task,
        error: hasEnded(task) ? errorOf(task, tasks, isLenient) : undefined,
      };
    });
    if (!calls.some(({ error }) => error)) return [];
    const byAgent = new Map<NodeRun | undefined, ToolCall[]>();
    for (const call of calls) {
      // A call in progress replaces a failed one too. It may be a corrected Complete, which is asking for this list.
      const agent = hasEnded(call.task) ? agentRunAt(endTimeOf(call.task)) : undefined;
      getOrInsert(byAgent, agent, () => []).push(call);
    }
    return [...byAgent].flatMap(([agent, own]) => {
      const hasOneItem = !agent || itemsOf(agent).length < 2;
      const isLast = ({ task }: ToolCall, at: number) =>
        !own.some((later, after) => after > at && replaces(later.task, task, hasOneItem));
      return own.filter((call, at) => call.error && isLast(call, at));
    });
  });
}

/** An MCP client has several tools. */
const toolOf = (task: ITaskData): string => JSON.stringify(inputOf(task).tool);

function replaces(later: ITaskData, failed: ITaskData, hasOneItem: boolean): boolean {
  const { item, turn } = noteOf(failed);
  if (noteOf(later).item !== item || toolOf(later) !== toolOf(failed)) return false;
  // Retry On Fail repeats a call within its turn.
  if (JSON.stringify(inputOf(later)) === JSON.stringify(inputOf(failed))) return true;
  if (item === undefined && !hasOneItem) return false;
  if (turn !== undefined) return noteOf(later).turn !== turn;
  return later.startTime > endTimeOf(failed);
}

/** @param all the runs of the same node */
function errorOf(
  task: ITaskData,
  all: readonly (ITaskData | undefined)[],
  isLenient: boolean,
): readonly unknown[] | undefined {
  const outputs = (task.data?.ai_tool?.[0] ?? []).map(({ json }) => json);
  const response = stringIn(outputs[0]?.response);
  // A failed MCP call returns its message as text, and a successful call returns a list or an object.
  if (isMcpCall(task))
    return response !== undefined && all.some((run) => run?.error) ? [response] : undefined;
  if (task.error) return [task.error];
  const reported = reportedError(response ?? stringIn(outputs[0]?.error));
  if (reported) return [reported];
  // An older agent gets the items of a node as one response.
  const items = outputs.flatMap((json): unknown =>
    Array.isArray(json.response) ? json.response : json,
  );
  for (const json of items.map(fieldsIn)) {
    if (isLenient && isErrorItem(json)) return [json.error, json.details];
    if (wordingsOf('agentStopped').includes(json.output as string)) return [json.output];
  }
  return undefined;
}

/** Reads a response such as `HTTP 503 There was an error: "Service unavailable"`. */
export function reportedError(response = ''): Fields | undefined {
  const [prefix = '', httpCode] = /^HTTP (\w+) /.exec(response) ?? [];
  const start = wordingsOf('toolError').find((text) => response.startsWith(text, prefix.length));
  if (start === undefined) return undefined;
  const message = response.slice(prefix.length + start.length).replace(/^"(.*)"$/s, '$1');
  return { message, httpCode };
}
