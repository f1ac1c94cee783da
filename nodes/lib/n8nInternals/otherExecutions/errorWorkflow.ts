import type { IExecutionContext, WorkflowExecuteMode } from 'n8n-workflow';

import { n8nSetting } from '../access/environment';
import { n8nService } from '../access/services';
import { wrapMethod } from '../access/wrapMethod';
import { ownership } from '../runningExecution/execution';
import { type StoredWorkflow, workflowStore } from './subExecutions';

/*
 * Starts and skips error workflows, for which n8n has no API: a trigger's `emitError` stops the trigger, and
 * `saveFailedExecution` passes no execution and cannot be awaited.
 *
 * n8n starts every error workflow with one method, in the process in which the execution has failed. That method also
 * checks the caller policy.
 */

/** The item that an Error Trigger outputs. It has no `execution` if a trigger has failed. */
export interface ErrorItem {
  readonly execution?: {
    readonly id?: string | undefined;
    readonly url: string;
    readonly error: object;
    readonly lastNodeExecuted: string;
    readonly mode: WorkflowExecuteMode;
    readonly executionContext?: Partial<IExecutionContext> | undefined;
  };
  readonly workflow: { readonly id: string; readonly name?: string | undefined };
  /** Only the item of a dead letter has this. It is never skipped, even by the filter of a release that was replaced. */
  readonly task?: object;
}

interface Executions {
  executeErrorWorkflow(errorWorkflow: string, item: ErrorItem, project: object): Promise<void>;
}

const executions = () => n8nService<Executions>('WorkflowExecutionService');

/** Returns the ID of the workflow that handles a workflow's errors: the one in its settings, or else itself. */
export function errorWorkflowOf(
  workflow: Pick<StoredWorkflow, 'id' | 'nodes' | 'settings'>,
): string | undefined {
  const errorTrigger = n8nSetting('NODES_ERROR_TRIGGER_TYPE') ?? 'n8n-nodes-base.errorTrigger';
  const hasOwn = workflow.nodes.some(({ type }) => type === errorTrigger);
  return workflow.settings?.errorWorkflow || (hasOwn ? workflow.id : undefined);
}

let isFiltered = false;

/**
 * Makes this process skip each error workflow for which `skips` resolves to true. Only the first call has an effect.
 *
 * @returns false, and skips nothing, if `startErrorWorkflow` cannot work in this n8n
 */
export function filterErrorWorkflows(
  skips: (errorWorkflow: string, item: ErrorItem) => Promise<boolean>,
): boolean {
  if (isFiltered) return true;
  const service = executions();
  if (!service?.executeErrorWorkflow) return false;
  if (!ownership()?.getWorkflowProjectCached || !workflowStore()?.get) return false;
  isFiltered = wrapMethod(service, 'executeErrorWorkflow', async (given, original) => {
    const [errorWorkflow, item] = given as [string, ErrorItem];
    const isSkipped = !item.task && (await skips(errorWorkflow, item).catch(() => false));
    return isSkipped ? undefined : await original();
  });
  return isFiltered;
}

/**
 * Starts an error workflow, and resolves once n8n has created its execution. If that workflow is not published or may
 * not be called, n8n logs the reason.
 *
 * @throws if n8n has failed to start it
 */
export async function startErrorWorkflow(errorWorkflow: string, item: ErrorItem): Promise<void> {
  const project = (await ownership()?.getWorkflowProjectCached?.(item.workflow.id)) ?? {};
  const errors: unknown[] = [];
  // The method catches its errors, and only passes them to the service's error reporter.
  const errorReporter = { value: { error: (error: unknown) => errors.push(error) } };
  const service = Object.create(executions() ?? {}, { errorReporter }) as Executions;
  await service.executeErrorWorkflow(errorWorkflow, item, project);
  if (errors.length > 0) throw errors[0];
}
