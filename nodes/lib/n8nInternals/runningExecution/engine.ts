import type { IExecuteFunctions, ITriggerFunctions, WorkflowExecuteMode } from 'n8n-workflow';

import { fieldsIn, messageOf, ValidationError } from '../../../../src/internal';
import { triggerErrorOf } from '../../forms/errors';
import { undeclared } from '../access/context';
import { wordingsOf } from '../access/n8nTexts';
import { workflowSettings } from './execution';

/*
 * Detects and rejects n8n's Engine v2, which neither tells a trigger how its execution ended nor resumes a waiting
 * execution (observed in n8n 2.40).
 */

/**
 * The execution modes that can use Engine v2. Sub-workflows, error workflows and retries always run on the default
 * engine.
 */
const MODES: readonly WorkflowExecuteMode[] = ['manual', 'webhook', 'trigger'];

export const engine2Error = (): ValidationError =>
  new ValidationError(
    'This workflow',
    "is set to n8n's Engine v2, which Agent Swarm does not support",
    'Switch it back to the default engine (workflow setting engineType: v1), then unpublish and publish it. Its tasks wait in RabbitMQ until then.',
  );

type EngineContext = Pick<IExecuteFunctions, 'getMode' | 'getWorkflowSettings'>;

/**
 * Workflow settings objects that are out of date, because the workflow has since been switched to n8n's Engine v2. n8n
 * keeps giving the trigger the old object, even on a restart, until the workflow is republished. This set lets a
 * restarted trigger detect the switch anyway.
 */
const outdatedSettings = new WeakSet<object>();

export function isEngine2(context: EngineContext): boolean {
  if (outdatedSettings.has(undeclared(context).workflow?.settings ?? context)) return true;
  return workflowSettings(context).engineType === 'v2' && MODES.includes(context.getMode());
}

/** @throws ValidationError when the workflow runs on Engine v2 */
export function refuseEngine2(context: EngineContext): void {
  if (isEngine2(context)) throw engine2Error();
}

/** Whether n8n rejected an execution because the workflow was switched to Engine v2 while its trigger was running. */
export const isEngine2Rejection = (error: unknown): boolean =>
  wordingsOf('engine2').some((text) => messageOf(error).startsWith(text));

/** Whether a policy of n8n 3, such as an execution limit, has refused an execution. */
export const isPolicyRefusal = (error: unknown): boolean =>
  wordingsOf('policyRefusal').some((marker) => fieldsIn(error)[marker] === true);

/**
 * Stops the trigger with an error after n8n's unsupported Engine v2 has refused to run an execution. Automatic
 * restarts of the trigger then fail until the workflow is republished.
 */
export function stopForEngine2(context: ITriggerFunctions): void {
  if (isEngine2(context)) return;
  outdatedSettings.add(undeclared(context).workflow?.settings ?? context);
  context.emitError(triggerErrorOf(context, engine2Error()));
}
