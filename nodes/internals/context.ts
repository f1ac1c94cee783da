import type {
  IConnections,
  IExecuteData,
  INode,
  INodeTypes,
  IRun,
  IRunExecutionData,
  IWorkflowBase,
  IWorkflowExecuteAdditionalData,
  IWorkflowSettings,
  WorkflowExecuteMode,
} from 'n8n-workflow';

/** The properties that n8n's contexts have without declaring them (seen in 2.0 to 2.41). Any of them may be gone. */
interface Undeclared {
  readonly additionalData?: AdditionalData;
  /** What n8n has recorded of this execution so far. */
  readonly runExecutionData?: IRunExecutionData;
  readonly workflow?: {
    readonly nodes?: Record<string, INode>;
    readonly connectionsBySourceNode?: IConnections;
    readonly settings?: IWorkflowSettings;
    readonly nodeTypes?: INodeTypes;
  };
  readonly executeData?: Partial<IExecuteData>;
  /** In a sub-node: the node that it is connected to. */
  readonly parentNode?: INode;
}

interface AdditionalData {
  readonly hooks?: {
    /** The execution that a user retries with this one. */
    readonly retryOf?: string;
    /** The workflow as this execution runs it. */
    readonly workflowData?: IWorkflowBase;
    addHandler?(event: 'workflowExecuteAfter', handler: (run: IRun) => Promise<void>): void;
    addHandler?(event: 'nodeExecuteBefore', handler: (node: string, run: object) => unknown): void;
    addHandler?(event: 'nodeExecuteAfter', handler: (node: string) => Promise<void>): void;
  };
  /** In a sub-workflow: the mode of the outermost execution. */
  readonly rootExecutionMode?: WorkflowExecuteMode;
  /** ms since 1970. */
  readonly executionTimeoutTimestamp?: number;
  getRunExecutionData?(executionId: string): Promise<IRunExecutionData | undefined>;
  /** Starts a sub-workflow, which inherits this function. */
  readonly executeWorkflow?: IWorkflowExecuteAdditionalData['executeWorkflow'];
  /** The public URL of waiting executions, without their ID. */
  readonly webhookWaitingBaseUrl?: string;
  /** Present when n8n records traces. */
  readonly otel?: IWorkflowExecuteAdditionalData['otel'];
}

/* For this folder only: lint rejects imports of this file from other folders. */

export const undeclared = (context: object): Undeclared => context;

export const additionalData = (context: object): AdditionalData =>
  undeclared(context).additionalData ?? {};
