import * as n8nWorkflow from 'n8n-workflow';
import type {
  IExecuteFunctions,
  ISupplyDataFunctions,
  ITriggerFunctions,
  WorkflowExecuteMode,
} from 'n8n-workflow';

import type { InternalId } from './access/catalog';
import { additionalData, undeclared } from './access/context';
import { n8nVersion } from './access/environment';
import { CANCELLATION } from './access/n8nTexts';
import { reportMissing, type ReportContext } from './access/report';
import { isTaskTrigger } from './access/triggerType';
import {
  canRestartTriggers,
  canRestoreFailedTriggers,
  usesPublicationService,
} from './instance/publication';
import { isEngine2 } from './runningExecution/engine';
import { canFollowExecution, retriedExecution } from './runningExecution/execution';
import { hasExecutionEvents, hearsExecutions, signingSecretOf } from './runningExecution/lifecycle';

/*
 * This package relies on n8n internals. These functions check at run time that the internals exist, with one function
 * per entry point. They only read properties, and never throw.
 */

/** Whether each undocumented n8n API that the package relies on is available, by ID. */
type Presence = Partial<Record<InternalId, boolean>>;

function report(context: ReportContext, presence: Presence): void {
  for (const [id, isPresent] of Object.entries(presence)) {
    if (!isPresent) reportMissing(context, id as InternalId);
  }
}

/** Checks the n8n internals that Agent Swarm Trigger needs when it starts to consume its queue. */
export function checkActivation(context: ITriggerFunctions): void {
  report(context, {
    execution_lookup: canLookUpExecutions(context),
    resume_url: typeof additionalData(context).webhookWaitingBaseUrl === 'string',
    cancellation_errors: Object.values(CANCELLATION).every((name) => name in n8nWorkflow),
    // Without the publication service, n8n keeps no workflow published whose trigger has failed.
    failed_triggers:
      !usesPublicationService() || (canRestartTriggers() && canRestoreFailedTriggers()),
  });
}

/**
 * Checks the n8n internals that a task's execution needs. Called at the start of the execution, in the process that
 * runs it.
 */
export function checkExecutionStart(context: IExecuteFunctions): void {
  const { runExecutionData: record, workflow, executeData } = undeclared(context);
  const data = additionalData(context);
  const { name } = context.getNode();
  checkNode(context);
  report(context, {
    workflow_nodes: workflow?.nodes?.[name] !== undefined && executeData?.node?.name === name,
    // Check only that the property exists, because its value is undefined in a workflow without a timeout.
    execution_timeout: 'executionTimeoutTimestamp' in data,
    ...(record && {
      execution_mode: record.executionData?.runtimeData?.source !== undefined,
      resume_token: record.resumeToken !== undefined || predatesResumeToken(),
    }),
  });
  if (data.hooks && !data.hooks.workflowData) reportMissing(context, 'execution_timeout');
}

/** Returns whether metering can follow a task into other executions. An n8n that is too old for that is not reported. */
export function checkExecutionEvents(context: IExecuteFunctions): boolean {
  if (!hasExecutionEvents()) return false;
  const isPresent = hearsExecutions(context) && signingSecretOf(context) !== undefined;
  report(context, { execution_events: isPresent });
  return isPresent;
}

const predatesResumeToken = (): boolean => /^2\.(\d|1[0-3])\./.test(n8nVersion() ?? '');

/** The modes of executions that can work on a task. */
const TASK_MODES: readonly WorkflowExecuteMode[] = ['trigger', 'retry', 'integrated'];

/** Checks the n8n internals that all of this package's nodes need. Called whenever such a node runs. */
export function checkNode(context: IExecuteFunctions | ISupplyDataFunctions): void {
  const mode = context.getMode();
  // Skip the checks if the node runs outside an execution, as the tools of an MCP Server Trigger do: they run inside
  // the trigger's webhook handler.
  if (!TASK_MODES.includes(mode) && !canFollowExecution(context)) return;
  // Skip the checks on n8n's "Engine v2", which has none of these internals. Nodes that need them already refuse to
  // run on that engine.
  if (isEngine2(context)) return;
  const record = undeclared(context).runExecutionData;
  const rootMode =
    additionalData(context).rootExecutionMode ?? record?.parentExecution?.executionContext?.source;
  // `rootMode` is the mode of the top-level execution. It is required only if a task called this sub-workflow. Other
  // callers, such as MCP tools, never provide it.
  const rootTrigger = context.getExecutionContext?.()?.triggerNode?.type;
  const isCalledByTask = mode === 'integrated' && isTaskTrigger(rootTrigger);
  report(context, {
    execution_hooks: canFollowExecution(context),
    execution_record: record?.resultData?.runData !== undefined,
    execution_mode: !isCalledByTask || rootMode !== undefined,
  });
}

/**
 * Checks that n8n exposes which execution a manual retry repeats; n8n 2.0 does not. The retry needs this to derive the
 * same task IDs as the original execution, or its tasks are not deduplicated.
 */
export function checkRetry(context: ReportContext & Pick<IExecuteFunctions, 'getMode'>): void {
  if (context.getMode() !== 'retry') return;
  const original = undeclared(context).runExecutionData?.resumeToken ?? retriedExecution(context);
  report(context, { execution_retry: original !== undefined });
}

/**
 * Checks the n8n internals that a sub-node, such as a chat model, needs. Called when the sub-node supplies its data.
 */
export function checkSubNode(context: ISupplyDataFunctions): void {
  checkNode(context);
  report(context, { parent_node: undeclared(context).parentNode !== undefined });
}

/** Whether the records of other executions can be read, such as that of a sub-workflow's caller. */
export const canLookUpExecutions = (context: object): boolean =>
  typeof additionalData(context).getRunExecutionData === 'function';
