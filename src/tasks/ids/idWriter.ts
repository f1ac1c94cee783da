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

/** A pending Cancel that covers a delivery, and the ID that it was given for. */
export interface DueCancel extends IdWrite {
  readonly entry: PendingCancel;
}

/** How much longer callbacks, or an outcome after a Wait node, may keep the record of a task, ms. */
const AFTER_END_MS = 4 * DAY_MS;

const isRun = ({ delivery }: Task): boolean => conversationHeaderOf(delivery) !== '';

/** The run of a conversation has the IDs of its chat and its last message, which lead to it already. */
const writesFor = (task: Task, entry: IdEntry = [task.key]): IdWrite[] =>
  isRun(task) ? [] : writesOf(entry, task.reference.task_id, task.reference.ref);

/**
 * Writes the ID index for a consumer, and applies pending Cancels. A delivery is neither run nor acked before its IDs are
 * written, so a killed process loses none. All methods are safe to repeat.
 */
export class IdWriter {
  /** Covers an attempt and the time for which its end is remembered. */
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
   * Call it after the leases were requested. A Cancel writes its pending entry first and looks for the task afterwards, so
   * at least one side sees the other.
   */
  async add(tasks: readonly Task[]): Promise<Map<Task, DueCancel>> {
    const hasCallbacks = tasks.some(({ delivery }) => callbacksIn(delivery.headers).length > 0);
    return await this.write(tasks, (task) => writesFor(task), hasCallbacks ? AFTER_END_MS : 0);
  }

  /** For a message of a conversation. Its run may begin much later. */
  async addMessage(task: Task, name: string): Promise<DueCancel | undefined> {
    const writes = () => writesFor(task, [task.key, 'message', name]);
    return (await this.write([task], writes, DAY_MS)).get(task);
  }

  /** For a task whose record does not have its IDs. */
  async addByContent(task: Task, extraMs = 0): Promise<void> {
    const writes = () => writesFor(task, [task.key, 'content', task.fingerprint.slice(0, 16)]);
    await this.write([task], writes, extraMs);
  }

  /** For a task whose next delivery comes after a delay. */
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

  /** Indexes the ID of a duplicate, and applies a Cancel. @returns what becomes of the delivery */
  async afterLease(
    task: Task,
    result: AcquireLeaseResult,
    cancel: DueCancel | undefined,
  ): Promise<AcquireLeaseResult> {
    const name = { queueId: this.queueId, key: task.key };
    if (result.kind === 'duplicate') {
      const record = await readTask(this.redis, name, 'fingerprint', 'taskId', 'ref', 'retryAt');
      const isCanceled = result.state === 'canceled';
      // It may be the duplicate of an earlier task with this key.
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

  /** Call it after the task is canceled: otherwise it would run if this process died in between. */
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
    // Without a timestamp, `sentAt` is only the time at which a trigger moved the message to a lane.
    return (
      isUnused &&
      delivery.properties.timestamp === undefined &&
      currentTime() <= at + this.settings.deduplicationMs
    );
  }
}
