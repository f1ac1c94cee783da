import { laneOf } from '../../domain/names';
import type { BrokerSettings } from '../../domain/settings';
import { listNames, readMissingTopology } from '../../queues/missingTopology';
import type { RegisteredQueue } from '../../queues/queues';
import { readSpillLanes, SHORTAGE_REMEDIES } from '../../queues/spillLanes';
import { readQueueSnapshots } from '../../rabbitmq/brokerState';
import type { RedisClient } from '../../redis/client';
import { type Finding, Findings } from './findings';

const IMPORT = 'Import the output of agent-swarm topology export.';

/**
 * Reports missing queues that running triggers are not allowed to declare, and shortages of overflow queues for waiting
 * tasks. Works without the management API.
 */
export async function lackingQueueFindings(
  broker: BrokerSettings,
  redis: RedisClient,
  queues: readonly RegisteredQueue[],
): Promise<Finding[]> {
  const found = new Findings('Redis: trigger reports; RabbitMQ: AMQP');
  for (const registered of queues.filter(({ replacedBy }) => replacedBy === undefined)) {
    const { queueId, queue } = registered;
    const missing = await readMissingTopology(redis, queueId);
    if (missing) {
      const text = `The trigger of queue "${queue}" is missing ${listNames(missing.names)}. ${missing.reason}`;
      found.add('problem', 'topology_missing', text, { hint: IMPORT });
    }
    const { shortage } = await readSpillLanes(redis, queueId);
    if (shortage) {
      const text = `Queue "${queue}" has no spill lane available for a backlog.`;
      found.add('warning', 'spill_lanes', text, { hint: SHORTAGE_REMEDIES[shortage] });
    }
    const lanes = await missingSpillLanes(broker, registered);
    if (lanes.length > 0) {
      const text = `Queue "${queue}" uses tenant limits and Verify Only, but is missing the spill lanes ${listNames(lanes)}. A backlog without a lane may run out of order.`;
      found.add('warning', 'spill_lanes', text, { hint: IMPORT });
    }
  }
  return found.all;
}

/**
 * Returns the overflow queues (`spillLanes`) that a trigger needs but RabbitMQ lacks. This applies only to a trigger
 * that has tenant limits and may not create queues (Verify Only). Other triggers create overflow queues on demand or
 * rarely need them.
 */
async function missingSpillLanes(
  broker: BrokerSettings,
  { queue, consumer }: RegisteredQueue,
): Promise<string[]> {
  if (consumer?.topology.mode !== 'verify' || !consumer.hasTenantLimits) return [];
  const { first = 0, count = 0 } = consumer.spillLanes ?? {};
  const lanes = Array.from({ length: count }, (_, at) => laneOf(queue, first + at));
  const { queues, hidden } = await readQueueSnapshots(broker, lanes);
  return lanes.filter((lane) => !queues.has(lane) && !hidden.has(lane));
}
