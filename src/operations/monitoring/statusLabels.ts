import { duration } from '../../base/core/format';
import { PROBLEMS } from './problems/catalog';
import type { Problem } from './problems/finder';
import type { QueueSnapshot, RateLimitSnapshot } from './snapshot';

/* The statuses that the dashboard and `top` have in common. */

export type QueueCondition =
  'Paused' | 'Deleted' | 'Unknown' | 'No trigger' | 'Throttled' | 'Healthy';

export function queueStatus(
  { queue, paused, consumers, exists, isRateLimited }: QueueSnapshot,
  problems: readonly Problem[],
): { label: QueueCondition; problem?: undefined } | { label: string; problem: Problem } {
  if (paused) return { label: 'Paused' };
  const problem = problems.find(({ of, name }) => of === 'queue' && name === queue);
  if (problem) return { label: PROBLEMS[problem.type].queueStatus ?? 'Problem', problem };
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
