import {
  type ChildReport,
  claimsOfResult,
  claimsWithin,
  getChildren,
  type WithRedis,
} from '../../../../src/internal';
import type { Reach } from '../../reach';

/** The number of child tasks to read from Redis per request. */
const PAGE = 1000;

/**
 * Returns a group's child tasks in order, formatted for output. Also grants the current run access to the stored
 * payloads that the children reference.
 */
export async function readChildren(
  withRedis: WithRedis,
  reach: Reach,
  group: string,
  { first, count } = { first: 0, count: Infinity },
): Promise<(Omit<ChildReport, 'claims'> & { readonly group_id: string })[]> {
  const children: ChildReport[] = [];
  while (children.length < count) {
    const size = Math.min(PAGE, count - children.length);
    const at = first + children.length;
    const page = await withRedis((redis) => getChildren(redis, group, at, size));
    children.push(...page);
    if (page.length < size) break;
  }
  // Let this run read the stored payloads that the child tasks' `ref` fields point to. This is safe, because the sender
  // of the child tasks had access to those payloads.
  const refs = claimsWithin(children.map(({ ref }) => ref));
  await reach.addClaims([...refs, ...children.flatMap(claimsOfResult)]);
  return children.map(({ claims: _claims, ...child }) => ({ group_id: group, ...child }));
}
