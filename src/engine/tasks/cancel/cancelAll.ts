import { chunksOf } from '../../../base/core/chunks';
import { currentTime } from '../../../base/core/time';
import { isSameName } from '../../../base/core/values/text';
import type { CancelDate } from '../../../base/domain/cancel';
import { readJoinKey } from '../../../base/domain/groups';
import type { RedisClient } from '../../../base/redis/client';
import { readTasks } from '../../../base/redis/taskRecord';
import { cancelWaiting, readConversation } from '../../conversations/lookup';
import { cancelIfWaiting } from './cancelSwarm';
import { storeCancellations } from './store';

export interface WaitingSelection {
  readonly queueId: string;
  /** Undefined for all tasks of the queue. */
  readonly tenant?: string | undefined;
}

/** How many tasks or conversations are handled concurrently. */
const CHUNK = 100;

/**
 * Cancels the waiting tasks of a queue or tenant. Triggers apply the cancellation to the messages in RabbitMQ, wherever
 * they are. What waits in Redis is canceled here: retries, so that they free their keys, and chat messages, so that
 * they join no task with later messages.
 *
 * @returns the time of the cancellation, as Unix time in ms
 */
export async function cancelAll(
  redis: RedisClient,
  selection: WaitingSelection,
  by?: string,
): Promise<number> {
  const { queueId, tenant } = selection;
  const date: CancelDate = { at: currentTime(), by, allowsResend: true };
  await storeCancellations(redis, queueId, [
    { name: { kind: 'queue', id: '', tenant }, cancellation: date },
  ]);
  await cancelMailboxes(redis, selection, date.at);
  for (const retries of chunksOf(await scheduledRetries(redis, selection, date.at), CHUNK))
    await Promise.all(
      retries.map(({ key, fence }) => cancelIfWaiting(redis, { queueId, key }, fence, date)),
    );
  return date.at;
}

/** Returns the selected tasks that wait for a retry and were sent by `at` (Unix time in ms), apart from joins. */
export async function scheduledRetries(
  redis: RedisClient,
  { queueId, tenant }: WaitingSelection,
  at: number,
): Promise<{ readonly key: string; readonly fence: number }[]> {
  const all = await redis.ask((client) => client.zrange(redis.keys.retries(queueId), 0, -1));
  const fields = ['state', 'fence', 'tenant', 'datedAt', 'sentAt', 'firstSeenAt'] as const;
  const found = [];
  for (const keys of chunksOf(
    all.filter((key) => !readJoinKey(key)),
    CHUNK,
  )) {
    for (const [key, task] of await readTasks(redis, queueId, keys, fields)) {
      const isEarlier = (task.datedAt ?? task.sentAt ?? task.firstSeenAt ?? 0) <= at;
      if (task.state === 'retrying' && isEarlier && isSameName(task.tenant, tenant ?? task.tenant))
        found.push({ key, fence: task.fence ?? 0 });
    }
  }
  return found;
}

async function cancelMailboxes(
  redis: RedisClient,
  { queueId, tenant }: WaitingSelection,
  at: number,
): Promise<void> {
  const { keys } = redis;
  const cancel = async (id: string) => {
    const conversation = await readConversation(redis, queueId, id);
    if (!conversation?.waiting || !isSameName(conversation.tenant, tenant ?? conversation.tenant))
      return;
    const positions = await redis.ask((client) =>
      client.zrangebyscore(keys.mailbox(queueId, id), '-inf', at),
    );
    const names = positions.map((position) => position.slice(position.indexOf(':') + 1));
    await Promise.all(names.map((name) => cancelWaiting(redis, queueId, id, { name })));
  };
  const all = await redis.ask((client) => client.zrange(keys.dueConversations(queueId), 0, -1));
  for (const ids of chunksOf(all, CHUNK)) await Promise.all(ids.map(cancel));
}
