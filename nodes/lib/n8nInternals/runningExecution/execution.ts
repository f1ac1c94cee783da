import type {
  IExecuteFunctions,
  IRun,
  ITaskData,
  IWorkflowBase,
  IWorkflowSettings,
  WorkflowExecuteMode,
} from 'n8n-workflow';

import { additionalData, undeclared } from '../access/context';
import { n8nService } from '../access/services';

/* Gives nodes access to the state and lifecycle hooks of the execution that they run in. */

/** An object that all nodes of one execution share, as a key for WeakMaps. Undefined outside an execution. */
export const executionKey = (context: object): object | undefined => additionalData(context).hooks;

/** Returns whether n8n exposes the lifecycle hooks that `afterExecution` needs. */
export const canFollowExecution = (context: object): boolean =>
  typeof additionalData(context).hooks?.addHandler === 'function';

/**
 * Registers a handler for when the execution ends or suspends at a Wait node. n8n calls and awaits the handler in the
 * process that runs the execution.
 */
export function afterExecution(context: object, handler: (run: IRun) => Promise<void>): void {
  additionalData(context).hooks?.addHandler?.('workflowExecuteAfter', handler);
}

/** Like `afterExecution`, but before n8n saves the execution. Ignores the handler's errors. */
export function beforeSaving(context: object, handler: (run: IRun) => unknown): void {
  additionalData(context).hooks?.handlers?.workflowExecuteAfter?.unshift(async (run) => {
    try {
      await handler(run);
    } catch {
      // An error would keep n8n from saving the execution.
    }
  });
}

/** Like `beforeSaving`, for an execution that has run all its nodes. */
export function beforeSavingSuccess(context: object, handler: (run: IRun) => unknown): void {
  beforeSaving(context, (run) => !run.data.resultData.error && !run.waitTill && handler(run));
}

/** Like `beforeSaving`, for an execution that a stopping worker suspends between two nodes, so that another resumes it. */
export function beforeSavingSuspension(context: object, handler: () => unknown): void {
  beforeSaving(context, (run) => run.data.waitReason === 'suspended' && handler());
}

/** Registers a handler for the start of each node run. n8n awaits the handler, unless the node is a sub-node. */
export function beforeNode(context: object, handler: (node: string) => Promise<void>): void {
  additionalData(context).hooks?.addHandler?.('nodeExecuteBefore', handler);
}

/** Registers a handler for when n8n has recorded a node run. n8n awaits the handler, unless the node is a sub-node. */
export function afterNode(context: object, handler: (node: string) => Promise<void>): void {
  additionalData(context).hooks?.addHandler?.('nodeExecuteAfter', handler);
}

/**
 * Calls `handler` at the very moment when a run starts or ends. n8n does not wait for the hooks of a sub-node, so behind
 * another handler the run could have changed again. Ignores the handler's errors.
 */
export function observeRuns(
  context: object,
  event: 'nodeExecuteBefore' | 'nodeExecuteAfter',
  handler: (node: string, run: ITaskData) => void,
): void {
  additionalData(context).hooks?.handlers?.[event]?.unshift((node, run) => {
    try {
      handler(node, run);
    } catch {
      // An error would fail the execution.
    }
  });
}

/**
 * Fails the execution with `error` before its next node starts, regardless of that node's On Error setting. The error
 * is thrown from a hook that n8n runs outside its per-node error handling (observed in n8n 2.0 and 2.40).
 */
export function failBeforeNextNode(context: object, error: Error): void {
  guardNodes(context, () => {
    throw error;
  });
}

/** Calls `guard` before each node. An error that it throws fails the execution, as in `failBeforeNextNode`. */
export function guardNodes(context: object, guard: () => Promise<void>): void {
  // The hook also fires for sub-nodes, whose runs have `inputOverride`. Skip those, because n8n would only log the error.
  additionalData(context).hooks?.addHandler?.('nodeExecuteBefore', (_node, run) =>
    'inputOverride' in run ? undefined : guard(),
  );
}

/** Returns when the workflow timeout expires, as Unix time in ms, or undefined if there is no timeout. */
export const executionDeadline = (context: object): number | undefined =>
  additionalData(context).executionTimeoutTimestamp;

/** For a manual retry, returns the ID of the original execution. */
export const retriedExecution = (context: object): string | undefined =>
  additionalData(context).hooks?.retryOf;

/** Returns the snapshot of the workflow that this execution runs. */
export const runningWorkflow = (context: object): IWorkflowBase | undefined =>
  additionalData(context).hooks?.workflowData;

/** Returns the ID of the project that owns the running workflow, if n8n knows it. n8n 2.0 does not pass it to nodes. */
export async function readProjectId(context: IExecuteFunctions): Promise<string | undefined> {
  const { projectId } = additionalData(context);
  const { id } = context.getWorkflow();
  if (projectId || !id) return projectId;
  return (
    await ownership()
      ?.getWorkflowProjectCached?.(id)
      .catch(() => undefined)
  )?.id;
}

interface Ownership {
  getWorkflowProjectCached(id: string): Promise<{ id: string }>;
}

/** The service that knows a workflow's project. n8n 3 has moved the method, and for now forwards to it. */
export const ownership = (): Partial<Ownership> | undefined =>
  (['OwnershipService', 'WorkflowProjectService'] as const)
    .map((name) => n8nService<Ownership>(name))
    .find((service) => service?.getWorkflowProjectCached);

/** Returns the workflow's settings, with a fallback for n8n 2.0, which has no `getWorkflowSettings`. */
export const workflowSettings = (
  context: Partial<Pick<IExecuteFunctions, 'getWorkflowSettings'>>,
): IWorkflowSettings =>
  context.getWorkflowSettings?.() ?? undeclared(context).workflow?.settings ?? {};

/** The trace context of n8n's own span of the running node. Undefined when n8n records no traces. */
export function n8nTraceparent(
  context: Pick<IExecuteFunctions, 'getExecutionId' | 'getNode'>,
): string | undefined {
  const headers: Record<string, string> = {};
  const { otel } = additionalData(context);
  otel?.injectTraceHeaders(context.getExecutionId(), context.getNode().name, headers);
  return headers.traceparent;
}

/**
 * Returns whether this is a test run, started from the editor or by an evaluation. Also works on workers, in
 * sub-workflows and in tools. The items alone do not reveal this, because n8n's "Debug in Editor" copies real task
 * items into a test run.
 */
export function isTest(context: { getMode(): WorkflowExecuteMode }): boolean {
  const { executionData, parentExecution } = undeclared(context).runExecutionData ?? {};
  const modes = [
    context.getMode(),
    additionalData(context).rootExecutionMode,
    // The caller's mode, for sub-workflows that lack `rootExecutionMode`: in older n8n versions, and after a Wait node.
    parentExecution?.executionContext?.source,
    // A manual retry has its own execution mode, so also check the mode of the original execution, which may have been
    // a test run.
    executionData?.runtimeData?.source,
  ];
  return modes.includes('manual') || modes.includes('evaluation');
}

/**
 * Returns whether the node is running as an AI agent's tool. n8n generates a separate `…Tool` type for each node that
 * agents can use, and older agents call that node directly.
 */
export function isTool(context: Pick<IExecuteFunctions, 'isToolExecution' | 'getNode'>): boolean {
  return context.isToolExecution?.() || context.getNode().type.endsWith('Tool');
}
