import type { INode } from 'n8n-workflow';

import { ownValueAt } from '../../../src/internal';
import { behaviourOf } from './versions';

/** Reads a field under the trigger's Retries that allows no expression. Returns undefined if the user has not set it. */
export function retryOptionOf(trigger: INode, name: string): unknown {
  const retries = behaviourOf(trigger).hasSections ? ['retries'] : ['options', 'retries', 'values'];
  return ownValueAt(trigger.parameters, [...retries, name]);
}
