import type { ITriggerFunctions } from 'n8n-workflow';

import { type FailedTask, fieldsIn, messageOf, sleep } from '../../../src/internal';
import { n8nNumber } from '../n8nInternals/access/environment';
import {
  type ErrorItem,
  errorWorkflowOf,
  startErrorWorkflow,
} from '../n8nInternals/otherExecutions/errorWorkflow';
import { readExecution, readWorkflow } from '../n8nInternals/otherExecutions/subExecutions';

const MAX_STARTS = 10;
const RETRY_MS = 3000;

/**
 * Starts the workflow's error workflow, if it has any, for a dead letter. Never rejects.
 *
 * Waits for as long as n8n's database is unavailable. Other obstacles, such as a hook that rejects the workflow, may be
 * permanent, and must not hold up the queue forever.
 */
export async function reportDeadLetter(
  context: ITriggerFunctions,
  failed: FailedTask,
): Promise<void> {
  const { id = '' } = context.getWorkflow();
  for (let starts = 0; ; await sleep(RETRY_MS)) {
    try {
      // Read the settings each time, because n8n does not restart a trigger when they change.
      const workflow = await readWorkflow(id);
      const errorWorkflow = workflow && errorWorkflowOf(workflow);
      if (!errorWorkflow) return;
      // As in n8n, a user's stop is not an error. A workflow timeout during a wait can look the same, however.
      const timeout = workflow.settings?.executionTimeout ?? n8nNumber('EXECUTIONS_TIMEOUT') ?? 0;
      if (failed.task.reason === 'canceled_by_user' && timeout <= 0) return;
      const item = await readErrorItem(context, { id, name: workflow.name }, failed);
      starts += 1;
      return await startErrorWorkflow(errorWorkflow, item);
    } catch (error) {
      if (starts < MAX_STARTS) continue;
      const problem = `The error workflow could not be started: ${messageOf(error)}`;
      return context.logger.error(`Agent Swarm: ${headlineOf(failed)}. ${problem}`);
    }
  }
}

function headlineOf({ task }: FailedTask): string {
  const subject = task.task_id === null ? 'A message' : `Task "${task.task_id}"`;
  return `${subject} in queue "${task.queue}" failed`;
}

/** Returns the item that n8n would pass for the task's last execution, with the task added. */
async function readErrorItem(
  context: ITriggerFunctions,
  workflow: ErrorItem['workflow'],
  failed: FailedTask,
): Promise<ErrorItem> {
  const id = failed.execution ?? undefined;
  const saved = id ? await readExecution(id) : undefined;
  // The ID may come from another n8n that consumes the same queue.
  const record = saved?.workflow.id === workflow.id ? saved.record : undefined;
  const { error, lastNodeExecuted } = record?.resultData ?? {};
  const node = failed.node ?? lastNodeExecuted ?? context.getNode().name;
  const { version, establishedAt, source, triggerNode, redaction } =
    record?.executionData?.runtimeData ?? {};
  return {
    execution: {
      id,
      url: `${context.getInstanceBaseUrl()}workflow/${workflow.id}/executions/${id ?? ''}`,
      error: {
        name: failed.error ?? 'Error',
        node: { name: node },
        httpCode: failed.httpStatus?.toString(),
        timestamp: Date.now(),
        ...fieldsIn(error),
        message: `${headlineOf(failed)}: ${failed.message}`,
      },
      lastNodeExecuted: (error && lastNodeExecuted) ?? node,
      mode: 'trigger',
      // The error workflow inherits this context, which therefore omits the execution's credentials.
      executionContext: version && { version, establishedAt, source, triggerNode, redaction },
    },
    workflow,
    task: failed.task,
  };
}
