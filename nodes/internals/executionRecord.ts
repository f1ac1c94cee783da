import type {
  IExecuteFunctions,
  INodeExecutionData,
  IRunExecutionData,
  ITaskData,
} from 'n8n-workflow';

import type { WaitingExecution } from '../../src';
import { undeclared } from './context';

/* Reads n8n's record of the running execution, and the records of the executions that called it. */

/** The record of an execution. Code outside this folder only passes it on. */
export type ExecutionRecord = IRunExecutionData;

/** What an execution can be recognized by, also in a record that was read from n8n's database. */
export interface ExecutionIdentity {
  /** A secret that n8n draws before the execution starts. n8n before 2.14 has none. */
  readonly resumeToken: string | undefined;
  /** The output of the node that ran first. */
  firstOutput(): unknown;
}

const isFirst = ({ source }: ITaskData): boolean => source.length === 0;

const runsOf = (record: IRunExecutionData | undefined): ITaskData[] =>
  Object.values(record?.resultData?.runData ?? {}).flat();

export const identityIn = (record: IRunExecutionData | undefined): ExecutionIdentity => ({
  resumeToken: record?.resumeToken,
  firstOutput: () => runsOf(record).find(isFirst)?.data?.main,
});

export const executionIdentity = (context: object): ExecutionIdentity =>
  identityIn(undeclared(context).runExecutionData);

const startOf = (record: IRunExecutionData | undefined): number | undefined =>
  runsOf(record).find(isFirst)?.startTime;

/** This execution and node, as a group stores them while the execution waits. */
export function waitingExecution(
  context: Pick<IExecuteFunctions, 'getExecutionId' | 'getNode'>,
): WaitingExecution {
  const record = undeclared(context).runExecutionData;
  const secret = record?.resumeToken;
  return {
    execution: context.getExecutionId(),
    node: context.getNode().id,
    ...(secret === undefined ? { startedAt: startOf(record) } : { secret }),
  };
}

/**
 * Whether a record from this n8n's database belongs to the waiting execution. The ID does not prove that: installations
 * with the same encryption key share their groups, and each numbers its executions from 1. While an execution runs, its
 * record may lack the proof, so a negative answer is not final.
 */
export function isRecordOf(record: IRunExecutionData, waiting: WaitingExecution): boolean {
  if (record.resumeToken !== waiting.secret) return false;
  return waiting.startedAt === undefined || waiting.startedAt === startOf(record);
}

/**
 * What `getContext('flow')` returns, which sub-nodes do not declare. n8n saves it with the execution, so it survives a Wait
 * node. Undefined outside an execution.
 */
export function flowContextOf(context: object): Record<string, unknown> | undefined {
  const contextData = undeclared(context).runExecutionData?.executionData?.contextData;
  return contextData && (contextData.flow ??= {});
}

export function firstNodeName(context: object): string | undefined {
  const nodes = Object.entries(undeclared(context).runExecutionData?.resultData.runData ?? {});
  return nodes.find(([, [run]]) => run && isFirst(run))?.[0];
}

/** The items that a node has put out so far in this execution, in all passes of a loop. */
export function earlierOutput(context: object, node: string): INodeExecutionData[] {
  const runs = undeclared(context).runExecutionData?.resultData.runData[node] ?? [];
  return runs.flatMap(({ data }) => data?.main?.[0] ?? []);
}

/** The output of an earlier node. */
export interface NodeOutput {
  readonly all: readonly INodeExecutionData[];
  /** The item that an input item of the running node comes from; undefined when the pairing is lost. */
  paired(index: number): INodeExecutionData | undefined;
}

/** What n8n's data proxy has for a node. Both methods may throw. */
interface ProxyNode {
  all(): INodeExecutionData[];
  pairedItem(index: number): INodeExecutionData | undefined;
}

type DataProxy = ReturnType<IExecuteFunctions['getWorkflowDataProxy']>;

/**
 * Reads items from n8n's data proxy, as expressions do, but without the expression engine: 5 us for a paired item
 * instead of 0.4 to 0.8 ms (measured, n8n 2.40 on Node 24).
 *
 * @returns undefined when the node did not run, or is in another workflow
 */
export function outputOf(proxy: DataProxy, name: string): NodeOutput | undefined {
  return attempt(() => {
    // `true` for whole items: otherwise n8n returns only the JSON of an item whose JSON contains binary data.
    const node = (proxy.$ as (name: string, whole: boolean) => ProxyNode)(name, true);
    return { all: node.all(), paired: (index) => attempt(() => node.pairedItem(index)) };
  });
}

/** In a tool: the number of input items of its agent. */
export const inputCount = (proxy: DataProxy): number =>
  attempt(() => proxy.$input.all().length) ?? 0;

function attempt<T>(read: () => T): T | undefined {
  try {
    return read();
  } catch {
    return undefined;
  }
}

/** An execution that called this sub-workflow, directly or through others. */
export interface Caller extends ExecutionIdentity {
  readonly id: string;
  /** The items that it started with. */
  startItems(): INodeExecutionData[];
  /** Its flow context as n8n has saved it, which is empty until it suspends or ends. */
  readonly flow: Readonly<Record<string, unknown>>;
}

/** Limit for sub-workflows that call sub-workflows. */
export const MAX_CALLERS = 10;

/**
 * The nearest caller first. n8n keeps a record of each execution from its start, whatever it saves in the end. There is
 * none of an execution that already ended, or is a test.
 */
export async function* callersOf(
  context: Pick<IExecuteFunctions, 'getExecutionContext' | 'getExecutionDataById'>,
): AsyncGenerator<Caller> {
  let id = context.getExecutionContext?.()?.parentExecutionId;
  for (let depth = 0; id !== undefined && depth < MAX_CALLERS; depth += 1) {
    let record: IRunExecutionData | undefined;
    try {
      record = await context.getExecutionDataById(id);
    } catch {
      // There is no record, or this version of n8n cannot read it.
    }
    if (!record) break;
    yield callerIn(id, record);
    id = record.parentExecution?.executionId;
  }
}

/** The outermost of these. */
export async function firstCallerOf(
  context: Parameters<typeof callersOf>[0],
): Promise<Caller | undefined> {
  let first: Caller | undefined;
  for await (const caller of callersOf(context)) first = caller;
  return first;
}

export function callerIn(id: string, record: IRunExecutionData): Caller {
  return {
    id,
    ...identityIn(record),
    flow: record.executionData?.contextData?.flow ?? {},
    startItems() {
      // A new record has the items in the node that runs next, and one that was saved later in the node that has run.
      const next = (record.executionData?.nodeExecutionStack ?? []).filter(({ source }) => !source);
      const done = runsOf(record).filter(isFirst);
      return [...next, ...done].flatMap(({ data }) => data?.main?.[0] ?? []);
    },
  };
}
