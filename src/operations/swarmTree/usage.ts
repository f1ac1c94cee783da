import { DOLLAR, type UsageReport } from '../../base/domain/usage';
import type { SwarmChild } from './children';
import type { SwarmGroup } from './group';
import type { SwarmTree } from './tree';

type Usages = readonly (UsageReport | undefined)[];

export function sumUsage(usages: Usages): UsageReport | undefined {
  const known = usages.filter((usage) => usage !== undefined);
  if (known.length <= 1) return known[0];
  const sum = (
    field: 'calls' | `${'input' | 'cached' | 'output'}_tokens` | 'cost_usd' | 'unpriced_calls',
  ) => Math.round(known.reduce((total, usage) => total + (usage[field] ?? 0), 0) * DOLLAR) / DOLLAR;
  const unmetered = [...new Set(known.flatMap((usage) => usage.unmetered_nodes ?? []))];
  return {
    calls: sum('calls'),
    input_tokens: sum('input_tokens'),
    cached_tokens: sum('cached_tokens'),
    output_tokens: sum('output_tokens'),
    cost_usd: known.every((usage) => usage.cost_usd === null) ? null : sum('cost_usd'),
    ...(sum('unpriced_calls') > 0 && { unpriced_calls: sum('unpriced_calls') }),
    ...(known.some((usage) => usage.is_estimated) && { is_estimated: true }),
    ...(unmetered.length > 0 && { unmetered_nodes: unmetered }),
  };
}

/**
 * Picks the usage report with the most LLM requests, because any report can be incomplete. A stored total lacks the
 * requests that versions up to 1.1 made. A total computed from task records lacks the tasks that have expired.
 *
 * Request counts can be fractional, because tasks can share a request. A difference below 0.5 is treated as a rounding
 * error, and the earlier argument wins.
 *
 * @compat 1.1.0 data
 */
export const mostComplete = (...usages: Usages): UsageReport | undefined =>
  usages.reduce((best, usage) =>
    !best || (usage && usage.calls >= best.calls + 0.5) ? usage : best,
  );

export function usageOfGroup(tree: SwarmTree, group: SwarmGroup): UsageReport | undefined {
  if (group.swarmUsage) return group.swarmUsage;
  const below = group.states.flatMap((_, index) => tree.subgroups(group, index));
  return sumUsage([group.usage, ...below.map((subgroup) => usageOfGroup(tree, subgroup))]);
}

export function usageOfChild(tree: SwarmTree, child: SwarmChild): UsageReport | undefined {
  const own = mostComplete(
    sumUsage(child.tasks.map(({ record }) => record.usage)),
    child.completion?.usage,
  );
  const below = tree.subgroups(child.group, child.index).map((group) => usageOfGroup(tree, group));
  return mostComplete(child.usage, sumUsage([own, ...below]));
}
