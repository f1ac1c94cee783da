import type { INode } from 'n8n-workflow';

import { isBlank } from '../../../src/internal';
import { defaultOf } from './versions';

/** Whether this value of a trigger's Parallel Tasks means automatic. An empty field has the default of its version. */
export function isAutomatic(trigger: Pick<INode, 'typeVersion'>, value: unknown): boolean {
  if (isBlank(value)) return isBlank(defaultOf(trigger, 'prefetch'));
  return typeof value === 'string' && /^auto(matic)?$/i.test(value.trim());
}
