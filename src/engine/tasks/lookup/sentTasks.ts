import { ValidationError } from '../../../base/core/errors';
import { getOrInsert } from '../../../base/core/maps';
import { currentTime, DAY_MS } from '../../../base/core/time';
import { matchesBinding } from '../../../base/rabbitmq/routing';
import type { RedisClient } from '../../../base/redis/client';
import { hasFingerprint, readTask } from '../../../base/redis/taskRecord';
import type { RegisteredChild } from '../../groups/children';
import {
  currentQueues,
  type RegisteredQueue,
  registeredQueue,
  registeredQueues,
} from '../../queues/queues';
import { resendsFrom } from './knownTasks';
import { locateAnywhere } from './locate';

/**
 * A task as its sender sees it, for example in the output of Dispatch. It has no record until a trigger receives it.
 */
export interface SentTask {
  readonly key: string;
  readonly queue?: string | null;
  readonly exchange?: string;
  readonly routing_key?: string;
  readonly group_id?: string;
  readonly index?: number;
  readonly message_id?: string;
  readonly fingerprint?: string;
  readonly due_at?: string;
  readonly duplicate?: boolean;
  /** Present if the task comes from the output of Task: Get. */
  readonly first_seen?: string;
  /** This field and the next two are present if the task comes from a dead letter. */
  readonly id?: string;
  readonly failed_at?: string | null;
  readonly reason?: string | null;
  /** The time range in which the task was sent (Unix time in ms). */
  readonly sent?: { readonly from: number; readonly to: number } | undefined;
}

export interface LocatedTask {
  readonly queueId: string;
  /** Set if the record for this key belongs to an earlier or later task that uses the same key. */
  readonly keyHolder?: 'earlier' | 'later' | undefined;
  /** True if the task's record cannot have expired yet, so a missing record means that the task has not started. */
  readonly isRecent: boolean;
}

/** Finds the queues of sent tasks. It caches the list of queues, so use one instance per batch. */
export class SentTasks {
  private all: Promise<RegisteredQueue[]> | undefined;
  private readonly named = new Map<string, Promise<RegisteredQueue>>();

  /** @throws ValidationError if the task's queue is unknown or ambiguous */
  async locate(redis: RedisClient, task: SentTask, vhost?: string): Promise<LocatedTask> {
    const { queueId, consumer } = await this.findQueue(redis, task, vhost);
    const { key, sent, fingerprint, due_at: dueAt, message_id: messageId } = task;
    if (!sent)
      return { queueId, isRecent: false, keyHolder: await holderSince(redis, queueId, task) };
    const windowMs = consumer?.deduplicationMs ?? DAY_MS;
    const isRecent = currentTime() < (dueAt ? Date.parse(dueAt) : sent.from) + windowMs;
    const record = await readTask(
      redis,
      { queueId, key },
      'fingerprint',
      'endedAt',
      'sentAt',
      'pastMessages',
      'state',
      'canceledAt',
      'allowsResend',
      'messageId',
    );
    const differs = fingerprint && record.fingerprint && !hasFingerprint(record, fingerprint);
    const isOutdated = record.endedAt !== undefined && record.endedAt + windowMs < sent.from;
    const isResend =
      messageId !== undefined &&
      messageId !== record.messageId &&
      !task.duplicate &&
      resendsFrom(record, consumer) < sent.from;
    if (!differs && !isOutdated && !isResend) return { queueId, isRecent };
    const isDue = !dueAt || Date.parse(dueAt) < currentTime();
    const hasRun =
      (messageId && record.pastMessages?.includes(messageId)) ||
      (isDue && Number(record.sentAt) > sent.to);
    return { queueId, isRecent, keyHolder: hasRun ? 'later' : 'earlier' };
  }

  private async findQueue(redis: RedisClient, task: SentTask, vhost: string | undefined) {
    const queue = task.queue ?? (await queueOfChild(redis, task));
    if (queue === undefined) return await this.findRoutedQueue(redis, task, vhost);
    const name = JSON.stringify([queue, vhost]);
    return await getOrInsert(this.named, name, () => registeredQueue(redis, queue, vhost));
  }

  private async findRoutedQueue(redis: RedisClient, task: SentTask, vhost: string | undefined) {
    const all = await (this.all ??= registeredQueues(redis).then(currentQueues));
    const isInVhost = (queue: RegisteredQueue) => vhost === undefined || queue.vhost === vhost;
    const bound = all.filter((queue) => isInVhost(queue) && isBound(queue, task));
    const isByHeaders =
      bound.length > 1 && bound[0]?.consumer?.topology.exchange?.type === 'headers';
    const queues =
      bound.length === 0 || isByHeaders
        ? (await findReceivers(redis, task)).filter(isInVhost)
        : bound;
    if (queues[0] && queues.length === 1) return queues[0];
    const names = queues
      .map(({ queue }) => `"${queue}"`)
      .sort()
      .join(', ');
    throw new ValidationError(
      'Task',
      names
        ? `was routed to several queues: ${names}`
        : 'has not reached a trigger, and its queue is unknown',
      'Set Task to By Key and select the queue.',
    );
  }
}

/**
 * Checks whether the record under a delivered task's key belongs to a different task that uses the same key. A
 * dead-letter replay counts as the same task.
 */
async function holderSince(
  redis: RedisClient,
  queueId: string,
  task: SentTask,
): Promise<LocatedTask['keyHolder']> {
  const seenAt = task.failed_at ?? task.first_seen;
  if (!seenAt) return undefined;
  const record = await readTask(
    redis,
    { queueId, key: task.key },
    'deadLetterId',
    'firstSeenAt',
    'historyBeforeReplay',
  );
  if (task.id !== undefined && record.deadLetterId === task.id) return undefined;
  if (task.reason === 'idempotency_key_conflict') return 'earlier';
  const [beforeReplay] = JSON.parse(`[${record.historyBeforeReplay ?? ''}]`) as { at: number }[];
  return (beforeReplay?.at ?? record.firstSeenAt ?? 0) > Date.parse(seenAt) ? 'later' : undefined;
}

function isBound(
  { consumer }: RegisteredQueue,
  { exchange: name, routing_key: key = '' }: SentTask,
): boolean {
  const exchange = consumer?.topology.exchange;
  if (!exchange || exchange.name !== name) return false;
  return exchange.bindings.some(({ routingKey }) => matchesBinding(exchange.type, routingKey, key));
}

async function queueOfChild(redis: RedisClient, { group_id: group, index }: SentTask) {
  if (group === undefined || index === undefined) return undefined;
  const { children } = redis.keys.groupKeys(group);
  const child = await redis.ask((client) => client.hget(children, String(index)));
  return child === null ? undefined : (JSON.parse(child) as RegisteredChild).queue;
}

/**
 * Returns the queues that have received a task. A fan-out child is matched by its key alone, which is unique. Other
 * tasks must also match by message ID, because an unrelated task in another queue may use the same key.
 */
async function findReceivers(
  redis: RedisClient,
  { key, group_id: group, message_id: id }: SentTask,
) {
  const receivers = new Set<string>();
  for (const found of await locateAnywhere(redis, key)) {
    const { messageId, messageIds } = await readTask(redis, found, 'messageId', 'messageIds');
    const hasMessage = id && (messageId === id || messageIds?.includes(id));
    if (group !== undefined || hasMessage) receivers.add(found.queueId);
  }
  return (await registeredQueues(redis)).filter(({ queueId }) => receivers.has(queueId));
}
