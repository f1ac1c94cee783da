import type { RedisClient } from '../../base/redis/client';
import { SHARED_HINT } from '../../engine/queues/queueWorkflows';
import { checkProblems } from '../../operations/monitoring/problems/catalog';
import { DEFAULT_THRESHOLDS } from '../../operations/monitoring/problems/thresholds';
import {
  QUEUE_COLUMN_ORDER,
  QUEUE_COLUMNS,
  queueCounts,
  readTaskCounts,
} from '../../operations/monitoring/queueCounts';
import { type QueueSnapshot, type Snapshot, waitingIn } from '../../operations/monitoring/snapshot';
import { type Finding, Findings, type Level } from './findings';

/** Reports what the snapshot shows about each queue. */
export function queueFindings(snapshot: Snapshot): Finding[] {
  const found = new Findings('RabbitMQ: AMQP');
  for (const seen of snapshot.queues) {
    if (snapshot.sources.rabbitmq?.ok) checkQueue(seen, snapshot, found);
    const { queue, workflows = [] } = seen;
    if (workflows.length < 2) continue;
    const names = workflows.map(({ name, id }) => `"${name}" (${id})`).join(', ');
    const text = `${workflows.length} workflows consume queue "${queue}": ${names}.`;
    found.add('warning', 'shared_queue', text, { hint: SHARED_HINT, source: 'Redis: triggers' });
  }
  return found.all;
}

/**
 * Reports a queue's state in the catalogue's words. The doctor is stricter than the rules: it also warns about an empty
 * queue without a consumer, and about dead letters of any origin.
 */
function checkQueue(seen: QueueSnapshot, snapshot: Snapshot, found: Findings): void {
  const { queue, exists, consumers, replacedBy, paused, deadLetters } = seen;
  const context = { snapshot: { ...snapshot, queues: [seen] }, settings: DEFAULT_THRESHOLDS };
  const add = (level: Level, check: string, type: 'no_consumers' | 'paused' | 'dead_letters') => {
    for (const wording of checkProblems([type], context))
      found.addProblem(wording, { level, check });
  };
  if (exists === undefined) {
    found.add('unknown', 'queue_consumers', `The user has no permission for queue "${queue}".`, {
      hint: 'Grant the user read, configure or write permission on the queue.',
    });
  } else if (replacedBy !== undefined && !consumers) {
    // The trigger has moved to another queue, so it is no problem if the old queue has been deleted.
    if (exists) add(waitingIn(seen) ? 'warning' : 'ok', 'queue_left', 'no_consumers');
  } else if (!exists) add('warning', 'queue_missing', 'no_consumers');
  else if (paused) add('warning', 'queue_paused', 'paused');
  else if (consumers === 0) add('warning', 'queue_consumers', 'no_consumers');
  else found.add('ok', 'queue_consumers', `Consumers are connected to "${queue}".`, { queue });
  if (exists && deadLetters) add('warning', 'dead_letters', 'dead_letters');
}

export async function taskCountFindings(
  redis: RedisClient,
  { queues }: Snapshot,
): Promise<Finding[]> {
  const found = new Findings('Redis: tasks; RabbitMQ: AMQP');
  const taskCounts = await readTaskCounts(redis, queues);
  for (const queue of queues.filter(({ exists }) => exists !== false)) {
    const counts = queueCounts(queue, taskCounts);
    const cells = QUEUE_COLUMN_ORDER.map(
      (column) => `${QUEUE_COLUMNS[column]} ${counts[column] ?? 'unknown'}`,
    );
    const level = counts.queued === undefined ? 'unknown' : 'ok';
    found.add(level, 'queue_tasks', `Queue "${queue.queue}": ${cells.join(', ')}.`);
  }
  return found.all;
}
