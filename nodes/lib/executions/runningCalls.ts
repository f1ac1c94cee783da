import type { IExecuteFunctions } from 'n8n-workflow';

import { waitingCallerOf } from '../n8nInternals/otherExecutions/executionRecord';
import { isCall } from '../n8nInternals/runData/ownErrors';
import { afterExecution, executionKey } from '../n8nInternals/runningExecution/execution';

/* Lets a sub-workflow find its callers. Maps in memory are enough, because it runs in its caller's process. */

type Tracked = Pick<IExecuteFunctions, 'getExecutionId'>;

/** A context of each running execution of a task, by execution ID. */
const executions = new Map<string, Tracked>();

/** Lets `runningExecution` find this execution until it ends. Returns false if it is already tracked. */
export function trackExecution(context: Tracked): boolean {
  const id = context.getExecutionId();
  if (executionKey(executions.get(id) ?? {}) === executionKey(context)) return false;
  executions.set(id, context);
  afterExecution(context, () => Promise.resolve(void executions.delete(id)));
  return true;
}

export const runningExecution = (id = ''): Tracked | undefined => executions.get(id);

/** The contexts of the running Execute Workflow nodes at which a retry could continue, by execution ID. */
const calls = new Map<string, IExecuteFunctions>();

/** Runs a node, and lets `callingNodeOf` find it meanwhile if it calls a sub-workflow. */
export async function trackCall<T>(context: IExecuteFunctions, run: () => Promise<T>): Promise<T> {
  if (!isCall(context.getNode().type)) return await run();
  const execution = context.getExecutionId();
  calls.set(execution, context);
  return await run().finally(() => calls.delete(execution));
}

/** Returns the context of the node that waits for this sub-workflow, if a retry could continue there. */
export const callingNodeOf = (context: object): IExecuteFunctions | undefined =>
  calls.get(waitingCallerOf(context) ?? '');
