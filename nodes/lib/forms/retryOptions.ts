import type { INode } from 'n8n-workflow';

import { ownValueAt, ValidationError } from '../../../src/internal';
import { behaviourOf, defaultOf } from './versions';

/** Reads a field under the trigger's Retries that allows no expression. Returns undefined if the user has not set it. */
export function retryOptionOf(trigger: INode, name: string): unknown {
  const retries = behaviourOf(trigger).hasSections ? ['retries'] : ['options', 'retries', 'values'];
  return ownValueAt(trigger.parameters, [...retries, name]);
}

/**
 * Reads Run Error Workflow.
 *
 * @throws ValidationError if a workflow's JSON has another value than the two choices
 */
export function reportsDeadLetters(trigger: INode): boolean {
  const chosen =
    retryOptionOf(trigger, 'runErrorWorkflow') ?? defaultOf(trigger, 'runErrorWorkflow');
  if (chosen === 'dead_letter' || chosen === 'failed_execution') return chosen === 'dead_letter';
  throw new ValidationError(
    'Run Error Workflow',
    'is not one of its choices',
    'Select For Each Dead Letter or For Each Failed Execution.',
  );
}
