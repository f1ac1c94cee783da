import type { FaultName } from './faults';
import { RUN_LIMIT_SECONDS } from './plan';
import type { Seen } from './recorder';

/**
 * What a fault may do to a task that was in hand: nothing; run it a second time because nobody could know whether its
 * run had ended (`in_flight`), or because its run had to wait for Redis until the run limit (`overdue`); or run even a
 * finished one again because Redis forgot it (`forgotten`).
 */
export type MayRepeat = 'nothing' | 'in_flight' | 'overdue' | 'forgotten';

/** When a fault happened, ms since 1970. One of several parts when faults come together. */
export interface FaultTime {
  /** As asked for; several parts may belong to one. */
  readonly fault: FaultName;
  readonly mayRepeat: MayRepeat;
  readonly from: number;
  /** When everything worked again. */
  readonly until: number;
}

/** A call or side effect that happened a second time. */
export interface Repeat {
  readonly what: 'llm' | 'effect';
  readonly task: string;
  readonly at: number;
  readonly fence: number;
  /** The fence of the run that had done it before; a greater one when the older run acted later. */
  readonly before: number;
  /** What explains it; undefined when nothing does. */
  readonly because: FaultTime | undefined;
}

export const RUN_LIMIT_MS = RUN_LIMIT_SECONDS * 1000;
/** Runs that may still have been alive when a fault began had begun no longer before it than this, ms. */
export const REACH_MS = 60_000;
/** A connection that went silent is noticed by calls within ten seconds, and by who only listens within twenty. */
const NOTICED_MS = 20_000;
/** Between writing the time of a fault down and the fault. */
const SLACK_MS = 1000;

/** Of a fence, which is the time of its lease in microseconds (or one more than the last one): ms since 1970. */
export const leasedAt = (fence: number): number => fence / 1000;

/** Whether a fault had an effect at some time between two others, ms since 1970. */
export const touches = ({ from, until }: FaultTime, first: number, last: number): boolean =>
  from - SLACK_MS <= last && first <= until + NOTICED_MS;

/** Everything that happened a second time, each with the fault that explains it by time and fence. */
export function findRepeats(seen: readonly Seen[], faults: readonly FaultTime[]): Repeat[] {
  const completed = new Map<string, number>();
  const before = new Map<string, Seen>();
  for (const { what, task, at } of seen) {
    if (what === 'completed' && !completed.has(task)) completed.set(task, at);
  }
  return seen.flatMap((one): Repeat[] => {
    const { what, task, at, fence } = one;
    if (what === 'completed') return [];
    const name = `${what} ${task}`;
    const earlier = before.get(name);
    // A call that its task needed another one after is no call too many.
    if (one.final) before.set(name, one);
    if (!earlier) return [];
    const because = faults.find((fault) => explains(fault, earlier, one, completed.get(task)));
    return [{ what, task, at, fence, before: earlier.fence, because }];
  });
}

/**
 * A fault explains a second run when one had its lease before the fault, and the other got its own after it; the older
 * one may be the one that acts later. The same fence twice is n8n, which gives the execution of a killed worker to
 * another one, or a batch that failed as a whole and runs again, each alone. A lease that was given after a Complete is
 * explained by nothing but a Redis that forgot it.
 */
function explains(fault: FaultTime, earlier: Seen, later: Seen, completed = Infinity): boolean {
  const { from, until, mayRepeat } = fault;
  const [first, second] = later.fence < earlier.fence ? [later, earlier] : [earlier, later];
  const again = second.fence === first.fence;
  const leased = leasedAt(first.fence);
  const began = again ? second.at : leasedAt(second.fence);
  const lasts = mayRepeat === 'overdue' ? until + NOTICED_MS : from + SLACK_MS;
  if (mayRepeat === 'nothing' || began < from || leased > lasts) return false;
  if (mayRepeat === 'forgotten') return true;
  if (mayRepeat === 'in_flight') {
    return leased >= from - REACH_MS && completed >= (again ? from - SLACK_MS : began);
  }
  return leased >= from - RUN_LIMIT_MS && began - leased >= RUN_LIMIT_MS && completed >= began;
}
