import type { FaultName } from './faults';
import { RUN_LIMIT_SECONDS } from './plan';
import type { Seen } from './recorder';

/**
 * Which tasks a fault may legitimately cause to run twice:
 *
 * - nothing: no task
 * - in_flight: running tasks, because it is unknown whether their run finished
 * - overdue: tasks whose run waited for Redis until the Task Timeout
 * - forgotten: even finished tasks, because Redis lost their records
 */
export type MayRepeat = 'nothing' | 'in_flight' | 'overdue' | 'forgotten';

/** The time span of an injected fault, as Unix time in ms. A combined fault has one entry for each of its parts. */
export interface FaultTime {
  /** The fault's name. Faults that were injected as part of the combined fault all have the name `together`. */
  readonly fault: FaultName;
  readonly mayRepeat: MayRepeat;
  readonly from: number;
  /** When the fault was lifted. */
  readonly until: number;
  /** The paths of the refused callbacks that awaited a retry when Redis lost its data. */
  readonly erasedRetries?: readonly string[];
}

/** An LLM request or side effect that happened again for the same task. */
export interface Repeat {
  readonly what: 'llm' | 'effect';
  readonly task: string;
  readonly at: number;
  readonly fence: number;
  /**
   * The fencing token of the original request, whereas `fence` is the token of the repeated request. Either can be
   * greater, because a stalled run may send its request after the run that replaced it.
   */
  readonly before: number;
  /** The fault that explains the repeat, if any. */
  readonly because: FaultTime | undefined;
  /** Whether n8n was too busy to finish the first run within the Task Timeout, which explains the repeat as well. */
  readonly hasTimedOut: boolean;
}

export const RUN_LIMIT_MS = RUN_LIMIT_SECONDS * 1000;
/** A run takes about a second. One that still sends requests after this long was slow, not stuck or forgotten. */
const SLOW_MS = RUN_LIMIT_MS / 2;
/** A run that started more than this many ms before a fault is assumed to have ended before the fault. */
export const REACH_MS = 60_000;
/**
 * Maximum time to detect an unresponsive connection: 10 s for a client that sends commands, and 20 s for one that only
 * listens.
 */
const NOTICED_MS = 20_000;
/** Tolerance for the gap between recording a fault's start time and the fault taking effect. */
const SLACK_MS = 1000;

/**
 * Converts a fencing token to the time at which its lease was granted, as Unix time in ms. Tokens are timestamps in
 * microseconds, incremented where necessary so that they always increase.
 */
export const leasedAt = (fence: number): number => fence / 1000;

/** Returns whether a fault could have had an effect between `first` and `last` (Unix time in ms). */
export const touches = ({ from, until }: FaultTime, first: number, last: number): boolean =>
  from - SLACK_MS <= last && first <= until + NOTICED_MS;

/**
 * Finds all repeated LLM requests and side effects. Each result names the injected fault that could have caused the
 * repeat, if there is such a fault.
 */
export function findRepeats(seen: readonly Seen[], faults: readonly FaultTime[]): Repeat[] {
  const completed = new Map<string, number>();
  const before = new Map<string, Seen>();
  const slowRuns = new Set<string>();
  for (const { what, task, at, fence } of seen) {
    if (at - leasedAt(fence) > SLOW_MS) slowRuns.add(`${task} ${fence}`);
    if (what === 'completed' && !completed.has(task)) completed.set(task, at);
  }
  return seen.flatMap((one): Repeat[] => {
    const { what, task, at, fence } = one;
    if (what === 'completed') return [];
    const name = `${what} ${task}`;
    const earlier = before.get(name);
    // Skip requests that were scripted to cause a retry, so that the expected retry does not count as a repeat.
    if (one.final) before.set(name, one);
    if (!earlier) return [];
    const because = faults.find((fault) => explains(fault, earlier, one, completed.get(task)));
    const [first, second] = [Math.min(fence, earlier.fence), Math.max(fence, earlier.fence)];
    const hasTimedOut =
      slowRuns.has(`${task} ${first}`) &&
      leasedAt(second) - leasedAt(first) >= RUN_LIMIT_MS &&
      (completed.get(task) ?? Infinity) >= leasedAt(second);
    return [{ what, task, at, fence, before: earlier.fence, because, hasTimedOut }];
  });
}

/**
 * Returns whether the fault could have caused a task to send the same request twice.
 *
 * - Normally the task ran twice: one run started before the fault, and the other after it. Their requests may arrive in
 *   either order.
 * - Both requests may also share one lease (same fencing token). This happens when n8n moves a killed worker's
 *   execution to another worker, or when a failed batch is rerun task by task.
 * - A new run of an already completed task is acceptable only if Redis lost its data.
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
