import type { BrokerSettings } from '../../domain/settings';
import { readQueueSnapshots } from '../../rabbitmq/brokerState';
import type { RedisClient } from '../../redis/client';
import type { RegisteredQueue } from '../../queues/queues';
import { earlierWorkflowsOf, SHARED_HINT, workflowsOf } from '../../queues/queueWorkflows';
import { type Finding, Findings } from './findings';

/** Warns about queues that several workflows consume, because each workflow then receives only some of the tasks. */
export async function sharedQueueFindings(
  broker: BrokerSettings,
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
      continue;
    }
    // Triggers of release 1.0.0 do not report their workflow.
    // @compat 1.0.0 peer
    const others = (await earlierWorkflowsOf(redis, queueId)).filter((id) => id !== now[0]?.id);
    if (now.length + others.length < 2) continue;
    const consumers = (await readQueueSnapshots(broker, [queue])).queues.get(queue)?.consumers ?? 0;
    if (consumers < 2) continue;
    const text = `Queue "${queue}" has ${consumers} consumers. They may belong to different workflows: it has also been consumed by ${others.join(', ')}.`;
    found.add('unknown', 'shared_queue', text, {
      hint: 'Check whether these workflows are published. Triggers of version 1.0.0 do not report their workflow.',
    });
  }
  return found.all;
}
