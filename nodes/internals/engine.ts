import type { IExecuteFunctions, ITriggerFunctions, WorkflowExecuteMode } from 'n8n-workflow';

import { messageOf, ValidationError } from '../../src';
import { triggerErrorOf } from '../shared/errors';
import { undeclared } from './context';
import { workflowSettings } from './execution';

/* n8n's Engine 2.0 neither tells a trigger how its execution ended nor resumes a waiting execution (seen in 2.40). */

/** n8n runs sub-workflows, error workflows and retries on the default engine, whatever the setting says. */
const MODES: readonly WorkflowExecuteMode[] = ['manual', 'webhook', 'trigger'];

export const engine2Error = (): ValidationError =>
  new ValidationError(
    'This workflow',
    "is set to n8n's Engine 2.0, which Agent Swarm does not support",
    'Switch it back to the default engine (workflow setting engineType: v1), then unpublish and publish it. Its tasks wait in RabbitMQ until then.',
  );

type EngineContext = Pick<IExecuteFunctions, 'getMode' | 'getWorkflowSettings'>;

/**
 * Settings that predate a switch to Engine 2.0. n8n does not restart a trigger when the settings of its workflow change,
 * and after an error restarts it with the same outdated object. Publishing the workflow again creates a new one.
 */
const outdatedSettings = new WeakSet<object>();

export function isEngine2(context: EngineContext): boolean {
  if (outdatedSettings.has(undeclared(context).workflow?.settings ?? context)) return true;
  return workflowSettings(context).engineType === 'v2' && MODES.includes(context.getMode());
}

/** @throws ValidationError when the workflow runs on Engine 2.0 */
export function refuseEngine2(context: EngineContext): void {
  if (isEngine2(context)) throw engine2Error();
}

/** Whether n8n rejected an execution because the workflow was switched to Engine 2.0 while its trigger was running. */
export const isEngine2Rejection = (error: unknown): boolean =>
  messageOf(error).startsWith('Engine 2.0 ');

/** After such a rejection: makes n8n stop the trigger and show the error, and refuses its restarts. */
export function stopForEngine2(context: ITriggerFunctions): void {
  if (isEngine2(context)) return;
  outdatedSettings.add(undeclared(context).workflow?.settings ?? context);
  context.emitError(triggerErrorOf(context, engine2Error()));
}
