import type { IExecuteFunctions } from 'n8n-workflow';

import { behaviourOf } from '../../../lib/forms/versions';
import { nearestAncestor } from '../../../lib/n8nInternals/runData/itemLineage';
import { isTool } from '../../../lib/n8nInternals/runningExecution/execution';
import { operationOf } from '../../operationOf';

const WAIT = 'rateLimit.waitForCapacity';

/**
 * The rate limit reservations whose usage has already been reported. The rate limiter counts only one usage report per
 * reservation. Further reports must therefore omit the reservation, or their tokens would be ignored.
 */
const settled = new WeakSet<object>();

/**
 * Returns a function that finds an item's rate limit reservation in the output of the upstream Wait for Capacity node.
 * The item itself loses the reservation when a node in between, such as HTTP Request, replaces its data.
 */
export function earlierReservation(
  context: IExecuteFunctions,
): (index: number, rateLimit: string | undefined) => { name?: string; reservation?: string } {
  if (!behaviourOf(context.getNode()).findsEarlierReservation || isTool(context)) return () => ({});
  const ancestorOf = nearestAncestor(context, (node) =>
    [WAIT, 'rateLimit.reportUsage'].includes(operationOf(node)),
  );
  return (index, rateLimit) => {
    const found = ancestorOf(index);
    if (typeof found !== 'object' || !found.isResult || operationOf(found.node) !== WAIT) return {};
    const reserved = found.json.rate_limit as { name: string; reservation: string } | undefined;
    if (!reserved || (rateLimit ?? reserved.name) !== reserved.name) return {};
    if (settled.has(reserved)) return { name: reserved.name };
    settled.add(reserved);
    return reserved;
  };
}
