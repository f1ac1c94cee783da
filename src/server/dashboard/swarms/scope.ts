import type { RegisteredQueue } from '../../../engine/queues/queues';
import type { Scope } from '../../../operations/swarmTree/children';
import type { Dashboard } from '../dashboard';

/** Calls `read` with a scope that restricts swarm queries to this dashboard's virtual host and queues. */
export async function withScope<T>(
  dashboard: Dashboard,
  read: (scope: Scope, queues: readonly RegisteredQueue[]) => Promise<T>,
): Promise<T> {
  const queues = await dashboard.queues();
  const queueIds = queues.map(({ queueId }) => queueId);
  return await dashboard.withRedis((redis) =>
    read({ redis, vhost: dashboard.broker.vhost, queueIds }, queues),
  );
}
