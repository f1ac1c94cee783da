import type {
  INode,
  INodeExecutionData,
  IRunExecutionData,
  IWorkflowExecuteAdditionalData,
  IWorkflowSettings,
  RelatedExecution,
} from 'n8n-workflow';

import { additionalData } from '../access/context';
import { n8nService } from '../access/services';
import type { WorkflowGraph } from '../runData/nodeRuns';
import { executionKey } from '../runningExecution/execution';
import { executionStore } from './callChain';

/*
 * Provides read-only access to sub-workflow executions: from memory while they run, and from n8n's database otherwise.
 */

export interface ObservedExecution {
  readonly workflow: WorkflowGraph;
  readonly record: IRunExecutionData;
}

/** One call of a sub-workflow, at any depth. */
export interface SubExecution {
  /**
   * The name of the node that called the sub-workflow. For nested sub-workflows, this is the node that made the
   * outermost call.
   */
  readonly caller: string;
  /** The call of the sub-workflow that made this call, if any. */
  readonly outer: SubExecution | undefined;
  /** The node that made this call, and the items that it passed. */
  readonly node: INode | undefined;
  readonly input: readonly INodeExecutionData[];
  /** Whether the calling node, or any caller further up the chain, does not wait for its sub-workflow. */
  readonly isDetached: boolean;
  /**
   * The sub-workflow's execution. Undefined if it never started, or if active executions cannot be looked up in this
   * n8n version.
   */
  execution?: ObservedExecution | undefined;
  /** The sub-workflow's execution and workflow IDs, set once the call has returned. */
  ids?: RelatedExecution | undefined;
  hasFailed?: boolean;
}

export interface SubExecutionObserver {
  /** Called before the first node of the sub-workflow runs. */
  started(call: SubExecution, execution: ObservedExecution): void;
  /** Called before the calling node continues, even if the sub-workflow failed. */
  returned(call: SubExecution): void;
}

type ExecuteWorkflow = IWorkflowExecuteAdditionalData['executeWorkflow'];

/** The observers of each execution, by `executionKey`. They share one wrapper, because a second would hide its getter. */
const observersOf = new WeakMap<object, SubExecutionObserver[]>();

/**
 * Notifies `observer` when any sub-workflow of this execution starts or returns, at any depth.
 *
 * This function wraps the execution's `additionalData.executeWorkflow`. Just before a sub-workflow starts, n8n copies
 * that property to the sub-workflow (observed in n8n 2.0 to 2.40). A getter on the property therefore detects the
 * start. The getter looks the sub-workflow up among n8n's active executions, so even unsaved executions are found.
 *
 * @returns false if this n8n version starts sub-workflows differently
 */
export function observeSubExecutions(context: object, observer: SubExecutionObserver): boolean {
  const own = additionalData(context);
  const { executeWorkflow } = own;
  if (typeof executeWorkflow !== 'function') return false;
  const key = executionKey(context) ?? own;
  const observers = observersOf.get(key) ?? [];
  if (observers.push(observer) > 1) return true;
  const observed =
    (outer?: SubExecution): ExecuteWorkflow =>
    async (info, data, options) => {
      const call: SubExecution = {
        caller: outer?.caller ?? options.node?.name ?? '',
        outer,
        node: options.node,
        input: options.inputData ?? [],
        isDetached: outer?.isDetached === true || options.doNotWaitToFinish === true,
      };
      const find = (): void => {
        if (call.execution) return;
        const execution = findActive(options.parentExecution ?? options.inputData);
        call.execution = execution;
        if (execution) for (const each of observers) each.started(call, execution);
      };
      const inherited = observed(call);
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
        // `find` normally runs when the sub-workflow starts. Call it here too, because a fire-and-forget call returns
        // before the sub-workflow has started.
        find();
        return result;
      } catch (error) {
        identify((error as Partial<RelatedExecution> | undefined)?.executionId);
        call.hasFailed = true;
        throw error;
      } finally {
        for (const each of observers) each.returned(call);
      }
    };
  const isWrapped = Reflect.set(own, 'executeWorkflow', observed());
  if (isWrapped) observersOf.set(key, observers);
  return isWrapped;
}

interface ActiveExecutions {
  readonly activeExecutions: Record<
    string,
    { readonly executionData?: { executionData?: IRunExecutionData; workflowData?: WorkflowGraph } }
  >;
}

let service: Partial<ActiveExecutions> | undefined;

/**
 * Finds a sub-workflow among n8n's active executions.
 *
 * @param given an object that was passed to `executeWorkflow`. The sub-workflow is recognised because its record holds
 *   this same object.
 */
function findActive(given: object | undefined): ObservedExecution | undefined {
  service ??= n8nService<ActiveExecutions>('ActiveExecutions') ?? {};
  for (const active of given ? Object.values(service.activeExecutions ?? {}) : []) {
    const { executionData: record, workflowData: workflow } = active.executionData ?? {};
    const input = record?.executionData?.nodeExecutionStack[0]?.data.main?.[0];
    if (record && workflow?.nodes && (record.parentExecution === given || input === given)) {
      return { workflow, record };
    }
  }
  return undefined;
}

/** Reads an execution from n8n's database. Returns undefined if it was not saved or cannot be read. */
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

export interface StoredWorkflow extends WorkflowGraph {
  readonly settings?: IWorkflowSettings | undefined;
  readonly isPublished: boolean;
}

interface WorkflowStore {
  get(
    where: { id: string },
    options: { relations: string[] },
  ): Promise<(StoredWorkflow & { readonly activeVersion?: WorkflowGraph | null }) | null>;
}

export const workflowStore = (): Partial<WorkflowStore> | undefined =>
  n8nService<WorkflowStore>('WorkflowRepository');

/**
 * Reads a workflow. The published version of an unpublished workflow is its draft.
 *
 * @throws if n8n's database is unavailable
 */
export async function readWorkflow(
  id: string,
  version: 'published' | 'draft' = 'published',
): Promise<StoredWorkflow | undefined> {
  const found = await workflowStore()?.get?.({ id }, { relations: ['activeVersion'] });
  if (!found?.nodes) return undefined;
  const { name, settings, activeVersion } = found;
  const { nodes, connections } = (version === 'published' && activeVersion) || found;
  return { id, name, nodes, connections, settings, isPublished: Boolean(activeVersion) };
}
