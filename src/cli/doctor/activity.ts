import type { BrokerSettings, RedisSettings } from '../../domain/settings';
import { observeQueues } from '../../server/dashboard/observation';
import { ProblemFinder } from '../../server/dashboard/problems';
import {
  QUEUE_COLUMN_ORDER,
  QUEUE_COLUMNS,
  queueCounts,
} from '../../server/dashboard/statusLabels';
import { sentence } from '../../core/format';
import { type Finding, Findings } from './findings';

/** Reports each queue's task counts and warns about queues with failing executions, using the dashboard's logic. */
export async function activityFindings(
  broker: BrokerSettings,
  redis: RedisSettings,
): Promise<Finding[]> {
  const found = new Findings('Redis: tasks; RabbitMQ: AMQP');
  const observation = await observeQueues({ ...broker, managementUrl: '' }, redis);
  for (const queue of observation.snapshot.queues.filter(({ exists }) => exists !== false)) {
    const counts = queueCounts(queue, observation);
    const cells = QUEUE_COLUMN_ORDER.map(
      (column) => `${QUEUE_COLUMNS[column]} ${counts[column] ?? 'unknown'}`,
    );
    const level = counts.queued === undefined ? 'unknown' : 'ok';
    found.add(level, 'queue_tasks', `Queue "${queue.queue}": ${cells.join(', ')}.`);
  }
  for (const { alert, text, hint, cause } of new ProblemFinder().find(observation)) {
    if (alert !== 'failing' || !cause) continue;
    found.add('warning', 'queue_failing', `${text} Last error: ${sentence(cause.cause)}`, {
      hint: `Open the failed executions in n8n and fix the cause. ${hint}`,
    });
  }
  return found.all;
}
