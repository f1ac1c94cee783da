import type { BrokerSettings } from '../../base/domain/settings';
import { readQueueSnapshots } from '../../base/rabbitmq/brokerState';
import { listNames } from '../../engine/queues/missingTopology';
import { configuredOverflowQueuesOf, type RegisteredQueue } from '../../engine/queues/queues';
import { type Finding, Findings } from './findings';

/**
 * Reports the overflow queues that a trigger will need but RabbitMQ lacks. This applies only to a trigger that has
 * tenant limits and may not create queues (Verify Only). Other triggers create overflow queues on demand or rarely need
 * them.
 */
export async function overflowQueueFindings(
  broker: BrokerSettings,
  registered: readonly RegisteredQueue[],
): Promise<Finding[]> {
  const found = new Findings('Redis: trigger settings; RabbitMQ: AMQP');
  for (const one of registered) {
    const { queue, consumer, replacedBy } = one;
    const needsLanes = consumer?.topology.mode === 'verify' && consumer.hasTenantLimits;
    if (!needsLanes || replacedBy !== undefined) continue;
    const lanes = configuredOverflowQueuesOf(one);
    const { queues, hidden } = await readQueueSnapshots(broker, lanes);
    const missing = lanes.filter((lane) => !queues.has(lane) && !hidden.has(lane));
    if (missing.length === 0) continue;
    const text = `Queue "${queue}" uses tenant limits and Verify Only, but is missing the spill lanes ${listNames(missing)}. A backlog without a lane may run out of order.`;
    found.add('warning', 'spill_lanes', text, {
      hint: 'Import the output of agent-swarm topology export.',
    });
  }
  return found.all;
}
