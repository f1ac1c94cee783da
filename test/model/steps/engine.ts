import { Container } from '@n8n/di';
import { BinaryDataService, ExecutionLifecycleHooks, WorkflowExecute } from 'n8n-core';
import {
  createRunExecutionData,
  type ExecuteWorkflowOptions,
  type IDataObject,
  type INode,
  type INodeExecutionData,
  type INodeTypes,
  type IRun,
  type IRunExecutionData,
  type IWorkflowExecuteAdditionalData,
  NodeOperationError,
  type RelatedExecution,
  Workflow,
} from 'n8n-workflow';

import { fileAccessRule } from '../../support/nodes/fileAccess';
import { type Graph, MAIN, type Workflows } from './compile';

/* The part of n8n's server around its engine: saved executions, lifecycle events, sub-workflows and waits. */

export interface Installation {
  readonly workflows: Workflows;
  readonly nodeTypes: INodeTypes;
  /** The values of the Agent Swarm credential. */
  readonly credential: IDataObject;
  /** Whether n8n deletes each execution that has ended, so that only the journal knows its steps. */
  readonly prunes: boolean;
  /** Where a worker's shutdown suspends the task: before its first execution's trigger, or after every node. */
  readonly suspends?: 'at_start' | 'after_nodes' | undefined;
  /** Returns `$vars` for the calling code. */
  variables(): IDataObject;
}

interface Execution {
  readonly id: string;
  readonly workflow: string;
  /** The record as JSON, as in n8n's database. */
  saved: string;
  /** The suspended sub-workflow that it waits for. */
  child?: Execution | undefined;
}

interface Subscriptions {
  getHandlers(): { handlerClass: never; methodName: string; eventName: string }[];
}

const { LifecycleMetadata } = module.require('@n8n/decorators') as { LifecycleMetadata: never };

let executionCount = 0;

/** Runs the executions of one task. */
export class Engine {
  private readonly executions = new Map<string, Execution>();
  /** A new execution runs with the very objects of its caller, by which the package recognises that caller. */
  private readonly fresh = new WeakMap<Execution, IRunExecutionData>();
  private latest: Execution | undefined;
  /** How many executions the trigger has started. */
  starts = 0;

  constructor(private readonly installation: Installation) {}

  /** Starts an execution as a trigger's `emit` does. */
  async start(items: INodeExecutionData[]): Promise<IRun> {
    this.starts += 1;
    if (this.installation.prunes) await this.prune();
    this.latest = this.create(MAIN, items);
    return await this.run(this.latest, false);
  }

  private async prune(): Promise<void> {
    const locations = [...this.executions.values()].map(
      ({ id, workflow }) => ({ type: 'execution', workflowId: workflow, executionId: id }) as const,
    );
    this.executions.clear();
    await Container.get(BinaryDataService).deleteMany(locations);
  }

  /** Resumes the latest execution. One that waits for a sub-workflow resumes only once that has ended. */
  async resume(execution = this.latest as Execution): Promise<IRun> {
    const { child } = execution;
    execution.child = undefined;
    if (child) {
      let ended = await this.resume(child);
      while (ended.waitTill) ended = await this.resume(child);
      const record = JSON.parse(execution.saved) as IRunExecutionData;
      const [waiting] = record.executionData?.nodeExecutionStack ?? [];
      const { error } = ended.data.resultData;
      const subExecution = { executionId: child.id, workflowId: child.workflow };
      if (waiting && error)
        waiting.metadata = { ...waiting.metadata, resumeError: error, subExecution };
      else if (waiting) waiting.data = { main: lastOutputOf(ended) };
      execution.saved = JSON.stringify(record);
    }
    return await this.run(execution, true);
  }

  private create(workflow: string, items: INodeExecutionData[], parent?: RelatedExecution) {
    const [node] = this.graphOf(workflow).nodes as [INode];
    const metadata = parent && { parentExecution: parent };
    const record = createRunExecutionData({
      executionData: {
        nodeExecutionStack: [{ node, data: { main: [items] }, source: null, metadata }],
      },
      parentExecution: parent,
    });
    const execution = {
      id: String((executionCount += 1)),
      workflow,
      saved: JSON.stringify(record),
    };
    this.executions.set(execution.id, execution);
    this.fresh.set(execution, record);
    return execution;
  }

  private graphOf(workflow: string): Graph {
    return structuredClone(this.installation.workflows[workflow] as Graph);
  }

  private async run(execution: Execution, resumes: boolean): Promise<IRun> {
    const { id, workflow: name } = execution;
    const { nodeTypes, credential } = this.installation;
    const mode = name === MAIN ? 'trigger' : 'integrated';
    const settings = { executionOrder: 'v1', timezone: 'UTC' } as const;
    const data = { ...this.graphOf(name), id: name, name, active: true, settings };
    const workflow = new Workflow({ ...data, nodeTypes });
    const record = resumes
      ? (JSON.parse(execution.saved) as IRunExecutionData)
      : (this.fresh.get(execution) as IRunExecutionData);
    const [first] = record.executionData?.nodeExecutionStack ?? [];
    if (first && !resumes) first.node = workflow.getNode(first.node.name) as INode;
    const hooks = new ExecutionLifecycleHooks(mode, id, data as never);
    hooks.addHandler('workflowExecuteAfter', (run) => {
      execution.saved = JSON.stringify(run.data);
    });
    announce(hooks);
    const additional = {
      hooks,
      executionId: id,
      binaryDataAccess: fileAccessRule(),
      restartExecutionId: resumes ? id : undefined,
      rootExecutionMode: name === MAIN || resumes ? undefined : 'trigger',
      executionTimeoutTimestamp: undefined,
      currentNodeExecutionIndex: Object.values(record.resultData.runData).flat().length,
      webhookWaitingBaseUrl: 'http://127.0.0.1/webhook-waiting',
      formWaitingBaseUrl: 'http://127.0.0.1/form-waiting',
      variables: this.installation.variables(),
      credentialsHelper: {
        getDecrypted: async () => credential,
        isCredentialUsableByNode: () => true,
        getParentTypes: () => [],
      },
      getRunExecutionData: async (other: string): Promise<unknown> =>
        JSON.parse(this.executions.get(other)?.saved ?? 'null') ?? undefined,
      executeWorkflow: (sub: { id: string }, _data: unknown, options: ExecuteWorkflowOptions) =>
        this.call(execution, sub.id, options),
    } as unknown as IWorkflowExecuteAdditionalData;
    const execute = new WorkflowExecute(additional, mode, record);
    const { suspends } = this.installation;
    // A worker suspends only its jobs. A sub-workflow is a job of its own once it has waited.
    if (suspends === 'after_nodes' && (name === MAIN || resumes))
      hooks.addHandler('nodeExecuteAfter', () => execute.suspend());
    if (suspends === 'at_start' && this.starts === 1)
      hooks.addHandler('workflowExecuteBefore', () => execute.suspend());
    return await execute.processRunExecutionData(workflow);
  }

  private async call(caller: Execution, workflowId: string, options: ExecuteWorkflowOptions) {
    const child = this.create(workflowId, options.inputData ?? [], options.parentExecution);
    (this.fresh.get(child) as IRunExecutionData).binaryDataAccess = options.binaryDataAccess;
    const ended = await this.run(child, false);
    const { error } = ended.data.resultData;
    const executionId = child.id;
    if (ended.waitTill) caller.child = child;
    if (!error) return { executionId, data: lastOutputOf(ended), waitTill: ended.waitTill };
    // As n8n's `objectToError` does, pass on a copy of the error.
    const copy = Object.assign({}, error, { executionId, workflowId }) as unknown as {
      node?: INode;
      message: string;
    };
    const thrown = copy.node
      ? new NodeOperationError(copy.node, copy as never, copy)
      : new Error(copy.message);
    throw Object.assign(thrown, { description: error.description, executionId, workflowId });
  }
}

function lastOutputOf({ data }: IRun): (INodeExecutionData[] | null)[] {
  const { runData, lastNodeExecuted = '' } = data.resultData;
  return runData[lastNodeExecuted]?.at(-1)?.data?.main ?? [null];
}

/** Passes an execution's events to the listeners of `@OnLifecycleEvent`, as n8n's `ModulesHooksRegistry` does. */
function announce(hooks: ExecutionLifecycleHooks): void {
  const subscriptions = Container.get<Subscriptions>(LifecycleMetadata).getHandlers();
  for (const { handlerClass, methodName, eventName } of subscriptions) {
    const listener = Container.get<Record<string, (event: object) => void>>(handlerClass);
    hooks.addHandler(eventName as 'workflowExecuteBefore', (first, executionData) =>
      listener[methodName]?.(
        eventName === 'workflowExecuteAfter'
          ? { runData: first }
          : { workflowInstance: first, executionData },
      ),
    );
  }
}
