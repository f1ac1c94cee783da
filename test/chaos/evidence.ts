import type { PlannedTask } from './plan';
import type { Seen } from './recorder';
import { leasedAt, RUN_LIMIT_MS, touches, type FaultTime, type Repeat } from './repeats';

/** A task of a tenant, or a message of a chat. Its sender is called back. */
export interface SentTask extends PlannedTask {
  readonly tenant: string;
  readonly chat?: string;
  /** ms since 1970 */
  readonly sentAt: number;
}

/** What is known at the end about tenants, conversations and callbacks. */
export interface Evidence {
  /** In the order of sending. */
  readonly tasks: readonly SentTask[];
  readonly seen: readonly Seen[];
  readonly faults: readonly FaultTime[];
  readonly repeats: readonly Repeat[];
  /** Dead letters: reasons by task. */
  readonly dead: ReadonlyMap<string, string>;
}

/** Something that must not happen without a fault. */
export interface Finding {
  readonly task: string;
  readonly what: string;
  /** What explains it; undefined when nothing does. */
  readonly because?: FaultTime | undefined;
}

export interface Findings {
  readonly figures: Readonly<Record<string, number>>;
  readonly unexplained: readonly Finding[];
  readonly lost?: readonly Finding[];
}

export const unexplainedOf = (...all: (readonly Finding[])[]): Finding[] =>
  all.flat().filter(({ because }) => because === undefined);

export const countOf = (findings: readonly Finding[], what: string): number =>
  findings.filter((one) => one.what === what).length;

/** Groups values by a name, and leaves out those without a name. */
export function groupBy<T>(values: readonly T[], nameOf: (value: T) => string | undefined) {
  const groups = new Map<string, T[]>();
  for (const value of values) {
    const name = nameOf(value);
    if (name !== undefined) groups.set(name, [...(groups.get(name) ?? []), value]);
  }
  return groups;
}

/**
 * Finds the LLM calls that began while `limit` other runs were waiting for the LLM. A run past its Task Timeout does not
 * count. A fault explains the excess if it may have kept one of the runs from renewing its lease and permit.
 */
export function findOverlaps(
  calls: readonly Seen[],
  limit: number,
  faults: readonly FaultTime[],
): (Finding & { readonly at: number })[] {
  return calls.flatMap(({ task, at }) => {
    const open = calls.filter((one) => one.at <= at && at < one.until);
    const runs = new Map(open.map(({ run, fence }) => [run, leasedAt(fence)]));
    const leases = [...runs.values()].filter((leased) => at - leased < RUN_LIMIT_MS);
    if (leases.length <= limit) return [];
    const oldest = Math.min(...leases);
    const because = faults.find(
      (fault) =>
        fault.mayRepeat !== 'nothing' && oldest <= fault.until && touches(fault, oldest, at),
    );
    return [{ task, at, what: `${leases.length} runs at once`, because }];
  });
}
