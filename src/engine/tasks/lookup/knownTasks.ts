import { findMessage } from '../../conversations/lookup';
import { currentTime } from '../../../base/core/time';
import type { TaskName } from '../../../base/domain/task';
import type { RedisClient, WithRedis } from '../../../base/redis/client';
import {
  decodeTask,
  hasFingerprint,
  readTask,
  type TaskRecord,
} from '../../../base/redis/taskRecord';
import { readCurrentQueues, type RegisteredQueue } from '../../queues/queues';

export type TaskQuestion = (queue: string, key: string, fingerprint: string) => Promise<boolean>;

/**
 * Returns from when a message with an ended task's content runs again (Unix time in ms), or Infinity. This predicts the
 * decision of `resends.lua`, for senders and lookups.
 */
export function resendsFrom(
  {
    state,
    endedAt = Infinity,
    canceledAt = endedAt,
    allowsResend,
  }: TaskRecord<'state' | 'endedAt' | 'canceledAt' | 'allowsResend'>,
  { runsResends = false }: { readonly runsResends?: boolean | undefined } = {},
): number {
  if (state === 'canceled' && (runsResends || allowsResend)) return canceledAt;
  return state === 'dead_lettered' && runsResends ? endedAt : Infinity;
}

/**
 * Lets a sender check whether a task already exists. Covers only queues whose trigger uses the same Redis as the
 * sender.
 */
export class KnownTasks {
  private queues: Promise<RegisteredQueue[]> | undefined;

  constructor(
    private readonly withRedis: WithRedis,
    private readonly vhost: string,
  ) {}

  /** Predicts whether this task would be dropped as a duplicate. The trigger makes the final decision on delivery. */
  readonly isKnown = async (
    queue: string,
    key: string,
    fingerprint: string,
    sender?: string,
  ): Promise<boolean> => {
    const found = await this.find(queue, key, fingerprint);
    // A task is not a duplicate while an update for its key is waiting in `nextMessage`. For example, the record has
    // content A, update B is waiting, and A is sent again. B runs first, so the second A counts as new content.
    if (!found || found.nextMessage !== undefined) return false;
    const isRetry =
      sender !== undefined && sender === found.sender && sender.split(':')[0] !== found.canceledBy;
    if (resendsFrom(found, found) < Infinity && !isRetry) return false;
    return found.endedAt === undefined || currentTime() - found.endedAt <= found.deduplicationMs;
  };

  /** Whether the task has succeeded, so that its dead letter is not needed any more. */
  readonly isDone: TaskQuestion = async (...task) => (await this.find(...task))?.state === 'done';

  /**
   * Reads the record of the task with this key and fingerprint. Returns undefined if there is no such task, or if
   * several registered queues are named `queue`.
   */
  private async find(queue: string, key: string, fingerprint: string) {
    const queues = await (this.queues ??= this.withRedis((redis) =>
      readCurrentQueues(redis, this.vhost),
    ));
    const [known, ...others] = queues.filter((one) => one.queue === queue);
    if (!known || others.length > 0) return undefined;
    const task = { queueId: known.queueId, key };
    const { deduplicationMs = Infinity, runsResends = false } = known.consumer ?? {};
    const message =
      known.consumer?.hasConversations &&
      (await this.withRedis((redis) => findChatMessage(redis, task)));
    if (message)
      return message.fingerprint === fingerprint
        ? { ...message, deduplicationMs, runsResends }
        : undefined;
    const record = await this.withRedis((redis) =>
      readTask(
        redis,
        task,
        'fingerprint',
        'state',
        'endedAt',
        'nextMessage',
        'sender',
        'canceledAt',
        'canceledBy',
        'allowsResend',
      ),
    );
    if (!hasFingerprint(record, fingerprint)) return undefined;
    return { ...record, deduplicationMs, runsResends };
  }
}

/** Looks up a chat message by key. The returned `state` comes from the task that answers the message. */
async function findChatMessage(redis: RedisClient, { queueId, key }: TaskName) {
  const message = await findMessage(redis, { queueId, key });
  if (!message) return undefined;
  const { fingerprint, run, closedAt } = message;
  const record =
    run === undefined
      ? undefined
      : await readTask(redis, { queueId, key: run }, 'state', 'endedAt', 'allowsResend');
  return { ...decodeTask({}), ...record, fingerprint, endedAt: closedAt ?? record?.endedAt };
}
