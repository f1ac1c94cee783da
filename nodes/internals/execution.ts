import type {
  IExecuteFunctions,
  IRun,
  IRunExecutionData,
  IWorkflowBase,
  IWorkflowExecuteAdditionalData,
  WorkflowExecuteMode,
} from 'n8n-workflow';

/** What n8n gives every node about its execution, without declaring it in its types (seen in 2.0 to 2.40). */
interface HostExecution {
  readonly hooks?: {
    /** The execution that a person retries with this one. */
    readonly retryOf?: string;
    /** The workflow as this execution runs it. */
    readonly workflowData?: IWorkflowBase;
    addHandler?(event: 'workflowExecuteAfter', handler: (run: IRun) => Promise<void>): void;
  };
  /** In a sub-workflow: how the execution started that called it first. */
  readonly rootExecutionMode?: WorkflowExecuteMode;
  /** ms since 1970. */
  readonly executionTimeoutTimestamp?: number;
  getRunExecutionData?(executionId: string): Promise<IRunExecutionData | undefined>;
  /** The public address of waiting executions, without their id. */
  readonly webhookWaitingBaseUrl?: string;
  /** Where n8n records traces. */
  readonly otel?: IWorkflowExecuteAdditionalData['otel'];
}

export function hostExecution(context: object): HostExecution {
  return (context as { readonly additionalData?: HostExecution }).additionalData ?? {};
}

/**
 * Whether this is a test, in the editor or in an evaluation, also on a worker, in a sub-workflow or in a tool. Its
 * items may still name a real delivery, because Debug in Editor pins such items.
 */
export function isTest(context: { getMode(): WorkflowExecuteMode }): boolean {
  const { executionData, parentExecution } = recordOf(context) ?? {};
  const modes = [
    context.getMode(),
    hostExecution(context).rootExecutionMode,
    // In a sub-workflow, in older versions of n8n and after a Wait node.
    parentExecution?.executionContext?.source,
    // When a person retries a test.
    executionData?.runtimeData?.source,
  ];
  return modes.includes('manual') || modes.includes('evaluation');
}

/** What n8n has recorded of this execution so far. */
export function recordOf(context: object): IRunExecutionData | undefined {
  return (context as { readonly runExecutionData?: IRunExecutionData }).runExecutionData;
}

/** n8n makes a second type of each node that agents may use; older agents call the node itself. */
export function isTool(context: Pick<IExecuteFunctions, 'isToolExecution' | 'getNode'>): boolean {
  return context.isToolExecution?.() || context.getNode().type.endsWith('Tool');
}
