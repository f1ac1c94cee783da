import type {
  ExecutionStatus,
  IConnections,
  IExecuteFunctions,
  INode,
  IRunExecutionData,
  IWorkflowBase,
  WorkflowExecuteMode,
} from 'n8n-workflow';

import { undeclared } from './context';
import { reportMissing } from './report';
import { n8nService } from './services';
import { nodesOfWorkflow } from './workflowNodes';

/** The running execution, or an execution that waits for it as a sub-workflow. */
export interface ChainLink {
  readonly id: string;
  readonly mode: WorkflowExecuteMode | undefined;
  /** Undefined for the running execution. */
  readonly status: ExecutionStatus | undefined;
  readonly workflowId: string | undefined;
  /** Empty when the workflow cannot be read. */
  readonly nodes: readonly INode[];
  /** Empty for the running execution. */
  readonly connections: IConnections;
  /** The nodes that are known to have run, in their order. Of a caller, n8n has saved only those up to its last resume. */
  readonly ran: readonly string[];
  /** In a sub-workflow: its caller does not wait for it. */
  readonly isDetached: boolean;
}

interface StoredExecution {
  readonly mode?: WorkflowExecuteMode;
  readonly status?: ExecutionStatus;
  readonly data?: IRunExecutionData | undefined;
  readonly workflowData?: Pick<IWorkflowBase, 'id' | 'nodes'> & Partial<IWorkflowBase>;
}

interface ExecutionStore {
  findSingleExecution(id: string, options?: object): Promise<StoredExecution | undefined>;
}

/** Limit for sub-workflows that call sub-workflows. */
const MAX_DEPTH = 100;

/**
 * The running execution, followed by the executions that wait for it, the nearest first. The chain ends early at a caller
 * without a record, such as an MCP Server Trigger in regular mode.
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

/** @returns `deleted` when n8n has no record any more; undefined when the status cannot be read now */
export async function readStatus(id: string): Promise<ExecutionStatus | 'deleted' | undefined> {
  return await executionStore()
    ?.findSingleExecution?.(id)
    .then((stored) => (stored ? stored.status : 'deleted'))
    .catch(() => undefined);
}

/** The repository reads only executions whose data is in the database, which is all that earlier versions of n8n have. */
export function executionStore(): Partial<ExecutionStore> | undefined {
  const store = n8nService<ExecutionStore>(
    '../dist/executions/execution-persistence',
    'ExecutionPersistence',
  );
  return store?.findSingleExecution ? store : n8nService('@n8n/db', 'ExecutionRepository');
}

async function readCaller(
  context: IExecuteFunctions,
  id: string,
): Promise<StoredExecution | undefined> {
  const store = executionStore();
  const stored = await store?.findSingleExecution?.(id, { includeData: true, unflattenData: true });
  if (store?.findSingleExecution && (!stored || stored.workflowData?.nodes)) return stored;
  reportMissing(context, 'caller_workflow');
  const data = await context.getExecutionDataById(id);
  return data && { data };
}

function linkOf(id: string, { mode, status, data, workflowData }: StoredExecution): ChainLink {
  const runs = Object.entries(data?.resultData?.runData ?? {})
    .flatMap(([name, all]) => all.map((run) => ({ name, at: run?.startTime ?? 0 })))
    .sort((one, other) => one.at - other.at);
  // A record is saved when its execution starts or resumes, with that node on top of the stack.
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
