import type { SwarmGroup } from './group';
import { progressOf } from './states';

/** Fewer finished tasks say too little about the pace. */
const MIN_FINISHED = 3;

export interface ExpectedEnd {
  /** Unix time in ms. */
  readonly at: number;
  /** A group that would end after its deadline. */
  readonly late: SwarmGroup | undefined;
}

/**
 * Estimates when the open groups will close, from their average pace so far.
 *
 * @returns undefined if no group is open, or one has too few finished tasks
 */
export function expectedEndOf(groups: readonly SwarmGroup[], now: number): ExpectedEnd | undefined {
  const ends = groups
    .filter(({ closedBy }) => !closedBy)
    .map((group) => ({ group, at: endOf(group, now) }));
  if (ends.length === 0 || ends.some(({ at }) => Number.isNaN(at))) return undefined;
  return {
    at: Math.max(...ends.map(({ at }) => at)),
    late: ends.find(({ group, at }) => at > group.deadline)?.group,
  };
}

function endOf(group: SwarmGroup, now: number): number {
  const { taken, minDone, openedAt } = group;
  const { total, finished, done } = progressOf([group]);
  // The results of an earlier run have taken no time.
  const ran = finished - taken;
  const left = minDone === undefined ? total - finished : minDone - done;
  return ran < MIN_FINISHED ? NaN : now + Math.round(((now - openedAt) / ran) * left);
}
