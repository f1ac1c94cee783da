import type { IExecuteFunctions } from 'n8n-workflow';

import { isTool } from '../../../internals/execution';
import { nearestAncestor } from '../../../internals/itemLineage';
import { isVersion3 } from '../../../shared/versions';
import { operationOf } from '../../operationOf';

const WAIT = 'rateLimit.waitForCapacity';

/** A reservation settles once. Further reports must be charged without it, or their tokens would not count. */
const settled = new WeakSet<object>();

/** Finds what Wait for Capacity reserved for an item that a node such as HTTP Request has replaced since. */
export function earlierReservation(
  context: IExecuteFunctions,
): (index: number, rateLimit: string | undefined) => { name?: string; reservation?: string } {
  if (!isVersion3(context) || isTool(context)) return () => ({});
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
