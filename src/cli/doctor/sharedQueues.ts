import type { RedisClient } from '../../redis/client';
import type { RegisteredQueue } from '../../queues/queues';
import { SHARED_HINT, workflowsOf } from '../../queues/queueWorkflows';
import { type Finding, Findings } from './findings';

/** Warns about queues that several workflows consume, because each workflow then receives only some of the tasks. */
export async function sharedQueueFindings(
  redis: RedisClient,
  queues: readonly RegisteredQueue[],
): Promise<Finding[]> {
  const found = new Findings('Redis: triggers');
  for (const { queueId, queue } of queues) {
    const now = await workflowsOf(redis, queueId);
    if (now.length > 1) {
      const names = now.map(({ name, id }) => `"${name}" (${id})`).join(', ');
      const text = `${now.length} workflows consume queue "${queue}": ${names}.`;
      found.add('warning', 'shared_queue', text, { hint: SHARED_HINT });
    }
  }
  return found.all;
}
