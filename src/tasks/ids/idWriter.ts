import { currentTime, DAY_MS } from '../../core/time';
import { HEADER } from '../../domain/names';
import type { ConsumerSettings } from '../../domain/settings';
import type { AcquireLeaseResult, Task } from '../../domain/task';
import { conversationHeaderOf } from '../../messages/conversation';
import { callbacksIn } from '../../messages/decode';
import { entriesIn } from '../../messages/runData';
import type { RedisClient } from '../../redis/client';
import { hasFingerprint, readTask } from '../../redis/taskRecord';
import { cancelSwarm, REMEMBER_CANCELED_MS } from '../cancelSwarm';
import { type IdEntry, type IdWrite, type PendingCancel, writeIds, writesOf } from './idIndex';

/** A pending cancellation that applies to a delivery. `id` is the task ID or `ref` value that was cancelled. */
export interface DueCancel extends IdWrite {
  readonly entry: PendingCancel;
}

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
 * Maintains the Redis index that finds a task by its `task_id` or `ref`. Also applies pending cancellations. The
 * consumer indexes each delivery before running or acking it, so a crash loses no entry. All methods are idempotent.
 */
export class IdWriter {
  /** Base TTL of index entries. It covers one attempt of a task, plus the retention time of the task record. */
  private readonly ttlMs: number;

  constructor(
    private readonly redis: RedisClient,
    private readonly queueId: string,
    private readonly settings: ConsumerSettings,
  ) {
    const { deduplicationMs, leaseMs, taskTimeoutMs, brokerTimeoutMs } = settings;
    this.ttlMs = 2 * deduplicationMs + leaseMs + Math.max(taskTimeoutMs, brokerTimeoutMs);
  }

  /**
   * Indexes tasks and returns the cancellations that apply to them. Call it after requesting the leases, so that a
   * concurrent cancellation is not missed. `cancelByName` stores its cancellation before looking for the task, so
   * either it finds the task or this method finds the cancellation.
   */
  async add(tasks: readonly Task[]): Promise<Map<Task, DueCancel>> {
    const hasCallbacks = tasks.some(({ delivery }) => callbacksIn(delivery.headers).length > 0);
    return await this.write(tasks, (task) => writesFor(task), hasCallbacks ? AFTER_END_MS : 0);
  }

  /** Indexes a chat message, with an extra day of TTL because the task that answers it may start much later. */
  async addMessage(task: Task, name: string): Promise<DueCancel | undefined> {
    const writes = () => writesFor(task, [task.key, 'message', name]);
    return (await this.write([task], writes, DAY_MS)).get(task);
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

  /**
   * Runs after an attempt to acquire a task's lease. Indexes the task ID if the delivery was a duplicate, and applies
   * any pending cancellation.
   *
   * @returns `result`, or a `duplicate` result if the task has been cancelled
   */
  async afterLease(
    task: Task,
    result: AcquireLeaseResult,
    cancel: DueCancel | undefined,
  ): Promise<AcquireLeaseResult> {
    const name = { queueId: this.queueId, key: task.key };
    if (result.kind === 'duplicate') {
      const record = await readTask(this.redis, name, 'fingerprint', 'taskId', 'ref', 'retryAt');
      const isCanceled = result.state === 'canceled';
      // A different fingerprint means that the delivery duplicates an earlier task with this key, not the current one.
      if (!hasFingerprint(record, task.fingerprint)) return result;
      const delayMs = Math.max(0, (record.retryAt ?? 0) - currentTime());
      if ((record.taskId ?? task.key) !== task.reference.task_id) {
        await this.addByContent(task, isCanceled ? REMEMBER_CANCELED_MS : delayMs);
      } else if (isCanceled) await this.extend(task, REMEMBER_CANCELED_MS);
      if (result.state === 'done' || result.state === 'dead_lettered') return result;
    } else if (result.kind !== 'acquired') return result;
    if (!cancel) return result;
    const { state } = await cancelSwarm(this.redis, name, { stop: false });
    await this.markUsed(cancel);
    return state === 'canceled' ? { kind: 'duplicate', state } : result;
  }

  /**
   * Marks a pending cancellation as used. Call this only after cancelling the task: in the opposite order, a crash
   * between the two steps could let the task run.
   */
  async markUsed({ entry, ...id }: DueCancel): Promise<void> {
    if (!entry.isUnused) return;
    const used = { ...id, entry: { ...entry, isUnused: false } };
    await writeIds(this.redis, this.queueId, [used], REMEMBER_CANCELED_MS);
  }

  private async write(
    tasks: readonly Task[],
    writesOfTask: (task: Task) => IdWrite[],
    extraMs: number,
  ): Promise<Map<Task, DueCancel>> {
    const byTask = tasks.map(writesOfTask);
    const all = ([] as IdWrite[]).concat(...byTask);
    const pending = await writeIds(this.redis, this.queueId, all, this.ttlMs + extraMs);
    const due = new Map<Task, DueCancel>();
    for (const [write, entry] of pending) {
      const task = tasks[byTask.findIndex((writes) => writes.includes(write))] as Task;
      if (this.covers(entry, task)) due.set(task, { ...write, entry });
    }
    return due;
  }

  private covers({ at, isUnused }: PendingCancel, { sentAt = Infinity, delivery }: Task): boolean {
    if (HEADER.replayedAt in delivery.headers) return false;
    if (sentAt <= at) return true;
    // A cancellation applies to messages sent before it. Without an AMQP timestamp, the original send time is unknown,
    // so cancel only the first matching message that arrives within the deduplication window.
    return (
      isUnused &&
      delivery.properties.timestamp === undefined &&
      currentTime() <= at + this.settings.deduplicationMs
    );
  }
}
