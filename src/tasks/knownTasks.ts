import { currentTime } from '../core/time';
import type { WithRedis } from '../redis/client';
import { currentQueues, type RegisteredQueue, registeredQueues } from '../queues/queues';

export type TaskQuestion = (queue: string, key: string, fingerprint: string) => Promise<boolean>;

/** Looks up tasks before they are sent. Only queues that a trigger consumes with this Redis are known. */
export class KnownTasks {
  private queues: Promise<RegisteredQueue[]> | undefined;

  constructor(
    private readonly withRedis: WithRedis,
    private readonly vhost: string,
  ) {}

  /** Whether the same task would not run again. The trigger may still decide otherwise when the message arrives. */
  readonly isKnown: TaskQuestion = async (...task) => {
    const found = await this.find(...task);
    // Another task with the same key waits for this one to end. After that one, the same content is a new task.
    if (!found || found.ahead != null) return false;
    return found.ended == null || currentTime() - Number(found.ended) <= found.deduplicationMs;
  };

  /** Whether the task has succeeded, so that its dead letter is not needed any more. */
  readonly isDone: TaskQuestion = async (...task) => (await this.find(...task))?.state === 'done';

  /**
   * Reads only these fields: the whole hash may contain a message and a long history. Finds nothing when it is not clear
   * which queue has the task: its trigger knows.
   */
  private async find(queue: string, key: string, fingerprint: string) {
    const queues = await (this.queues ??= this.withRedis(registeredQueues).then(currentQueues));
    const [known, ...others] = queues.filter(
      (one) => one.queue === queue && one.vhost === this.vhost,
    );
    if (!known || others.length > 0) return undefined;
    const [found, state, ended, ahead] = await this.withRedis((redis) =>
      redis.ask((client) =>
        client.hmget(redis.keys.task(known.queueId, key), 'fingerprint', 'state', 'ended', 'ahead'),
      ),
    );
    if (found !== fingerprint) return undefined;
    return { state, ended, ahead, deduplicationMs: known.consumer?.deduplicationMs ?? Infinity };
  }
}
