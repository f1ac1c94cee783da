import type {
  IExecuteFunctions,
  IRun,
  IWorkflowBase,
  IWorkflowSettings,
  WorkflowExecuteMode,
} from 'n8n-workflow';

import { additionalData, undeclared } from './context';

/* What a node can learn about the execution that it runs in. */

/** An object that all nodes of one execution share, as a key for WeakMaps. Undefined outside an execution. */
export const executionKey = (context: object): object | undefined => additionalData(context).hooks;

/** Whether `afterExecution` works. */
export const canFollowExecution = (context: object): boolean =>
  typeof additionalData(context).hooks?.addHandler === 'function';

/** n8n calls and awaits the handler when the execution ends or stops at a Wait node, in the process that runs it. */
export function afterExecution(context: object, handler: (run: IRun) => Promise<void>): void {
  additionalData(context).hooks?.addHandler?.('workflowExecuteAfter', handler);
}

/** n8n calls the handler when a run of a node starts. It awaits the handler, except for sub-nodes. */
export function beforeNode(context: object, handler: (node: string) => Promise<void>): void {
  additionalData(context).hooks?.addHandler?.('nodeExecuteBefore', handler);
}

/** n8n calls the handler when it has recorded a run of a node. It awaits the handler, except for sub-nodes. */
export function afterNode(context: object, handler: (node: string) => Promise<void>): void {
  additionalData(context).hooks?.addHandler?.('nodeExecuteAfter', handler);
}

/**
 * Fails the execution with this error before its next node starts, whatever On Error says. n8n runs this hook outside
 * its error handling for nodes (seen in 2.0 and 2.40).
 */
export function failBeforeNextNode(context: object, error: Error): void {
  additionalData(context).hooks?.addHandler?.('nodeExecuteBefore', (_node, run) => {
    // Sub-nodes run the hook too, and n8n only logs their errors.
    if (!('inputOverride' in run)) throw error;
  });
}

/** When n8n stops the execution with a timeout, ms since 1970. Undefined without a timeout. */
export const executionDeadline = (context: object): number | undefined =>
  additionalData(context).executionTimeoutTimestamp;

/** The ID of the execution that a user retries with this one. */
export const retriedExecution = (context: object): string | undefined =>
  additionalData(context).hooks?.retryOf;

/** The workflow as this execution runs it. */
export const runningWorkflow = (context: object): IWorkflowBase | undefined =>
  additionalData(context).hooks?.workflowData;

/** n8n 2.0 has no `getWorkflowSettings`. */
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
 * Whether this is a test, in the editor or in an evaluation, also on a worker, in a sub-workflow or in a tool. Its
 * items may still name a real delivery, because Debug in Editor pins such items.
 */
export function isTest(context: { getMode(): WorkflowExecuteMode }): boolean {
  const { executionData, parentExecution } = undeclared(context).runExecutionData ?? {};
  const modes = [
    context.getMode(),
    additionalData(context).rootExecutionMode,
    // In a sub-workflow, in older versions of n8n and after a Wait node.
    parentExecution?.executionContext?.source,
    // When a user retries a test.
    executionData?.runtimeData?.source,
  ];
  return modes.includes('manual') || modes.includes('evaluation');
}

/** n8n makes a second type of each node that agents may use; older agents call the node itself. */
export function isTool(context: Pick<IExecuteFunctions, 'isToolExecution' | 'getNode'>): boolean {
  return context.isToolExecution?.() || context.getNode().type.endsWith('Tool');
}

/** The names of the errors with which n8n cancels an execution. In queue mode only the name of an error is left. */
export const CANCELLATION = {
  byUser: 'ManualExecutionCancelledError',
  byTimeout: 'TimeoutExecutionCancelledError',
  byShutdown: 'SystemShutdownExecutionCancelledError',
} as const;

export const isCancellation = (error: unknown): boolean =>
  (error as Partial<Error> | undefined)?.name?.endsWith('ExecutionCancelledError') ?? false;
