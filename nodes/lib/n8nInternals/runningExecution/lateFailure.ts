import type { IExecuteData, IExecuteFunctions, IRun, NodeOperationError } from 'n8n-workflow';

import { additionalData, undeclared } from '../access/context';
import { reportMissing } from '../access/report';
import { afterNode } from './execution';

/*
 * Fails an execution after its last node. n8n has no API for this: a node that throws ends the execution at once.
 *
 * n8n passes one result object to the handlers of `workflowExecuteAfter`, and then returns it to the execution's caller
 * (observed in n8n 2.40). A handler that runs before n8n's own can therefore turn a success into a failure.
 *
 * Handlers do not survive a Wait node or a manual retry, but the stack of pending nodes does. An execution that is
 * saved gets a "reminder" at the bottom of its stack: one more run of the node, which only registers the handler again.
 */

const REMINDER = 'agentSwarmFailsLate';

export const isReminder = ({ metadata }: Partial<IExecuteData>): boolean =>
  REMINDER in (metadata ?? {});

/** The executions in which `failAtEnd` has registered its handler, each identified by its list of handlers. */
const registered = new WeakSet<object>();

/**
 * Makes the execution fail once all of its nodes have run. Does nothing when a single step is tested in the editor,
 * where the failure would hide the output that the user wants to see.
 *
 * @param errorOf called at the end of the execution
 */
export function failAtEnd(context: IExecuteFunctions, errorOf: () => NodeOperationError): void {
  const { runExecutionData: record, executeData } = undeclared(context);
  const handlers = additionalData(context).hooks?.handlers?.workflowExecuteAfter;
  const stack = record?.executionData?.nodeExecutionStack;
  if (!handlers || !stack) return reportMissing(context, 'execution_end');
  if (record.startData?.destinationNode || registered.has(handlers)) return;
  registered.add(handlers);
  const reminder = {
    node: { ...context.getNode(), alwaysOutputData: false },
    data: { main: [[{ json: {} }]] },
    source: executeData?.source ?? null,
    // `nodeWasResumed` keeps n8n from telling the editor that the node has started.
    metadata: { [REMINDER]: true, nodeWasResumed: true },
  };
  handlers.unshift((run) => {
    if (!stack.some(isReminder)) stack.push(reminder);
    if (isFinished(run)) fail(run, errorOf());
  });
}

/** Checks `finished`, because n8n 2.0 leaves a successful execution in status `running`. */
const isFinished = (run: IRun): boolean =>
  (run as { readonly finished?: boolean }).finished === true;

const failedLate = new WeakSet<IRun>();

/** Whether an execution has run all its nodes, and fails only through `failAtEnd`. Holds before and after that handler. */
export function failsOnlyAtEnd(context: object, run: IRun): boolean {
  const handlers = additionalData(context).hooks?.handlers?.workflowExecuteAfter ?? [];
  return failedLate.has(run) || (registered.has(handlers) && isFinished(run));
}

function fail(run: IRun, error: NodeOperationError): void {
  failedLate.add(run);
  Object.assign(run, { status: 'error', finished: false });
  // Store the error as n8n does, as a plain object. The message and stack of an Error would not be saved.
  const { message, stack } = error;
  run.data.resultData.error = Object.assign({}, error, { message, stack });
  // The editor and error workflows name `lastNodeExecuted` as the node that failed.
  run.data.resultData.lastNodeExecuted = error.node.name;
}

/**
 * Returns whether this run of the node is a reminder, in which the node must call `failAtEnd` and output no items. The
 * run is then removed from the execution's record, or `$('Node').all()` would read it instead of the node's real run.
 */
export function takeReminder(context: IExecuteFunctions): boolean {
  const { runExecutionData: record, executeData } = undeclared(context);
  if (!executeData || !isReminder(executeData)) return false;
  const runs = record?.resultData.runData[context.getNode().name] ?? [];
  const { length } = runs;
  let isRemoved = false;
  afterNode(context, () => {
    if (!isRemoved) runs.length = length;
    isRemoved = true;
    return Promise.resolve();
  });
  return true;
}
