import type { IExecuteFunctions, INode } from 'n8n-workflow';

import { isTimeZone, UTC } from '../../src/internal';

/**
 * Returns the time zone in which daily and monthly budgets reset. Node versions 3 and later use the workflow's time
 * zone, or UTC if that zone is not recognised. Earlier versions always use UTC.
 *
 * @param node the node whose version is checked
 */
export function budgetTimeZone(
  context: Pick<IExecuteFunctions, 'getNode'> & Partial<Pick<IExecuteFunctions, 'getTimezone'>>,
  node: INode = context.getNode(),
): string {
  const timeZone = node.typeVersion >= 3 ? context.getTimezone?.() : undefined;
  return timeZone && isTimeZone(timeZone) ? timeZone : UTC;
}
