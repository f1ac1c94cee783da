import { mayRejectResponse } from '../../../base/failures/classify';
import {
  parseOutcome,
  type RunError,
  type TaskOutcome,
  type TaskOutcomeKind,
} from '../../../base/domain/outcome';
import { omitted } from '../../../base/domain/result';
import { serializeWaitingTask } from './pendingOutcomes';
import { retryWhileUnavailable } from '../../../base/core/retryWhileUnavailable';
import type { DeadLetterRecord, Lease, RetryMessage, Task } from '../../../base/domain/task';
import type { Release } from '../../../base/messages/release';
import { Batcher } from '../../../base/redis/batcher';
import type { RedisClient, WaitForRedis } from '../../../base/redis/client';
import { luaScript } from '../../../base/redis/script';
import { lua } from '../../../base/redis/scriptTypes';
import { RETRY_KEYS } from '../../../base/redis/scriptKeys';
import { readTask, type TaskRecord } from '../../../base/redis/taskRecord';
import { cancelDescendants, cancelSwarm } from '../cancel/cancelSwarm';
import {
  isRedundantOriginal,
  markOriginalRedundant,
  type RetryCopy,
  buildRetryCopy,
} from './retryCopies';
import type { IdWriter } from './idWriter';
import type { ListWriter } from '../lists/listWriter';

/*
 * A task becomes `running` when it is leased. It can then move to `retrying` or `waiting` (at a Wait node) and back. It
 * ends as `done`, `dead_lettered` or `canceled`. A dead-lettered or canceled task can still become `done` if its
 * execution succeeds later, unless the Cancel asked to end that execution.
 *
 * Retrying or dead-lettering a task takes four steps:
 * 1. Record the new message in Redis.
 * 2. Publish the message.
 * 3. Mark the message as published.
 * 4. Ack the original delivery.
 *
 * After a crash at any step, RabbitMQ redelivers the task. The consumer then publishes the recorded message if needed.
 */

/** Why a run may not retry or dead-letter its task: see `shared/endRun.lua`. */
type NotRecorded = Exclude<RecordResult, 'recorded'>;

type FinishReply = 'done' | 'already' | Exclude<Finished, 'recorded'>;

export const recordDeadLetterScript = luaScript(__dirname, 'recordDeadLetter', {
  keys: { task: lua.key },
  args: {
    fence: lua.numeral,
    deadId: lua.text,
    reason: lua.text,
    failure: lua.text,
    messageId: lua.text,
    fingerprint: lua.text,
    ttlMs: lua.number,
    by: lua.choice<TaskOutcomeKind>(),
    entry: lua.text,
    keepMs: lua.number,
    failedIn: lua.text,
    mayRejectResponse: lua.flag,
  },
  reply: lua.reply<'dead_lettered' | NotRecorded>(),
});

export const markDeadLetterPublishedScript = luaScript(__dirname, 'markDeadLetterPublished', {
  keys: { task: lua.key },
  args: { deadId: lua.text },
});

export const scheduleRetryScript = luaScript(__dirname, 'scheduleRetry', {
  keys: { task: lua.key, ...RETRY_KEYS, copy: lua.key },
  args: {
    fence: lua.numeral,
    to: lua.choice<RetryRequest['to']>(),
    messageId: lua.text,
    retryId: lua.text,
    delayMs: lua.number,
    failedAttempts: lua.numeral,
    snoozes: lua.numeral,
    fingerprint: lua.text,
    ttlMs: lua.number,
    entry: lua.text,
    envelope: lua.text,
    taskKey: lua.text,
    copyStatus: lua.choice<RetryCopy['status']>(),
    releaseMs: lua.optional(lua.number),
    failedIn: lua.text,
    mayRejectResponse: lua.flag,
    by: lua.choice<TaskOutcomeKind>(),
  },
  reply: lua.reply<'retry_scheduled' | NotRecorded>(),
});

export const markRetryPublishedScript = luaScript(__dirname, 'markRetryPublished', {
  keys: { task: lua.key },
  args: { retryId: lua.text },
});

export const finishTasksScript = luaScript(__dirname, 'finishTasks', {
  keys: { tasks: lua.list(lua.key) },
  args: { ttlMs: lua.number, notReported: lua.optional(lua.text), finishes: lua.packed },
  reply: lua.reply<FinishReply[]>(),
  each: true,
});

export interface TaskStateStoreOptions {
  readonly redis: RedisClient;
  readonly queueId: string;
  /** How long the record of a finished task is kept. */
  readonly recordTtlMs: number;
  /** How long a dead letter's journal is kept, in ms, or 0 to leave its TTL unchanged. */
  readonly deadJournalMs: number;
  readonly waitForRedis: WaitForRedis;
  readonly ids: IdWriter;
  readonly lists: ListWriter;
  /** Whether executions report their output as the task's result: see `RunHost.reportsOutputs`. */
  readonly expectsOutputs?: boolean | undefined;
}

/** Whether a new state was recorded, or why not. */
export type RecordResult =
  | 'recorded'
  | 'done'
  | 'canceled'
  | 'lease_lost'
  /** The new state was not recorded, because a node has reported an outcome that must be handled instead. */
  | 'outcome_pending';

export type Finished = 'recorded' | 'other' | 'outcome_pending' | 'outcome_settled';

export interface RetryRequest {
  readonly to: 'retrying' | 'waiting';
  readonly retry: RetryMessage;
  /** The entry to append to the task's history, as JSON. */
  readonly entry: string;
  /**
   * A retry can run early when an outage ends. This is the shortest delay allowed in that case, in ms. Undefined if the
   * retry must wait its full delay.
   */
  readonly releaseMs?: number | undefined;
  /** Why the attempt failed. Undefined for a task that waits. */
  readonly error?: RunError | undefined;
  readonly by: TaskOutcomeKind;
}

interface Finish {
  readonly task: Task;
  readonly lease: Lease;
  /** The reported outcome that caused this state change; `ended` if the execution simply finished. */
  readonly by: TaskOutcomeKind;
}

/** How long `finishAfterTimeout` keeps retrying while Redis is unavailable, in ms. */
const LATE_LIMIT_MS = 60_000;

const NOT_REPORTED = JSON.stringify(omitted('not_reported'));

/** The arguments of `evictRejected.lua`. */
const blameOf = (error: RetryRequest['error']) => ({
  failedIn: error?.node ?? '',
  mayRejectResponse: error !== undefined && mayRejectResponse(error),
});

/** Records task state transitions. Retries while Redis is unavailable, which is safe as every script is idempotent. */
export class TaskStateStore {
  private readonly finishes = new Batcher<Finish, FinishReply>((entries) =>
    this.finishAll(entries),
  );

  constructor(private readonly options: TaskStateStoreOptions) {}

  /**
   * Marks a task as done, and returns `recorded`. Any other return value says why the task was not marked:
   * - `other`: a different task has reused the key.
   * - `outcome_pending`: a node has reported another outcome, such as a failure, which the caller must apply instead.
   * - `outcome_settled`: another outcome was already applied, or the execution skipped the task or was stopped.
   */
  async finish(task: Task, lease: Lease, by: TaskOutcomeKind): Promise<Finished> {
    const result = await this.options.waitForRedis(() => this.finishes.call({ task, lease, by }));
    return result === 'done' || result === 'already' ? 'recorded' : result;
  }

  /** Marks a task as done when its execution succeeds after Task Timeout. Gives up silently after `LATE_LIMIT_MS`. */
  async finishAfterTimeout(task: Task, lease: Lease): Promise<void> {
    const signal = AbortSignal.timeout(LATE_LIMIT_MS);
    const finish = { task, lease, by: 'ended' } as const;
    await retryWhileUnavailable(() => this.finishes.call(finish), {
      signal,
      refused: 'wait',
    }).catch(() => undefined);
  }

  async scheduleRetry(
    task: Task,
    lease: Lease,
    { to, retry, entry, releaseMs, error, by }: RetryRequest,
  ): Promise<RecordResult> {
    const { redis, queueId, waitForRedis } = this.options;
    const copy =
      to === 'waiting'
        ? ({ status: 'stored', json: serializeWaitingTask(task) } as const)
        : await waitForRedis(() => buildRetryCopy(redis, task));
    const keys = {
      task: this.keyOf(task),
      ...redis.keys.retrySets(queueId),
      copy: redis.keys.retryCopy(queueId, retry.id),
    };
    const args = {
      fence: lease.fence,
      to,
      messageId: task.messageId,
      retryId: retry.id,
      delayMs: retry.delayMs,
      failedAttempts: retry.attempt - 1,
      snoozes: retry.snoozes,
      fingerprint: task.fingerprint,
      ttlMs: this.options.recordTtlMs,
      entry,
      envelope: copy.status === 'stored' ? copy.json : '',
      taskKey: task.key,
      copyStatus: copy.status,
      releaseMs,
      ...blameOf(error),
      by,
    };
    await waitForRedis(() => this.options.ids.extend(task, retry.delayMs));
    const result = await waitForRedis(() => scheduleRetryScript.run(redis, keys, args));
    this.options.lists.changed(task.key);
    return result === 'retry_scheduled' ? 'recorded' : result;
  }

  async markRetryPublished(task: Task, retry: RetryMessage): Promise<void> {
    const { redis, waitForRedis } = this.options;
    const keys = { task: this.keyOf(task) };
    await waitForRedis(() => markRetryPublishedScript.run(redis, keys, { retryId: retry.id }));
  }

  async markOriginalRedundant({ messageId }: Task, release: Release): Promise<void> {
    const { redis, queueId, waitForRedis } = this.options;
    await waitForRedis(() => markOriginalRedundant(redis, queueId, messageId, release));
  }

  /**
   * Returns whether a delayed retry message can be dropped because a copy has replaced it. Such copies are published
   * after Retry Now or when an outage ends, so that retries run early.
   */
  async isRedundantOriginal(task: Task): Promise<boolean> {
    const { redis, queueId, waitForRedis } = this.options;
    return await waitForRedis(() => isRedundantOriginal(redis, queueId, task));
  }

  async cancel({ key }: Task): Promise<void> {
    const { redis, queueId, waitForRedis } = this.options;
    await waitForRedis(() => cancelSwarm(redis, { queueId, key }, { stop: false }));
  }

  /** Cancels the tasks that a task fanned out, at any depth, and aborts their LLM requests. */
  async stopDescendants({ key }: Task): Promise<void> {
    const { redis, queueId, waitForRedis } = this.options;
    await waitForRedis(() => cancelDescendants(redis, { queueId, key }, { stop: true }));
  }

  async recordDeadLetter(
    task: Task,
    lease: Lease,
    deadLetterRecord: DeadLetterRecord,
    { entry, error, by }: Pick<RetryRequest, 'entry' | 'error' | 'by'>,
  ): Promise<RecordResult> {
    const { redis, waitForRedis, recordTtlMs: ttlMs, deadJournalMs: keepMs, lists } = this.options;
    const { messageId, fingerprint } = task;
    const keys = { task: this.keyOf(task) };
    const args = {
      ...deadLetterRecord,
      ...blameOf(error),
      fence: lease.fence,
      messageId,
      fingerprint,
      ttlMs,
      by,
      entry,
      keepMs,
    };
    const result = await waitForRedis(() => recordDeadLetterScript.run(redis, keys, args));
    lists.changed(task.key);
    return result === 'dead_lettered' ? 'recorded' : result;
  }

  async markDeadLetterPublished(task: Task, { deadId }: DeadLetterRecord): Promise<void> {
    const { redis, waitForRedis } = this.options;
    const keys = { task: this.keyOf(task) };
    await waitForRedis(() => markDeadLetterPublishedScript.run(redis, keys, { deadId }));
  }

  /** Returns the outcome that a node has reported and the trigger has not processed yet, if any. */
  async pendingOutcome({ key }: Task): Promise<TaskOutcome | undefined> {
    const { redis, queueId, waitForRedis } = this.options;
    const { outcome, outcomeData = '' } = await waitForRedis(() =>
      readTask(redis, { queueId, key }, 'outcome', 'outcomeData'),
    );
    return outcome ? parseOutcome(outcome, outcomeData) : undefined;
  }

  /** Reads where the task's current attempt has started. */
  async readStart({ key }: Task): Promise<TaskRecord<'start'>['start']> {
    const { redis, queueId, waitForRedis } = this.options;
    return (await waitForRedis(() => readTask(redis, { queueId, key }, 'start'))).start;
  }

  /** Reads the task's attempt history, last execution ID and LLM usage, for `failureContext`. */
  async attempts({ key }: Task): Promise<TaskRecord<'history' | 'execution' | 'usage'>> {
    const { redis, queueId, waitForRedis } = this.options;
    return await waitForRedis(() =>
      readTask(redis, { queueId, key }, 'history', 'execution', 'usage'),
    );
  }

  private async finishAll(entries: readonly Finish[]): Promise<FinishReply[]> {
    const { redis, recordTtlMs, expectsOutputs, lists } = this.options;
    const tasks = entries.map(({ task }) => this.keyOf(task));
    const finishes: string[] = [];
    for (const { lease, task, by } of entries)
      finishes.push(String(lease.fence), task.fingerprint, by, task.messageId);
    const notReported = expectsOutputs ? NOT_REPORTED : undefined;
    const args = { ttlMs: recordTtlMs, notReported, finishes };
    const replies = await finishTasksScript.run(redis, { tasks }, args);
    entries.forEach(({ task }, at) =>
      replies[at] === 'done' ? lists.succeeded(task) : lists.changed(task.key),
    );
    return replies;
  }

  private keyOf(task: Task): string {
    return this.options.redis.keys.task(this.options.queueId, task.key);
  }
}
