import type {
  IRunExecutionData,
  IWorkflowExecuteAdditionalData,
  RelatedExecution,
} from 'n8n-workflow';

import { executionStore } from './callChain';
import { additionalData } from './context';
import type { WorkflowGraph } from './nodeRuns';
import { n8nService } from './services';

/* Reads the executions of sub-workflows: from memory while they run, else from n8n's database. None of them is changed. */

export interface ObservedExecution {
  readonly workflow: WorkflowGraph;
  readonly record: IRunExecutionData;
}

/** One call of a sub-workflow, at any depth. */
export interface SubExecution {
  /** The node of the observed execution that led to this call. */
  readonly caller: string;
  /** Whether the calling node, or a node above it, does not wait for the sub-workflow. */
  readonly isDetached: boolean;
  /** Undefined if it did not start, or if this version of n8n keeps its running executions elsewhere. */
  execution?: ObservedExecution | undefined;
  /** Known when the call has returned. */
  ids?: RelatedExecution | undefined;
  hasFailed?: boolean;
}

export interface SubExecutionObserver {
  /** Called before the first node of the sub-workflow runs. */
  started(call: SubExecution, execution: ObservedExecution): void;
  /** Called before the calling node continues, also after an error. */
  returned(call: SubExecution): void;
}

type ExecuteWorkflow = IWorkflowExecuteAdditionalData['executeWorkflow'];

/**
 * Observes the sub-workflows of this execution, at any depth. Each execution has `additionalData` of its own, and n8n copies
 * `executeWorkflow` from it to that of a sub-workflow just before the sub-workflow starts (seen in 2.0 to 2.40). At that
 * moment its record is among n8n's active executions, whether or not n8n will save it.
 *
 * @returns false if this version of n8n starts sub-workflows in another way
 */
export function observeSubExecutions(context: object, observer: SubExecutionObserver): boolean {
  const own = additionalData(context);
  const { executeWorkflow } = own;
  if (typeof executeWorkflow !== 'function') return false;
  const observed =
    (outerCaller?: string, isInDetached = false): ExecuteWorkflow =>
    async (info, data, options) => {
      const call: SubExecution = {
        caller: outerCaller ?? options.node?.name ?? '',
        isDetached: isInDetached || options.doNotWaitToFinish === true,
      };
      const find = (): void => {
        if (call.execution) return;
        call.execution = findActive(options.parentExecution ?? options.inputData);
        if (call.execution) observer.started(call, call.execution);
      };
      const inherited = observed(call.caller, call.isDetached);
      const passed = {
        ...data,
        get executeWorkflow() {
          find();
          return inherited;
        },
      };
      const identify = (executionId: string | undefined): void => {
        call.ids = executionId ? { executionId, workflowId: info.id ?? '' } : undefined;
      };
      try {
        const result = await executeWorkflow(info, passed, options);
        identify(result.executionId);
        // A detached sub-workflow has not started yet.
        find();
        return result;
      } catch (error) {
        identify((error as Partial<RelatedExecution> | undefined)?.executionId);
        call.hasFailed = true;
        throw error;
      } finally {
        observer.returned(call);
      }
    };
  return Reflect.set(own, 'executeWorkflow', observed());
}

interface ActiveExecutions {
  readonly activeExecutions: Record<
    string,
    { readonly executionData?: { executionData?: IRunExecutionData; workflowData?: WorkflowGraph } }
  >;
}

let service: Partial<ActiveExecutions> | undefined;

/** Finds a sub-workflow among n8n's active executions. @param given an argument of the call that n8n puts into its record */
function findActive(given: object | undefined): ObservedExecution | undefined {
  service ??= n8nService<ActiveExecutions>('../dist/active-executions', 'ActiveExecutions') ?? {};
  for (const active of given ? Object.values(service.activeExecutions ?? {}) : []) {
    const { executionData: record, workflowData: workflow } = active.executionData ?? {};
    const input = record?.executionData?.nodeExecutionStack[0]?.data.main?.[0];
    if (record && workflow?.nodes && (record.parentExecution === given || input === given)) {
      return { workflow, record };
    }
  }
  return undefined;
}

/** Undefined when n8n has not saved the execution, or cannot read it. */
export async function readExecution(
  id: string,
): Promise<(ObservedExecution & { readonly isFinal: boolean }) | undefined> {
  const stored = await executionStore()
    ?.findSingleExecution?.(id, { includeData: true, unflattenData: true })
    .catch(() => undefined);
  const { data: record, workflowData, status = 'new' } = stored ?? {};
  if (!record?.resultData?.runData || !workflowData?.nodes) return undefined;
  const isFinal = ['success', 'error', 'canceled'].includes(status);
  return { workflow: { connections: {}, ...workflowData }, record, isFinal };
}

interface WorkflowStore {
  get(
    where: { id: string },
    options: { relations: string[] },
  ): Promise<(WorkflowGraph & { readonly activeVersion?: WorkflowGraph | null }) | null>;
}

/** The published version of a workflow. Undefined when it cannot be read. */
export async function readWorkflow(id: string): Promise<WorkflowGraph | undefined> {
  const found = await n8nService<WorkflowStore>('@n8n/db', 'WorkflowRepository')
    ?.get?.({ id }, { relations: ['activeVersion'] })
    .catch(() => undefined);
  if (!found?.nodes) return undefined;
  const { nodes, connections } = found.activeVersion ?? found;
  return { id, name: found.name, nodes, connections };
}
