import { randomUUID } from 'node:crypto';

import type { Callbacks } from '../../callbacks/callbacks';
import { parseMembership } from '../../domain/groups';
import { deadLetterIdOf } from '../../messages/encode';
import type { Ack, Delivery } from '../../domain/message';
import { HEADER } from '../../domain/names';
import type {
  AttemptInfo,
  DeadLetterCause,
  DeadLetterRecord,
  Lease,
  RetryMessage,
  SettleResult,
  Task,
  TaskState,
  WithoutRun,
  WorkflowName,
} from '../../domain/task';
import type { GroupProgress } from '../../groups/progress';
import type { RunResult, TaskOutcomeKind } from '../../domain/outcome';
import { roundDelay } from '../../rabbitmq/delayQueues';
import { joinedGroup } from '../../messages/grants';
import { releaseOf } from '../../messages/release';
import { newWaitLimitId } from '../../messages/waitLimit';
import { attemptEntry, failureContext } from './failureContext';
import { deadLetter, type NextState, outageReleaseMs, WAIT_TIMEOUT } from './retryPolicy';
import type { SettlementPublisher } from './settlementPublisher';
import type { RecordResult, RetryRequest, TaskStateStore } from '../../tasks/taskState';

interface SettlementOptions {
  readonly taskState: TaskStateStore;
  readonly publisher: SettlementPublisher;
  readonly groupProgress: GroupProgress;
  readonly callbacks: Callbacks;
  readonly queueId: string;
  readonly queue: string;
  readonly waitLimitMs: number;
  /** The longest delay whose delay queues are known to exist, ms. */
  readonly declaredDelayMs: number;
  readonly workflow: WorkflowName;
  decideNextState(result: RunResult, leased: LeasedTask): NextState;
  /** Whether a dead letter is in the dead-letter queue. @param orRemoved one that a person has removed counts, too */
  hasDeadLetter(id: string, orRemoved: boolean): Promise<boolean>;
  /**
   * The execution of a task stands at a Wait node.
   *
   * @param untilMs when it resumes, ms since 1970, where that is known
   */
  suspendUntilResumed(key: string, untilMs: number | undefined): Promise<void>;
}

const REDUNDANT: SettleResult = { kind: 'redundant' };
/** A redundant original returns this long after the task's current message, so that it does not take its place, ms. */
const REDUNDANT_LAG_MS = 30_000;

/** A new state that Redis has recorded, and its message. */
interface Recorded {
  readonly result: SettleResult;
  publish?(): Promise<void>;
}

/**
 * `outcome_pending`: nothing was recorded, because a node reported an outcome that decides; undefined: another process
 * has the task.
 */
type RecordedState = Recorded | 'outcome_pending' | undefined;

export interface SettleHooks {
  /**
   * Called when the task's new state is recorded, before anything is published. A renewal of the lease would now find
   * it lost.
   */
  recorded?(): void;
  /** The delivery is acked when this resolves: when its execution is over. */
  over?(): Promise<void>;
}

/** A delivery whose task this process may run. */
export interface LeasedTask {
  readonly task: Task;
  readonly lease: Lease;
  readonly attemptInfo: AttemptInfo;
}

/**
 * Settles deliveries. The only place that acks them, always in this order: record the task's new state in Redis,
 * publish with a confirm, mark as published, ack. After a crash between two steps the next one is repeated with the
 * same message id. While a server is unavailable it keeps trying: the delivery stays unacked, so nothing is lost.
 */
export class Settlement {
  constructor(private readonly options: SettlementOptions) {}

  /**
   * Applies what was decided. The state is recorded at once; the delivery is acked when the execution is over, because
   * unacked deliveries limit how many executions run.
   *
   * @returns undefined when the lease was lost: nothing is acked, and the task's state decides what becomes of the
   *   delivery
   */
  async settle(
    leased: LeasedTask,
    next: NextState,
    ack: Ack,
    { recorded, over }: SettleHooks = {},
  ): Promise<SettleResult | undefined> {
    const { task } = leased;
    let state = await this.record(leased, next);
    while (state === 'outcome_pending') {
      // The execution's end arrived before the notification of an outcome. If that is gone by now, the end decides
      // after all.
      const outcome = await this.options.taskState.pendingOutcome(task);
      const decided = outcome ? this.options.decideNextState(outcome, leased) : next;
      state = await this.record(leased, decided);
    }
    if (!state) return undefined;
    recorded?.();
    await state.publish?.();
    await this.count(task);
    await over?.();
    ack(task.delivery.tag);
    return state.result;
  }

  /** Settles a task by the outcome that a node reported, or by the end of its execution. Returns what `settle` returns. */
  async settleRun(
    leased: LeasedTask,
    result: RunResult,
    ack: Ack,
    hooks?: SettleHooks,
  ): Promise<SettleResult | undefined> {
    return await this.settle(leased, this.options.decideNextState(result, leased), ack, hooks);
  }

  /** Settles a delivery by the state in which its task was found. Returns what `settle` returns. */
  async settleWithoutRun(
    task: Task,
    found: WithoutRun,
    ack: Ack,
  ): Promise<SettleResult | undefined> {
    const { tag } = task.delivery;
    const { taskState, declaredDelayMs } = this.options;
    switch (found.kind) {
      case 'superseded': {
        // RabbitMQ delivered an earlier message of the task again: its ack was lost, or RabbitMQ was restored from a
        // backup and does not have the later one. The first of both runs, and the other is a duplicate. A message
        // without an id may be a copy that its sender repeats: while the task runs it returns once, as a copy.
        if (await taskState.isRedundantOriginal(task)) {
          const laterMs = Math.min(found.dueInMs + REDUNDANT_LAG_MS, declaredDelayMs);
          await this.requeueLater(task, Math.max(found.dueInMs, laterMs), ack);
          return REDUNDANT;
        }
        const seenBefore = task.seenBefore || found.state !== 'running';
        return await this.requeueLater({ ...task, seenBefore }, found.dueInMs, ack);
      }
      case 'outcome_pending':
        return await this.settleRun({ task, ...found }, found.outcome, ack);
      case 'wait_timed_out':
        return await this.settle({ task, ...found }, WAIT_TIMEOUT, ack);
      case 'crash_loop': {
        const message = `the process running the task crashed or stopped responding ${found.crashes} times`;
        return await this.settle({ task, ...found }, deadLetter('crash_loop', message), ack);
      }
      case 'idempotency_key_conflict': {
        const message = `the key "${task.key}" belongs to another task, which is ${found.state}: give this task a different task_id or idempotency key`;
        return await this.deadLetterUnrecorded(task.delivery, { reason: found.kind, message }, ack);
      }
      case 'duplicate': {
        const isRedundant = await taskState.isRedundantOriginal(task);
        // It is counted in its group again, in case a crash prevented that.
        await this.count(task);
        ack(tag);
        return isRedundant ? REDUNDANT : { kind: 'dropped', state: found.state };
      }
      case 'retry_unpublished': {
        const { retry } = found;
        await this.publishRetry(task, retry);
        await this.retireOriginal(task);
        ack(tag);
        return { kind: 'retried', retry, counts: true };
      }
      case 'dead_letter_unpublished': {
        const { deadLetterRecord } = found;
        await this.publishDeadLetter(task, deadLetterRecord);
        await this.count(task);
        ack(tag);
        return { kind: 'dead_lettered', reason: deadLetterRecord.reason };
      }
      case 'dead_letter_published': {
        const { deadId, reason } = found;
        const isRedundant = await taskState.isRedundantOriginal(task);
        if (!(await this.options.hasDeadLetter(deadId, isRedundant))) {
          // RabbitMQ lost it. Redis has only the message of its error.
          const failure = await this.failureOf(task, found, false);
          await this.publishDeadLetter(task, { deadId, reason, failure });
        }
        await this.count(task);
        ack(tag);
        return isRedundant ? REDUNDANT : { kind: 'dropped', state: 'dead_lettered' };
      }
    }
  }

  /** An execution succeeded after its timeout: the task is done, so neither its retry nor a replay runs it again. */
  async succeededAfterTimeout({ task, lease }: LeasedTask): Promise<void> {
    await this.options.taskState.finishAfterTimeout(task, lease);
    // When this fails, its retry is counted when it comes back.
    await this.count(task).catch(() => undefined);
  }

  /** The task cannot run now: its message comes back with the same id after a delay, and its prefetch slot is free. */
  async requeueLater(task: Task, afterMs: number, ack: Ack): Promise<SettleResult> {
    const delayMs = roundDelay(afterMs);
    await this.options.publisher.publishRequeued(task, delayMs);
    ack(task.delivery.tag);
    return { kind: 'requeued', delayMs };
  }

  /** Drops a message of a conversation that its mailbox or a run has already. */
  drop(task: Task, state: TaskState, ack: Ack): SettleResult {
    ack(task.delivery.tag);
    return { kind: 'dropped', state };
  }

  /** Moves the task to another queue. */
  async moveTo(task: Task, to: string, ack: Ack): Promise<void> {
    await this.options.publisher.move(task, to);
    ack(task.delivery.tag);
  }

  /** For a message that is not a task, or must not change the task whose key it has: no state is recorded. */
  async deadLetterUnrecorded(
    delivery: Delivery,
    cause: DeadLetterCause,
    ack: Ack,
  ): Promise<SettleResult> {
    const { queue, workflow, publisher, groupProgress, callbacks } = this.options;
    const { reason, message } = cause;
    const failure = failureContext({ ...cause, delivery, queue, workflow, ran: false });
    const deadId = deadLetterIdOf(delivery, queue);
    await publisher.deadLetter(delivery, { deadId, reason, failure });
    const child = parseMembership(delivery.headers[HEADER.child]);
    if (child) await groupProgress.count(child, { end: 'dead_lettered', reason, message });
    await callbacks.refused(delivery.headers, deadId, cause);
    ack(delivery.tag);
    return { kind: 'dead_lettered', reason };
  }

  /**
   * Tells the recorded end of a task to those who wait for it: the group of a child, the group that a join joined, and
   * senders that are called back.
   */
  private async count(task: Task): Promise<void> {
    const { child, key, delivery } = task;
    const { groupProgress, callbacks, queueId } = this.options;
    await callbacks.expect(task);
    if (child) await groupProgress.countTask(child, { queueId, key });
    const joined = joinedGroup(delivery.headers, key);
    if (joined) await groupProgress.countJoin(joined, { queueId, key });
    await this.retireOriginal(task);
  }

  /** The original of a released retry is still in the delay queues when its copy is settled. */
  private retireOriginal(task: Task): Promise<void> | undefined {
    const release = releaseOf(task);
    return release && this.options.taskState.markOriginalRedundant(task, release);
  }

  private async record(leased: LeasedTask, next: NextState): Promise<RecordedState> {
    const { task, lease, attemptInfo } = leased;
    const { by = 'ended' } = next;
    switch (next.kind) {
      case 'done': {
        const finished = await this.options.taskState.finish(task, lease, by);
        if (finished === 'outcome_pending') return finished;
        if (finished === 'outcome_settled') return undefined;
        return { result: { kind: finished === 'recorded' ? 'done' : 'lease_lost' } };
      }
      case 'canceled':
        // What a node reports is recorded already.
        if (!next.by) await this.options.taskState.cancel(task);
        return { result: { kind: 'canceled' } };
      case 'retry': {
        const { delayMs, counts, isFree = false, snoozesAnew = false, error } = next;
        const retry = {
          id: randomUUID(),
          delayMs,
          attempt: attemptInfo.attempt + (counts ? 1 : 0),
          snoozes: snoozesAnew ? 0 : attemptInfo.snoozes + (counts || isFree ? 0 : 1),
        };
        const entry = attemptEntry(error, delayMs, counts);
        const result = { kind: 'retried', retry, counts } as const;
        const releaseMs = outageReleaseMs(next, releaseOf(task)?.cause === 'outage_ended');
        const request = { to: 'retrying', retry, entry, releaseMs, by } as const;
        return await this.scheduleRetry(leased, request, result);
      }
      case 'waiting': {
        const { waitLimitMs, suspendUntilResumed } = this.options;
        await suspendUntilResumed(task.key, next.untilMs);
        const { attempt, snoozes } = attemptInfo;
        const retry = { id: newWaitLimitId(), delayMs: waitLimitMs, attempt, snoozes };
        const entry = attemptEntry({ message: 'waits at a Wait node' }, waitLimitMs, false);
        const request = { to: 'waiting', retry, entry, by } as const;
        return await this.scheduleRetry(leased, request, { kind: 'waiting', retry });
      }
      case 'dead_lettered':
        return await this.recordDeadLetter(leased, next.cause, by);
    }
  }

  private async scheduleRetry(
    { task, lease }: LeasedTask,
    request: RetryRequest,
    result: SettleResult,
  ): Promise<RecordedState> {
    const status = await this.options.taskState.scheduleRetry(task, lease, request);
    if (status !== 'recorded') return notRecorded(status);
    return { result, publish: () => this.publishRetry(task, request.retry) };
  }

  private async recordDeadLetter(
    { task, lease }: LeasedTask,
    cause: DeadLetterCause,
    by: TaskOutcomeKind,
  ): Promise<RecordedState> {
    const { reason } = cause;
    const ran = cause.error !== undefined || by === 'dead_letter';
    const failure = await this.failureOf(task, cause, ran);
    const deadLetterRecord = { deadId: randomUUID(), reason, failure };
    const status = await this.options.taskState.recordDeadLetter(task, lease, deadLetterRecord, by);
    if (status !== 'recorded') return notRecorded(status);
    return {
      result: { kind: 'dead_lettered', reason },
      publish: () => this.publishDeadLetter(task, deadLetterRecord),
    };
  }

  /** @param ran whether the cause ended its last attempt */
  private async failureOf(task: Task, cause: DeadLetterCause, ran: boolean): Promise<string> {
    const { taskState, queue, workflow } = this.options;
    const { delivery } = task;
    const attempts = await taskState.attempts(task);
    return failureContext({ ...cause, ...attempts, delivery, task, queue, workflow, ran });
  }

  private async publishRetry(task: Task, retry: RetryMessage): Promise<void> {
    const { publisher, taskState } = this.options;
    await publisher.retry(task, retry);
    await taskState.markRetryPublished(task, retry);
  }

  private async publishDeadLetter(task: Task, deadLetterRecord: DeadLetterRecord): Promise<void> {
    const { publisher, taskState } = this.options;
    // Before the publish, so that it is repeated after a crash.
    if (deadLetterRecord.reason === 'canceled_by_user') await taskState.stopDescendants(task);
    await publisher.deadLetter(task.delivery, deadLetterRecord);
    await taskState.markDeadLetterPublished(task, deadLetterRecord);
  }
}

/** The task had ended already, or another process has it. */
function notRecorded(status: Exclude<RecordResult, 'recorded'>): RecordedState {
  if (status === 'outcome_pending') return status;
  return status === 'lease_lost' ? undefined : { result: { kind: status } };
}
