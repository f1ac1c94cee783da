import type { IExecuteFunctions, IRunExecutionData, NodeExecutionHint } from 'n8n-workflow';

import { additionalData, undeclared } from '../access/context';
import { reportMissing } from '../access/report';
import { afterNode } from '../runningExecution/execution';

/* Gives an execution whose trigger is running the state of an earlier execution. */

const RESTORED = 'This node did not run again. Its output is from execution ';

/** Reports a missing internal. */
export function canRestore(context: IExecuteFunctions): boolean {
  const { runExecutionData: record, workflow } = undeclared(context);
  const { nodeExecutionStack, waitingExecution, contextData } = record?.executionData ?? {};
  const isPresent =
    Array.isArray(nodeExecutionStack) &&
    Boolean(waitingExecution && contextData && record?.resultData?.runData && workflow?.nodes) &&
    typeof additionalData(context).currentNodeExecutionIndex === 'number';
  if (!isPresent) reportMissing(context, 'execution_state');
  return isPresent;
}

/**
 * Takes over the node runs and the context data of `saved` at once, and its pending nodes when the trigger has run. What
 * this execution has already put in its flow context stays. Call `takeOwnNodes` first.
 *
 * @param execution the ID of `saved`
 */
export function restore(
  context: IExecuteFunctions,
  saved: IRunExecutionData,
  execution: string,
): void {
  const { runExecutionData: own, workflow } = undeclared(context);
  const [state, earlier] = [own?.executionData, saved.executionData];
  if (!own || !state || !earlier) return;
  const trigger = context.getNode().name;
  const runs = Object.values(saved.resultData.runData).flat().filter(Boolean);
  const hint: NodeExecutionHint = { message: `${RESTORED}${execution}.`, location: 'outputPane' };
  for (const run of runs) {
    const { data, hints = [] } = run;
    if (data?.main && !hints.some(({ message }) => message.startsWith(RESTORED)))
      run.hints = [hint, ...hints];
  }
  Object.assign(own.resultData.runData, saved.resultData.runData, { [trigger]: [] });
  // This is `$execution.customData`.
  own.resultData.metadata = saved.resultData.metadata;
  const flow = { ...earlier.contextData.flow, ...state.contextData.flow };
  Object.assign(state.contextData, earlier.contextData, { flow });
  additionalData(context).currentNodeExecutionIndex =
    1 + runs.reduce((last, run) => Math.max(last, run.executionIndex), 0);

  for (const entry of earlier.nodeExecutionStack) {
    const node = workflow?.nodes?.[entry.node.name];
    // n8n marks a tool in the workflow when an agent calls it. A sub-agent's later steps are read from there, and its
    // caller would get an empty reply without the mark.
    if (node) node.rewireOutputLogTo ??= entry.node.rewireOutputLogTo;
    // `endWithError` and a wait change these settings of a saved node.
    const { onError, continueOnFail, retryOnFail, disabled } = node ?? {};
    entry.node = { ...entry.node, onError, continueOnFail, retryOnFail, disabled };
  }
  // n8n has put the trigger's successors on the stack by the time it calls this hook.
  afterNode(context, (node) => {
    if (node === trigger) {
      state.nodeExecutionStack.splice(0, Infinity, ...earlier.nodeExecutionStack);
      state.waitingExecution = earlier.waitingExecution;
      state.waitingExecutionSource = earlier.waitingExecutionSource;
    }
    return Promise.resolve();
  });
}
