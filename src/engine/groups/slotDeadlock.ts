/*
 * Decides what follows when a task finds no n8n slot in which to wait for its children. Pure rules, without I/O:
 * `waiters.ts` supplies the state and acts on the verdict.
 */

/** An execution that keeps its n8n slot while it waits, or a task for which a trigger has reserved such a slot. */
export interface Holder {
  readonly id: string;
  /** The names by which descendants refer to this holder: see `pathInSwarm`. Empty for a reservation. */
  readonly names: readonly string[];
  readonly ancestors: readonly string[];
  /** When its task first started (Unix time in ms). Undefined without a task, in which case it cannot be postponed. */
  readonly since?: number | undefined;
}

export interface SlotUse {
  /** The number of slots in the installation. */
  readonly slots: number;
  readonly holders: readonly Holder[];
  /** The ancestors of each task that needs a slot and has not got one. */
  readonly blocked: readonly (readonly string[])[];
  /** Whether a holder has been told to give up its slot, and has yet to do so. */
  readonly isEvicting: boolean;
}

/**
 * - `wait`: a slot will become free.
 * - `evict`: every holder needs a task that has no slot, so `victim` must give up its slot and start again later.
 * - `ancestors`: only the task's own ancestors hold slots, so the installation is too small for this swarm.
 * - `stuck`: no slot will become free, and no holder can be postponed.
 */
export type SlotVerdict =
  | { readonly kind: 'wait' | 'ancestors' | 'stuck' }
  | { readonly kind: 'evict'; readonly victim: string };

const isAmong = ({ names }: Holder, ancestors: readonly string[]): boolean =>
  names.some((name) => ancestors.includes(name));

/** @param ancestors the ancestors of the task that found no slot */
export function judgeRefusal(use: SlotUse, ancestors: readonly string[]): SlotVerdict {
  const { slots, holders, blocked, isEvicting } = use;
  // Without holders, the slots are used by executions that this Redis does not know, or have just become free.
  if (holders.length === 0) return { kind: slots > 1 ? 'wait' : 'stuck' };
  const needy = [ancestors, ...blocked].flat();
  if (isEvicting || !holders.every((holder) => isAmong(holder, needy))) return { kind: 'wait' };
  const depthOf = (of: readonly string[]) => holders.filter((one) => isAmong(one, of)).length;
  const depth = depthOf(ancestors);
  // A deeper task may use more slots than this task, so only the deepest task can tell that there is a deadlock.
  if (blocked.some((other) => depthOf(other) > depth)) return { kind: 'wait' };
  if (depth === holders.length) return { kind: 'ancestors' };
  const victim = victimAmong(holders, depthOf);
  return victim ? { kind: 'evict', victim: victim.id } : { kind: 'stuck' };
}

/**
 * Chooses the holder to postpone: the youngest of those nearest to a root. The chain from the oldest root through its
 * oldest descendants is never chosen. Otherwise two swarms could evict each other forever.
 */
function victimAmong(
  holders: readonly Holder[],
  depthOf: (ancestors: readonly string[]) => number,
): Holder | undefined {
  const byAge = holders
    .map((holder) => ({ holder, depth: depthOf(holder.ancestors), since: holder.since ?? 0 }))
    .sort(
      (one, other) =>
        one.depth - other.depth ||
        one.since - other.since ||
        String(one.holder.names).localeCompare(String(other.holder.names)),
    );
  let spared: Holder | undefined;
  const candidates = byAge.filter(({ holder }) => {
    if (spared && !isAmong(spared, holder.ancestors)) return holder.since !== undefined;
    spared = holder;
    return false;
  });
  return candidates.findLast(({ depth }) => depth === candidates[0]?.depth)?.holder;
}
