import { currentTime } from '../../../base/core/time';
import { HEADER } from '../../../base/domain/names';
import type { Task } from '../../../base/domain/task';
import { childKey } from '../../groups/children';
import type { GroupProgress } from '../../groups/progress';
import { type Gate, PASS, type Reject } from './gate';

/** Whether a child's work has begun before this delivery, which is a retry, a replay, a hand-off or a join. */
export const hasBegun = ({ key, child, replays, delivery }: Task): boolean =>
  HEADER.attempt in delivery.headers ||
  replays !== undefined ||
  (child !== undefined && key !== childKey(child, child.index));

/**
 * Returns an admission check that rejects a task if its deadline has passed or its fan-out group was stopped.
 *
 * @param readHold names the budget or quota that holds a task, if any
 */
export function wantedGate(
  groups: Pick<GroupProgress, 'admit'>,
  queueId: string,
  readHold: (task: Task) => Promise<string | undefined>,
): Gate<Reject, unknown> {
  return ({ task, signal }) => {
    const { key, child, deadline } = task;
    if (deadline !== undefined && deadline <= currentTime()) {
      const time = new Date(deadline).toISOString();
      return readHold(task).then((hold) => {
        const when = hold ? `while the task was held: ${hold}` : 'before an execution started';
        const message = `the deadline ${time} passed ${when}`;
        return { kind: 'dead_lettered', cause: { reason: 'deadline_exceeded', message } };
      });
    }
    if (!child) return PASS;
    return groups
      .admit(child, { queueId, key }, signal, hasBegun(task))
      .then((may) => (may ? PASS : { kind: 'canceled' }));
  };
}
