import { cancelGroup } from '../../engine/tasks/cancel/cancelSwarm';
import type { StopState, WithStop } from '../../engine/tasks/cancel/stopRequests';
import { cancelWholeSwarm } from '../swarmTree/cancel';
import type { Swarm } from '../swarmTree/swarm';
import { END_EXECUTIONS, type Stop, stopping } from './cancel';
import { type Operator, queueRequest } from './operator';

/** Cancels a swarm that has not ended, and stops its executions. `group` is the ID under which it was found. */
export function cancelSwarmAs(
  operator: Operator,
  swarm: Swarm,
  group: string,
): Promise<StopState | undefined> {
  const { queueId = '' } = swarm.root ?? swarm.first.join ?? {};
  return operator.perform({ ...queueRequest('cancel swarm', queueId), group }, async (report) => {
    const { stop } = await stopping(operator, END_EXECUTIONS, (redis, options) =>
      cancelWholeSwarm(redis, swarm, options).then(() => ({})),
    );
    report(true);
    return stop;
  });
}

/** Cancels a group's unfinished children. `canceled` is whether the group was still open. */
export function cancelGroupAs(
  operator: Operator,
  group: string,
  stop: Stop,
): Promise<WithStop<{ readonly canceled: boolean }>> {
  return operator.perform(
    { act: 'cancel group', queue: '', group, stop: stop.kind !== 'none' },
    async (report) => {
      const result = await stopping(operator, stop, (redis, options) =>
        cancelGroup(redis, group, options),
      );
      // A closed group counts as changed too, because its children may still have been running.
      report(true, { [result.canceled ? 'canceled' : 'already_closed']: 1 });
      return result;
    },
  );
}

/** Cancels the unfinished tasks of a swarm's open top-level groups. Its workflow continues with the results so far. */
export function stopSwarmAs(
  operator: Operator,
  swarm: Swarm,
  group: string,
): Promise<StopState | undefined> {
  const { queueId = '' } = swarm.root ?? swarm.first.join ?? {};
  const open = swarm.tree.topGroups.filter(({ closedBy }) => !closedBy);
  return operator.perform({ ...queueRequest('stop swarm', queueId), group }, async (report) => {
    const { stop } = await stopping(operator, END_EXECUTIONS, async (redis, options) => {
      await Promise.all(open.map((one) => cancelGroup(redis, one.group, options)));
      return {};
    });
    report(true, { kept: swarm.progress.done, ...(stop && { stop }) });
    return stop;
  });
}
