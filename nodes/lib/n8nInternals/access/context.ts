import type {
  IConnections,
  IExecuteData,
  INode,
  INodeTypes,
  IRun,
  IRunExecutionData,
  ITaskData,
  IWorkflowBase,
  IWorkflowExecuteAdditionalData,
  IWorkflowSettings,
  WorkflowExecuteMode,
} from 'n8n-workflow';

/**
 * Properties that n8n's node contexts have at run time but do not declare in their types (observed in n8n 2.0 to 2.41).
 * Any release may remove them.
 */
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
  /** The node itself, of which `getNode` makes a deep copy. */
  readonly node?: INode;
  readonly executeData?: Partial<IExecuteData>;
  /** For a sub-node, the node that it is attached to. */
  readonly parentNode?: INode;
  readonly instanceSettings?: { readonly hmacSignatureSecret?: string };
}

interface AdditionalData {
  readonly hooks?: {
    /** For a manual retry, the ID of the original execution. */
    readonly retryOf?: string;
    /** The snapshot of the workflow that this execution runs. */
    readonly workflowData?: IWorkflowBase;
    /** The registered handlers of each hook, in the order in which n8n calls them. */
    readonly handlers?: {
      readonly workflowExecuteAfter?: ((run: IRun) => unknown)[];
      readonly workflowExecuteResume?: unknown[];
      readonly nodeExecuteBefore?: ((node: string, run: ITaskData) => unknown)[];
      readonly nodeExecuteAfter?: ((node: string, run: ITaskData) => unknown)[];
    };
    addHandler?(event: 'workflowExecuteAfter', handler: (run: IRun) => Promise<void>): void;
    addHandler?(event: 'nodeExecuteBefore', handler: (node: string, run: object) => unknown): void;
    addHandler?(event: 'nodeExecuteAfter', handler: (node: string) => Promise<void>): void;
  };
  /** The project that owns the running workflow. A sub-workflow has its own. */
  readonly projectId?: string;
  /** In a sub-workflow: the mode of the outermost execution. */
  readonly rootExecutionMode?: WorkflowExecuteMode;
  /** When the workflow timeout expires, as Unix time in ms. */
  readonly executionTimeoutTimestamp?: number;
  getRunExecutionData?(executionId: string): Promise<IRunExecutionData | undefined>;
  /** Starts a sub-workflow, which inherits this function. */
  readonly executeWorkflow?: IWorkflowExecuteAdditionalData['executeWorkflow'];
  /** The public base URL for resuming waiting executions, to which the execution ID is appended. */
  readonly webhookWaitingBaseUrl?: string;
  /** n8n 3's rule for the files that a workflow may read. */
  readonly binaryDataAccess?: IWorkflowExecuteAdditionalData['binaryDataAccess'];
  /** Present when n8n records traces. */
  readonly otel?: IWorkflowExecuteAdditionalData['otel'];
}

/*
 * Exposes a context's undeclared properties. For this folder only: lint rejects imports of this file from other
 * folders.
 */

export const undeclared = (context: object): Undeclared => context;

export const additionalData = (context: object): AdditionalData =>
  undeclared(context).additionalData ?? {};
