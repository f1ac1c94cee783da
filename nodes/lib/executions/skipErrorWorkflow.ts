import type { IExecuteFunctions, INode, ITriggerFunctions } from 'n8n-workflow';

import { MINUTE_MS } from '../../../src/internal';
import { reportsDeadLetters } from '../forms/retryOptions';
import { reportMissing } from '../n8nInternals/access/report';
import { isTaskTrigger } from '../n8nInternals/access/triggerType';
import { readExecutionAndCallers } from '../n8nInternals/otherExecutions/callChain';
import {
  type ErrorItem,
  errorWorkflowOf,
  filterErrorWorkflows,
} from '../n8nInternals/otherExecutions/errorWorkflow';
import { flowContextOf, waitingCallerOf } from '../n8nInternals/otherExecutions/executionRecord';
import { readWorkflow } from '../n8nInternals/otherExecutions/subExecutions';
import { flowIn, graphOf, type WorkflowGraph } from '../n8nInternals/runData/nodeRuns';
import { afterExecution, workflowSettings } from '../n8nInternals/runningExecution/execution';
import { runningExecution } from './runningCalls';
import { kindOf, targetsOf } from './workflowGraph';

/*
 * Keeps a task's failed execution from starting the error workflow if its trigger will start that workflow for the dead
 * letter (`reportDeadLetter.ts`). The published workflow decides, not the execution's snapshot: after a long wait, the
 * trigger that settles the task may have other settings. In case of doubt, the error workflow runs.
 */

/** Applies the rule in this process. Returns false if this n8n does not allow that. */
export const skipEarlyFailures = (): boolean => filterErrorWorkflows(isLeftToTrigger);

/**
 * Applies the trigger's Run Error Workflow option in this process. Returns true if failed executions now skip the error
 * workflow, so that the trigger must start it for each dead letter.
 */
export function takeOverErrorWorkflow(context: ITriggerFunctions | IExecuteFunctions): boolean {
  if (!reportsDeadLetters(context.getNode())) return false;
  if (skipEarlyFailures()) return true;
  const { id } = context.getWorkflow();
  if (errorWorkflowOf({ ...graphOf(context), id, settings: workflowSettings(context) }))
    reportMissing(context, 'error_workflow');
  return false;
}

async function isLeftToTrigger(errorWorkflow: string, item: ErrorItem): Promise<boolean> {
  const { id, mode, executionContext } = item.execution ?? {};
  const trigger = executionContext?.triggerNode;
  if (!id || (trigger ? !isTaskTrigger(trigger.type) : mode !== 'trigger')) return false;

  // n8n may have deleted the record of a failed execution. Only a sub-workflow needs it, to find its task.
  const chain = await readExecutionAndCallers(id);
  const root = mode === 'integrated' ? chain.at(-1) : { mode, workflowId: item.workflow.id };
  if (root?.mode !== 'trigger') return false;
  if (completed.has(id) || chain.some(({ record }) => flowIn(record)[COMPLETED])) return false;

  const workflow = await readWorkflow(root.workflowId);
  if (!workflow?.isPublished || errorWorkflowOf(workflow) !== errorWorkflow) return false;
  // n8n does not name the trigger of an execution that could not start, or whose worker has died.
  const starters = trigger
    ? workflow.nodes.filter(({ name }) => name === trigger.name)
    : possibleStarters(workflow);
  return (
    starters.length > 0 &&
    starters.every((node) => isTaskTrigger(node.type) && !node.disabled && reportsDeadLetters(node))
  );
}

/** The common triggers whose executions have another mode than `trigger`. */
const OTHER_MODES = ['errorTrigger', 'executeWorkflowTrigger', 'manualTrigger', 'webhook'];

/** Returns the nodes that may have started an execution in the mode `trigger`. */
function possibleStarters(workflow: WorkflowGraph): INode[] {
  const next = ({ name }: INode) => targetsOf(workflow, name, true);
  const withInput = new Set(workflow.nodes.flatMap(next));
  return workflow.nodes.filter(
    (node) =>
      !node.disabled &&
      next(node).length > 0 &&
      !withInput.has(node.name) &&
      !OTHER_MODES.includes(kindOf(node)),
  );
}

/**
 * The executions that have completed a task, by ID. The flag in the flow context survives a Wait node, but a worker
 * starts the error workflow before it saves the execution.
 */
const completed = new Set<string>();
const COMPLETED = 'agentSwarmCompleted';

/** Lets a later failure of this execution or its callers start the error workflow, because no dead letter will follow. */
export function noteCompletion(context: Pick<IExecuteFunctions, 'getExecutionId'>): void {
  const flow = flowContextOf(context);
  if (!flow || flow[COMPLETED]) return;
  flow[COMPLETED] = true;
  const id = context.getExecutionId();
  completed.add(id);
  afterExecution(context, ({ data }) => {
    // n8n starts the error workflow without waiting for it.
    if (data.resultData.error) setTimeout(() => completed.delete(id), MINUTE_MS).unref();
    else completed.delete(id);
    return Promise.resolve();
  });
  const caller = runningExecution(waitingCallerOf(context));
  if (caller) noteCompletion(caller);
}
