import { currentTime, DAY_MS } from '../../../base/core/time';
import type { ConsumerSettings } from '../../../base/domain/settings';
import type { Task } from '../../../base/domain/task';
import { conversationHeaderOf } from '../../../base/messages/conversation';
import { callbacksIn } from '../../../base/messages/decode';
import { entriesIn } from '../../../base/messages/runData';
import type { RedisClient } from '../../../base/redis/client';
import type { TaskRecord } from '../../../base/redis/taskRecord';
import { REMEMBER_CANCELED_MS, storeCancellations } from '../cancel/store';
import { type IdEntry, type IdWrite, writeIds, writesOf } from '../records/idIndex';

/** Extra TTL for index entries, in ms. Callbacks and Wait nodes can extend the life of a task record by this much. */
const AFTER_END_MS = 4 * DAY_MS;

const isRun = ({ delivery }: Task): boolean => conversationHeaderOf(delivery) !== '';

/**
 * Returns the entries to write to the ID index for a task. A task that combines chat messages needs no entries, because
 * it can be found through its chat ID or its messages.
 */
const writesFor = (task: Task, entry: IdEntry = [task.key]): IdWrite[] =>
  isRun(task) ? [] : writesOf(entry, task.reference.task_id, task.reference.ref);

/**
 * Maintains the Redis index that finds a task by its `task_id` or `ref`. The consumer indexes each delivery before
 * running or acking it, so a crash loses no entry. All methods are idempotent.
 */
export class IdWriter {
  /** Base TTL of index entries. It covers one attempt of a task, plus the retention time of the task record. */
  private readonly ttlMs: number;

  constructor(
    private readonly redis: RedisClient,
    private readonly queueId: string,
    settings: ConsumerSettings,
  ) {
    const { deduplicationMs, leaseMs, taskTimeoutMs, brokerTimeoutMs } = settings;
    this.ttlMs = 2 * deduplicationMs + leaseMs + Math.max(taskTimeoutMs, brokerTimeoutMs);
  }

  /**
   * Indexes tasks. Cancel stores its time before it looks for a task, so check for cancellations after this call: then
   * either Cancel finds the task, or the check finds the cancellation.
   *
   * @returns whether a cancellation of release 1.2.0 turned up, which an earlier check has missed
   */
  async add(tasks: readonly Task[]): Promise<boolean> {
    const hasCallbacks = tasks.some(({ delivery }) => callbacksIn(delivery.headers).length > 0);
    return await this.write(tasks, (task) => writesFor(task), hasCallbacks ? AFTER_END_MS : 0);
  }

  /** Indexes a chat message, with an extra day of TTL because the task that answers it may start much later. */
  async addMessage(task: Task, name: string): Promise<void> {
    const writes = () => writesFor(task, [task.key, 'message', name]);
    await this.write([task], writes, DAY_MS);
  }

  /**
   * Indexes a task whose Redis record does not contain its task ID and ref. The index entry includes the content
   * fingerprint, so that a lookup can still verify that it found the right record.
   */
  async addByContent(task: Task, extraMs = 0): Promise<void> {
    const writes = () => writesFor(task, [task.key, 'content', task.fingerprint.slice(0, 16)]);
    await this.write([task], writes, extraMs);
  }

  /** Extends the TTL of a task's index entries to cover its next delivery, which is due in `delayMs`. */
  async extend(task: Task, delayMs: number): Promise<void> {
    const ofMessages = () =>
      entriesIn(task.reference.data)
        .flatMap(({ task_id: id, ref }) => writesOf([''], id as string, ref as string | undefined))
        .map((write) => ({ ...write, entry: undefined }));
    await this.write(
      [task],
      () => (isRun(task) ? ofMessages() : writesFor(task)),
      delayMs + AFTER_END_MS,
    );
  }

  /** Indexes the IDs of a duplicate of the task with this record. */
  async addDuplicate(
    task: Task,
    record: TaskRecord<'state' | 'taskId' | 'retryAt' | 'fence'>,
  ): Promise<void> {
    const isCanceled = record.state === 'canceled';
    const delayMs = Math.max(0, (record.retryAt ?? 0) - currentTime());
    if ((record.taskId ?? task.key) !== task.reference.task_id)
      await this.addByContent(task, isCanceled ? REMEMBER_CANCELED_MS : delayMs);
    else if (isCanceled && record.fence === undefined)
      await this.extend(task, REMEMBER_CANCELED_MS);
  }

  private async write(
    tasks: readonly Task[],
    writesOfTask: (task: Task) => IdWrite[],
    extraMs: number,
  ): Promise<boolean> {
    const { redis, queueId } = this;
    const all = ([] as IdWrite[]).concat(...tasks.map(writesOfTask));
    const pending = await writeIds(redis, queueId, all, this.ttlMs + extraMs);
    // Move the cancellations that release 1.2.0 stored in the index to where triggers look for them.
    // @compat 1.2.0 data
    const former = [...pending].filter(([, { isCopy }]) => !isCopy);
    for (const [name, { at, isUnused }] of former) {
      const cancellation = { at, claimant: isUnused ? '' : undefined };
      await storeCancellations(redis, queueId, [{ name, cancellation }]);
    }
    return former.length > 0;
  }
}
