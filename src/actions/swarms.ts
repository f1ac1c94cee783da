import { cancelWholeSwarm } from '../swarms/cancel';
import type { Swarm } from '../swarms/swarm';
import { cancelGroup } from '../tasks/cancelSwarm';
import { type Operator, queueRequest } from './operator';

/** Cancels a swarm that has not ended, and stops its executions. `group` is the ID under which it was found. */
export function cancelSwarmAs(operator: Operator, swarm: Swarm, group: string): Promise<void> {
  const { queueId = '' } = swarm.root ?? swarm.first.join ?? {};
  return operator.perform({ ...queueRequest('cancel swarm', queueId), group }, async (report) => {
    await operator.withRedis((redis) => cancelWholeSwarm(redis, swarm, { stop: true }));
    report(true);
  });
}

/** Cancels a group's unfinished children. Returns whether the group was still open. */
export function cancelGroupAs(operator: Operator, group: string, stop: boolean): Promise<boolean> {
  return operator.perform({ act: 'cancel group', queue: '', group, stop }, async (report) => {
    const { canceled } = await operator.withRedis((redis) => cancelGroup(redis, group, { stop }));
    // A closed group counts as changed too, because its children may still have been running.
    report(true, { [canceled ? 'canceled' : 'already_closed']: 1 });
    return canceled;
  });
}
