import type {
  IExecuteFunctions,
  INodeExecutionData,
  IRunExecutionData,
  ITaskData,
} from 'n8n-workflow';

import type { WaitingExecution } from '../../../../src/internal';
import { undeclared } from '../access/context';
import { safely } from '../access/safely';

/* Reads n8n's record of the running execution, and the records of the executions that called it. */

/** n8n's run data for an execution. Code outside this folder should treat it as opaque. */
export type ExecutionRecord = IRunExecutionData;

/** Values that identify an execution, available both while it runs and from its saved record. */
export interface ExecutionIdentity {
  /** A random secret that n8n generates before the execution starts. Undefined before n8n 2.14. */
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

/**
 * Returns the identifiers of this execution and node. They are stored with a group of child tasks, so that the
 * execution can be resumed when the group finishes.
 */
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
 * Returns whether an execution record belongs to the execution described by `waiting`. Comparing IDs is not enough:
 * `waiting` may come from another n8n installation with the same encryption key, whose execution IDs overlap with ours.
 *
 * A false result may later become true, because a running execution's record may not have the identifying fields yet.
 */
export function isRecordOf(record: IRunExecutionData, waiting: WaitingExecution): boolean {
  if (record.resumeToken !== waiting.secret) return false;
  // `startedAt` is absent if there is a secret. Release 1.1.0 did not store it without a secret either.
  // @compat 1.1.0 data
  return waiting.startedAt === undefined || waiting.startedAt === startOf(record);
}

/**
 * Returns the same object as `getContext('flow')`, which is not declared for sub-nodes. n8n saves the object with the
 * execution, so it survives a Wait node. Returns undefined outside an execution.
 */
export function flowContextOf(context: object): Record<string, unknown> | undefined {
  const contextData = undeclared(context).runExecutionData?.executionData?.contextData;
  return contextData && (contextData.flow ??= {});
}

export function firstNodeName(context: object): string | undefined {
  const nodes = Object.entries(undeclared(context).runExecutionData?.resultData.runData ?? {});
  return nodes.find(([, [run]]) => run && isFirst(run))?.[0];
}

/** Returns the items that a node has output so far in this execution, across all loop iterations. */
export function earlierOutput(context: object, node: string): INodeExecutionData[] {
  const runs = undeclared(context).runExecutionData?.resultData.runData[node] ?? [];
  return runs.flatMap(({ data }) => data?.main?.[0] ?? []);
}

/** The output of an earlier node. */
export interface NodeOutput {
  readonly all: readonly INodeExecutionData[];
  /**
   * Traces the current node's input item at `index` back to an output item of the earlier node. Returns undefined if
   * n8n has lost the link between the items.
   */
  paired(index: number): INodeExecutionData | undefined;
}

/** The object that `$('Node')` returns in n8n's data proxy. Both methods may throw. */
interface ProxyNode {
  all(): INodeExecutionData[];
  readonly pairedItem: (index: number) => INodeExecutionData | undefined;
}

type DataProxy = ReturnType<IExecuteFunctions['getWorkflowDataProxy']>;

/**
 * Reads items from n8n's data proxy, as expressions do, but without the expression engine: 5 us for a paired item
 * instead of 0.4 to 0.8 ms (measured, n8n 2.40 on Node 24).
 *
 * @returns undefined when the node did not run, or is in another workflow
 */
export function outputOf(proxy: DataProxy, name: string): NodeOutput | undefined {
  return safely(() => {
    // Pass `true` to get whole items. Otherwise n8n returns only the `json` part of an item whose JSON contains binary
    // data.
    const node = (proxy.$ as (name: string, whole: boolean) => ProxyNode)(name, true);
    // Each read of this property makes n8n evaluate the expression for the current node's outputs, which takes 1 ms.
    let method: ProxyNode['pairedItem'] | undefined;
    const paired = (index: number) => safely(() => (method ??= node.pairedItem)(index));
    return { all: node.all(), paired };
  });
}

/** When called in a tool, returns the number of input items of the tool's agent. */
export const inputCount = (proxy: DataProxy): number =>
  safely(() => proxy.$input.all().length) ?? 0;

/** An execution that called this sub-workflow, directly or indirectly. */
export interface Caller extends ExecutionIdentity {
  readonly id: string;
  /** The ID of the workflow that called this execution in turn. */
  readonly calledBy: string | undefined;
  /** Returns the input items of the calling execution. */
  startItems(): INodeExecutionData[];
  /**
   * The calling execution's `getContext('flow')` data, as saved in n8n's database. Empty until that execution suspends
   * or ends.
   */
  readonly flow: Readonly<Record<string, unknown>>;
}

/** The maximum depth of nested sub-workflows to follow. */
export const MAX_CALLERS = 10;

/**
 * Yields the callers of this sub-workflow, nearest first. n8n keeps a record of each running execution, regardless of
 * the workflow's save settings. Iteration stops at a caller without a record, such as a test run or an execution that
 * has already ended.
 */
export async function* readCallers(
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

/** Returns the ID of the workflow that called this sub-workflow. */
export const callingWorkflow = (context: object): string | undefined =>
  undeclared(context).runExecutionData?.parentExecution?.workflowId;

/** Returns the top-level caller of this sub-workflow. */
export async function readFirstCaller(
  context: Parameters<typeof readCallers>[0],
): Promise<Caller | undefined> {
  let first: Caller | undefined;
  for await (const caller of readCallers(context)) first = caller;
  return first;
}

export function callerIn(id: string, record: IRunExecutionData): Caller {
  return {
    id,
    calledBy: record.parentExecution?.workflowId,
    ...identityIn(record),
    flow: record.executionData?.contextData?.flow ?? {},
    startItems() {
      // The location of the execution's initial items depends on when the record was saved. Before the trigger has run,
      // they are on the execution stack. Afterwards, they are the trigger's output.
      const next = (record.executionData?.nodeExecutionStack ?? []).filter(({ source }) => !source);
      const done = runsOf(record).filter(isFirst);
      return [...next, ...done].flatMap(({ data }) => data?.main?.[0] ?? []);
    },
  };
}

/** Returns the ID of the execution that has called this sub-workflow, if it waits for the result. */
export function waitingCallerOf(context: object): string | undefined {
  const caller = undeclared(context).runExecutionData?.parentExecution;
  return caller?.shouldResume === false ? undefined : caller?.executionId;
}
