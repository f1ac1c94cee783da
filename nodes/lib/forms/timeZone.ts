import type { IExecuteFunctions, INode } from 'n8n-workflow';

import { isTimeZone, UTC } from '../../../src/internal';
import { behaviourOf } from './versions';

/**
 * Returns the time zone in which daily and monthly budgets reset. Falls back to UTC if the workflow's time zone is not
 * recognised.
 *
 * @param node the node whose version is checked
 */
export function budgetTimeZone(
  context: Pick<IExecuteFunctions, 'getNode'> & Partial<Pick<IExecuteFunctions, 'getTimezone'>>,
  node: INode = context.getNode(),
): string {
  const timeZone = behaviourOf(node).usesWorkflowTimeZone ? context.getTimezone?.() : undefined;
  return timeZone && isTimeZone(timeZone) ? timeZone : UTC;
}
