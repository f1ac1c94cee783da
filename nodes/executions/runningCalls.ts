import type { IExecuteFunctions } from 'n8n-workflow';

import { waitingCallerOf } from '../internals/executionRecord';
import { kindOf } from './workflowGraph';

/** The contexts of the running Execute Workflow nodes at which a retry could continue, by execution ID. */
const calls = new Map<string, IExecuteFunctions>();

/** Runs a node, and lets `callingNodeOf` find it meanwhile if it calls a sub-workflow. */
export async function trackCall<T>(context: IExecuteFunctions, run: () => Promise<T>): Promise<T> {
  if (kindOf(context.getNode()) !== 'executeWorkflow') return await run();
  const execution = context.getExecutionId();
  calls.set(execution, context);
  return await run().finally(() => calls.delete(execution));
}

/** Returns the context of the node that waits for this sub-workflow, if a retry could continue there. */
export const callingNodeOf = (context: object): IExecuteFunctions | undefined =>
  calls.get(waitingCallerOf(context) ?? '');
