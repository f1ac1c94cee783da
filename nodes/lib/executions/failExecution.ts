import type { IExecuteFunctions, INodeType } from 'n8n-workflow';

import { perObject } from '../../../src/internal';
import { withExecute } from '../n8nInternals/access/withExecute';
import { readCallers, flowContextOf } from '../n8nInternals/otherExecutions/executionRecord';
import { executionKey, failBeforeNextNode } from '../n8nInternals/runningExecution/execution';
import { replaceNodeTypes } from '../n8nInternals/runningExecution/nodeTypes';
import { endWithError } from '../n8nInternals/runningExecution/workflowNodes';
import { digestsIn } from './runDigests';
import { runningExecution, trackCall, trackExecution } from './runningCalls';

/* Forces a running execution to fail, even if its nodes or agents would catch a thrown error and continue. */

const fatalErrors = new WeakMap<object, Error>();

/** Registers this execution, so that calling `failExecution` in one of its sub-workflows fails it too. */
export function registerCaller(context: Pick<IExecuteFunctions, 'getExecutionId'>): void {
  const isNew = trackExecution(context);
  if (isNew && digestsIn(flowContextOf(context))) makeInterruptible(context);
}

const interruptibleExecutions = new WeakSet<object>();

/** Applies `interruptible` to the nodes that this execution runs from now on. */
export function makeInterruptible(context: object): void {
  const key = executionKey(context);
  if (!key || interruptibleExecutions.has(key)) return;
  interruptibleExecutions.add(key);
  replaceNodeTypes(context, interruptible);
}

/**
 * Makes a node fail if `failExecution` is called while it runs, so that the next attempt continues at that node. If the
 * execution only failed afterwards, the kept output would contain the interruption as a result, such as that of a tool.
 */
const interruptible = perObject((type: INodeType) =>
  withExecute(type, async (context, run) => {
    const earlier = fatalErrorOf(context);
    const output = await (earlier ? Promise.reject(earlier) : trackCall(context, run)).finally(
      () => {
        if (fatalErrorOf(context)) endWithError(context, context.getNode().name);
      },
    );
    const error = fatalErrorOf(context);
    if (error) throw error;
    return output;
  }),
);

/** Fails this execution before its next node starts. In a sub-workflow, also fails the calling task's execution. */
export async function failExecution(
  context: Pick<IExecuteFunctions, 'getExecutionContext' | 'getExecutionDataById'>,
  error: Error,
): Promise<void> {
  fail(context, error);
  for await (const { id } of readCallers(context)) fail(runningExecution(id) ?? {}, error);
}

/** Returns the error passed to `failExecution`, if any, so that a node that is still running can stop too. */
export const fatalErrorOf = (context: object): Error | undefined =>
  fatalErrors.get(executionKey(context) ?? {});

function fail(context: object, error: Error): void {
  const key = executionKey(context);
  if (!key || fatalErrors.has(key)) return;
  fatalErrors.set(key, error);
  failBeforeNextNode(context, error);
}
