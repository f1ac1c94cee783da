import { currentTime } from '../../../base/core/time';
import type { GroupProgress } from '../../groups/progress';
import { type Gate, PASS, type Reject } from './gate';

/** Returns an admission check that rejects a task if its deadline has passed or its fan-out group was stopped. */
export function wantedGate(
  groups: Pick<GroupProgress, 'admit'>,
  queueId: string,
): Gate<Reject, unknown> {
  return ({ task: { key, child, deadline }, signal }) => {
    if (deadline !== undefined && deadline <= currentTime()) {
      const time = new Date(deadline).toISOString();
      const message = `the deadline ${time} passed before an execution started`;
      return { kind: 'dead_lettered', cause: { reason: 'deadline_exceeded', message } };
    }
    if (!child) return PASS;
    return groups
      .admit(child, { queueId, key }, signal)
      .then((may) => (may ? PASS : { kind: 'canceled' }));
  };
}
