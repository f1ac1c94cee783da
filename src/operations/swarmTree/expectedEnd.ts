import type { SwarmGroup } from './group';
import { progressOf } from './states';
import type { SwarmTree } from './tree';

/** Fewer finished tasks say too little about the pace. */
const MIN_FINISHED = 3;

export interface ExpectedEnd {
  /** Unix time in ms. */
  readonly at: number;
  /** A group that would end after its deadline. */
  readonly late: SwarmGroup | undefined;
}

/**
 * Estimates when the open top-level groups will close, from their average pace so far and the retries that they await.
 *
 * @returns undefined if no group is open, or one has too few finished tasks
 */
export function expectedEndOf(tree: SwarmTree, now: number): ExpectedEnd | undefined {
  const retries = tree.knownChildren
    .flatMap(({ tasks }) => tasks)
    .flatMap(({ record }) => (record.state === 'retrying' && record.retryAt) || []);
  const ends = tree.topGroups
    .filter(({ closedBy }) => !closedBy)
    .map((group) => ({ group, at: endOf(group, now) }));
  if (ends.length === 0 || ends.some(({ at }) => Number.isNaN(at))) return undefined;
  const needsAll = ends.every(({ group }) => group.minDone === undefined);
  return {
    at: Math.max(...ends.map(({ at }) => at), ...(needsAll ? retries : [])),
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
