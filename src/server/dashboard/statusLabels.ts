import { duration, sum } from '../../core/format';
import type { QueueSnapshot, RateLimitSnapshot } from '../../monitoring/snapshot';
import type { Observation } from './observation';
import type { Problem } from './problems';

/* The column names, counts and statuses that the dashboard, `top` and `doctor` have in common. */

export const QUEUE_COLUMNS = {
  queued: 'Queued',
  running: 'Running',
  retrying: 'Retrying',
  waiting: 'Waiting',
  deadLetters: 'Dead letters',
  doneLastHour: 'Done (last hour)',
} as const;

type QueueColumn = keyof typeof QUEUE_COLUMNS;

export const QUEUE_COLUMN_ORDER = Object.keys(QUEUE_COLUMNS) as QueueColumn[];

/** Returns a queue's count for each column. A count is undefined if the server that provides it is unavailable. */
export function queueCounts(
  { queueId, deadLetters }: QueueSnapshot,
  { taskCounts, lastHour }: Observation,
): Partial<Record<QueueColumn, number | undefined>> {
  const done = lastHour.get(queueId)?.done;
  return { ...taskCounts.get(queueId), deadLetters, doneLastHour: done && sum(done) };
}

const PROBLEM_LABELS: Partial<Record<Problem['alert'], string>> = {
  trigger_failed: 'Trigger failed',
  no_consumers: 'No trigger',
  outage: 'Outage',
  failing: 'Failing',
  stalled: 'Stalled',
  dead_letters: 'Dead letters',
  too_many_tasks: 'Backlog',
  tasks_too_old: 'Backlog',
};

export type QueueCondition =
  'Paused' | 'Deleted' | 'Unknown' | 'No trigger' | 'Throttled' | 'Healthy';

export function queueStatus(
  { queue, paused, consumers, exists, isRateLimited }: QueueSnapshot,
  problems: readonly Problem[],
): { label: QueueCondition; problem?: undefined } | { label: string; problem: Problem } {
  if (paused) return { label: 'Paused' };
  const problem = problems.find(({ of, name }) => of === 'queue' && name === queue);
  if (problem) return { label: PROBLEM_LABELS[problem.alert] ?? 'Problem', problem };
  if (exists === false) return { label: 'Deleted' };
  if (consumers === undefined) return { label: 'Unknown' };
  if (consumers === 0) return { label: 'No trigger' };
  return { label: isRateLimited ? 'Throttled' : 'Healthy' };
}

export const recentRequests = ({ state }: RateLimitSnapshot): number =>
  state ? state.minute.requests + state.calls + state.waiting : 0;

/** Returns a rate limit's status label. There is no "Healthy" status, because admitted requests may still fail. */
export function rateLimitStatus(rateLimit: RateLimitSnapshot) {
  const { state } = rateLimit;
  if (!state) return { kind: 'unknown', label: 'Unknown' } as const;
  if (state.paused) return { kind: 'paused', label: 'Paused' } as const;
  if (state.blockedMs > 0) {
    return { kind: 'blocked', label: `Blocked for ${duration(state.blockedMs)}` } as const;
  }
  if (state.waiting > 0) return { kind: 'throttling', label: 'Throttling' } as const;
  if (recentRequests(rateLimit) > 0) return { kind: 'busy', label: 'In use' } as const;
  return { kind: 'idle', label: 'Idle' } as const;
}
