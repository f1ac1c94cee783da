import type { IExecuteFunctions, INode } from 'n8n-workflow';

import { isTimeZone, UTC } from '../../src';

/**
 * The time zone in which the days and months of budgets begin: the workflow's from node version 3 on. Earlier node versions
 * were released with UTC, which also replaces a time zone that is unknown.
 *
 * @param node the node whose version decides
 */
export function budgetTimeZone(
  context: Pick<IExecuteFunctions, 'getNode'> & Partial<Pick<IExecuteFunctions, 'getTimezone'>>,
  node: INode = context.getNode(),
): string {
  const timeZone = node.typeVersion >= 3 ? context.getTimezone?.() : undefined;
  return timeZone && isTimeZone(timeZone) ? timeZone : UTC;
}
