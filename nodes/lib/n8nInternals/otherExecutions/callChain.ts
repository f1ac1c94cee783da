import type {
  ExecutionStatus,
  IConnections,
  IExecuteFunctions,
  INode,
  IRunExecutionData,
  IWorkflowBase,
  WorkflowExecuteMode,
} from 'n8n-workflow';

import type { WaitingExecution } from '../../../../src/internal';
import { undeclared } from '../access/context';
import { reportMissing } from '../access/report';
import { n8nService } from '../access/services';
import { nodesOfWorkflow } from '../runningExecution/workflowNodes';

/** One execution in a sub-workflow call chain: the running execution, or a caller that is waiting for it. */
export interface ChainLink {
  readonly id: string;
  readonly mode: WorkflowExecuteMode | undefined;
  /** The status in n8n's database, if this entry is a calling execution. Undefined for the current execution. */
  readonly status: ExecutionStatus | undefined;
  readonly workflowId: string | undefined;
  /** The workflow's nodes. Empty if the workflow cannot be read. */
  readonly nodes: readonly INode[];
  /** The workflow's node connections, if this entry is a calling execution. Empty for the current execution. */
  readonly connections: IConnections;
  /**
   * The names of the nodes that are known to have run, in order. The list may be incomplete for a calling execution,
   * whose record was last saved when it started or resumed.
   */
  readonly ran: readonly string[];
  /** Whether this is a sub-workflow whose caller does not wait for it. */
  readonly isDetached: boolean;
}

interface StoredExecution {
  readonly mode?: WorkflowExecuteMode;
  readonly status?: ExecutionStatus;
  readonly workflowId?: string;
  readonly waitTill?: Date | null;
  readonly retrySuccessId?: string | null;
  readonly data?: IRunExecutionData | undefined;
  readonly workflowData?: Pick<IWorkflowBase, 'id' | 'nodes'> & Partial<IWorkflowBase>;
}

interface ExecutionStore {
  findSingleExecution(id: string, options?: object): Promise<StoredExecution | undefined>;
}

/** The maximum depth of nested sub-workflows to follow. */
const MAX_DEPTH = 100;
const WITH_DATA = { includeData: true, unflattenData: true };

/**
 * Returns the running execution followed by the callers that are waiting for it, nearest first. The chain stops at a
 * caller that has no execution record, such as an MCP Server Trigger in regular mode.
 */
export async function readCallChain(context: IExecuteFunctions): Promise<ChainLink[]> {
  let id = context.getExecutionId();
  let stored: StoredExecution | undefined = {
    mode: context.getMode(),
    data: undeclared(context).runExecutionData,
    workflowData: { id: context.getWorkflow().id ?? '', nodes: nodesOfWorkflow(context) },
  };
  const chain: ChainLink[] = [];
  while (stored && chain.length < MAX_DEPTH) {
    const link = linkOf(id, stored);
    chain.push(link);
    const parent: string | undefined = stored.data?.parentExecution?.executionId;
    if (link.mode !== 'integrated' || link.isDetached || parent === undefined) break;
    id = parent;
    stored = await readCaller(context, id).catch(() => undefined);
  }
  return chain;
}

interface SavedLink {
  readonly mode: WorkflowExecuteMode | undefined;
  readonly workflowId: string;
  readonly record: IRunExecutionData;
}

/** Reads a saved execution, followed by the callers that wait for it. The list ends where a record is missing. */
export async function readExecutionAndCallers(id: string): Promise<SavedLink[]> {
  const stored = await executionStore()?.findSingleExecution?.(id, WITH_DATA);
  const { mode, data: record, workflowData } = stored ?? {};
  if (!record || !workflowData) return [];
  const caller = record.parentExecution;
  const isAwaited = mode === 'integrated' && caller && caller.shouldResume !== false;
  const callers = isAwaited ? await readExecutionAndCallers(caller.executionId) : [];
  return [{ mode, workflowId: workflowData.id, record }, ...callers];
}

/** What n8n's database says of an execution apart from its data. */
export interface ExecutionRow {
  readonly status?: ExecutionStatus | 'deleted';
  readonly waitTill?: Date | null;
}

/** Reads an execution without its data. The result is empty if the lookup fails. */
export async function readRow(id: string): Promise<ExecutionRow> {
  const row = await executionStore()
    ?.findSingleExecution?.(id)
    .then((stored): ExecutionRow => stored ?? { status: 'deleted' })
    .catch(() => undefined);
  return row ?? {};
}

/**
 * Reads an execution's status from n8n's database. Returns `deleted` if the record is gone, or undefined if the lookup
 * fails.
 */
export const readStatus = async (id: string): Promise<ExecutionRow['status']> =>
  (await readRow(id)).status;

/**
 * Finds out what has become of a suspended execution, without loading its record.
 *
 * - `unchanged`: it is still in that wait, and none of its callers has ended
 * - `running`: an execution with its ID is running, so n8n is about to save it, or has resumed it
 * - undefined: only the record can tell
 */
export async function glanceAt(
  waiting: WaitingExecution,
): Promise<'unchanged' | 'running' | undefined> {
  const { execution, wakeAt, callers = [] } = waiting;
  if (wakeAt === undefined) return undefined;
  const { status, waitTill } = await readRow(execution);
  if (status === 'running') return status;
  if (status !== 'waiting' || new Date(waitTill ?? NaN).getTime() !== wakeAt) return undefined;
  const statuses = await Promise.all(callers.map(readStatus));
  return statuses.every((one) => one === 'waiting' || one === 'running') ? 'unchanged' : undefined;
}

/**
 * Reads whether an execution still runs or waits, and otherwise how it has ended. A successful retry counts as its
 * success. `gone`: n8n has no such execution of that workflow. `unknown`: n8n lacks the internal.
 *
 * @throws if n8n's database is unavailable
 */
export async function readExecutionState(
  id: string,
  workflowId?: string,
): Promise<'live' | 'succeeded' | 'failed' | 'gone' | 'unknown'> {
  const store = executionStore();
  if (!store?.findSingleExecution) return 'unknown';
  const stored = await store.findSingleExecution(id);
  if (!stored || (workflowId !== undefined && stored.workflowId !== workflowId)) return 'gone';
  if (stored.status === 'success' || stored.retrySuccessId) return 'succeeded';
  return ['new', 'running', 'waiting'].includes(stored.status ?? '') ? 'live' : 'failed';
}

/**
 * Returns n8n's service for reading executions. On earlier n8n versions, returns `ExecutionRepository` instead. That
 * class reads only from the database, which is where those versions keep all execution data.
 */
export function executionStore(): Partial<ExecutionStore> | undefined {
  const store = n8nService<ExecutionStore>('ExecutionPersistence');
  return store?.findSingleExecution ? store : n8nService('ExecutionRepository');
}

async function readCaller(
  context: IExecuteFunctions,
  id: string,
): Promise<StoredExecution | undefined> {
  const store = executionStore();
  const stored = await store?.findSingleExecution?.(id, WITH_DATA);
  if (store?.findSingleExecution && (!stored || stored.workflowData?.nodes)) return stored;
  reportMissing(context, 'caller_workflow');
  const data = await context.getExecutionDataById(id);
  return data && { data };
}

function linkOf(id: string, { mode, status, data, workflowData }: StoredExecution): ChainLink {
  const runs = Object.entries(data?.resultData?.runData ?? {})
    .flatMap(([name, all]) => all.map((run) => ({ name, at: run?.startTime ?? 0 })))
    .sort((one, other) => one.at - other.at);
  // n8n saves an execution when it starts or resumes. At that point the trigger or the resumed node is still on top of
  // the stack of pending nodes, so count the top node as having run.
  const top = status === undefined ? undefined : data?.executionData?.nodeExecutionStack?.[0];
  const isEntry = top !== undefined && (!top.source || top.node.disabled === true);
  return {
    id,
    mode: mode ?? data?.executionData?.runtimeData?.source,
    status,
    workflowId: workflowData?.id,
    nodes: workflowData?.nodes ?? [],
    connections: workflowData?.connections ?? {},
    ran: [...runs.map(({ name }) => name), ...(isEntry ? [top.node.name] : [])],
    isDetached: data?.parentExecution?.shouldResume === false,
  };
}
