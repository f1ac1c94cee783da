import type { Job } from '../../../base/core/jobs';
import { setNewest } from '../../../base/core/maps';
import { currentTime } from '../../../base/core/time';
import type { Delivery } from '../../../base/domain/message';
import type { RetryMessage, SettleResult, Task } from '../../../base/domain/task';
import { localCopyOf } from '../../../base/messages/localCopy';
import type { RedisClient } from '../../../base/redis/client';
import { readTask } from '../../../base/redis/taskRecord';
import { forgetRetry } from '../../tasks/lifecycle/retryCopies';

/** How many failed tasks take turns, so that one bad task does not get all retrials. */
const MAX_CANDIDATES = 5;
/** How soon to look again while a retrial is due but cannot start, in ms. */
const POLL_MS = 1000;
const IDLE_MS = 60_000;

export interface RetrialsOptions {
  readonly redis: RedisClient;
  readonly queue: string;
  readonly queueId: string;
  /** Returns the time until a retrial may start, in ms, or undefined outside an outage. */
  waitMs(): number | undefined;
  /** Runs `job` now. */
  requestJob(): void;
}

/**
 * Tests for the end of an outage with tasks that have failed in it. Such a retrial repeats only the failed request,
 * whereas a new task pays for its LLM requests and makes its writes first. Retrials can therefore be closer together than
 * the circuit breaker's ordinary trials, which go on beside them.
 */
export class Retrials {
  /** The pending retries that may run early, by task key, in the order of their turns. */
  private readonly candidates = new Map<string, { task: Task; retry: RetryMessage }>();

  constructor(private readonly options: RetrialsOptions) {}

  /** Adds a retry whose message is in RabbitMQ. */
  offer(task: Task, retry: RetryMessage): void {
    setNewest(this.candidates, task.key, { task, retry }, MAX_CANDIDATES);
    this.options.requestJob();
  }

  /**
   * Whether this task is one of the pending retries that may run early. This is true both for the retry's message from
   * RabbitMQ and for the in-memory copy that `job` runs before that message is due.
   */
  includes({ key, messageId }: Task): boolean {
    return this.candidates.get(key)?.retry.id === messageId;
  }

  /** @param process processes a delivery that belongs to no channel, unless the queue is paused */
  job(process: (copy: Delivery, signal: AbortSignal) => Promise<SettleResult | undefined>): Job {
    return {
      everyMs: IDLE_MS,
      isQuiet: true,
      run: async ({ signal }) => {
        const waitMs = this.options.waitMs();
        if (waitMs === undefined) this.candidates.clear();
        if (this.candidates.size === 0) return IDLE_MS;
        if (waitMs === 0) await this.runNext((copy) => process(copy, signal));
        return Math.min(waitMs || POLL_MS, POLL_MS);
      },
    };
  }

  private async runNext(process: (copy: Delivery) => Promise<SettleResult | undefined>) {
    const { redis, queue, queueId } = this.options;
    for (const [key, candidate] of [...this.candidates]) {
      const { task, retry } = candidate;
      const fields = ['state', 'retryId', 'retryAt'] as const;
      const { state, retryId, retryAt = 0 } = await readTask(redis, { queueId, key }, ...fields);
      if (state !== 'retrying' || retryId !== retry.id) continue;
      if (this.candidates.get(key) !== candidate || this.options.waitMs() !== 0) return;
      setNewest(this.candidates, key, candidate, MAX_CANDIDATES);
      const earlyMs = Math.max(0, retryAt - currentTime());
      const result = await process(localCopyOf(task, retry, queue, earlyMs));
      const isPending = !result || result.kind === 'requeued';
      if (!isPending && !(result.kind === 'retried' && result.retry.id === retry.id))
        await forgetRetry(redis, queueId, key, retry.id);
      return;
    }
  }
}
