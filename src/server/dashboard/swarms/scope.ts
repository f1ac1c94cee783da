import type { RegisteredQueue } from '../../../queues/queues';
import type { Scope } from '../../../swarms/children';
import type { Dashboard } from '../dashboard';

/** Reads swarms in the environment of this dashboard. */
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
