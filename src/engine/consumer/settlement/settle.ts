import { randomUUID } from 'node:crypto';

import type { Callbacks } from '../../callbacks/callbacks';
import { currentTime } from '../../../base/core/time';
import { obstacleOf } from '../../../base/failures/classify';
import type { StartingPoint } from '../../../base/failures/startingPoint';
import { parseMembership } from '../../../base/domain/groups';
import { deadLetterIdOf } from '../../../base/messages/encode';
import type { Ack, Delivery } from '../../../base/domain/message';
import { HEADER } from '../../../base/domain/names';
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
} from '../../../base/domain/task';
import type { QuotaVerdict } from '../../../base/domain/waits';
import type { TaskPayloads } from '../../payloads/taskPayloads';
import type { GroupProgress } from '../../groups/progress';
import type {
  RetryLater,
  RunResult,
  TaskOutcome,
  TaskOutcomeKind,
} from '../../../base/domain/outcome';
import { roundDelay } from '../../../base/rabbitmq/delayQueues';
import { joinedGroup } from '../../../base/messages/grants';
import { isLocalCopy } from '../../../base/messages/localCopy';
import { releaseOf } from '../../../base/messages/release';
import { newWaitLimitId } from '../../../base/messages/waitLimit';
import { unmarkAccepted } from '../../tasks/records/accepted';
import { attemptEntry, failureContext, lastEntry } from './failureContext';
import { type Cue, deadLetter, type NextState, outageReleaseMs, WAIT_TIMEOUT } from './retryPolicy';
import type { Retry } from './quickRetries';
import type { SettlementPublisher } from './settlementPublisher';
import type { RedisClient } from '../../../base/redis/client';
import { afterEnd } from '../../tasks/outcomes/afterEnd';
import type { RecordResult, TaskStateStore } from '../../tasks/lifecycle/taskState';

/** In these cases the delivery is dropped or requeued, so its task does not take over the message's files. */
const UNUSED: readonly WithoutRun['kind'][] = ['duplicate', 'superseded', 'canceled'];

interface SettlementOptions {
  readonly redis: RedisClient;
  readonly taskState: TaskStateStore;
  readonly publisher: SettlementPublisher;
  readonly groupProgress: GroupProgress;
  readonly callbacks: Callbacks;
  readonly payloads: TaskPayloads;
  readonly queueId: string;
  readonly queue: string;
  readonly waitLimitMs: number;
  /** The longest delay that the declared delay queues support. */
  readonly declaredDelayMs: number;
  readonly workflow: WorkflowName;
  decideNextState(result: RunResult, leased: LeasedTask, quota?: QuotaVerdict): NextState;
  /** See `reconsider` in `retryPolicy.ts`. */
  reconsider(
    next: Extract<NextState, { kind: 'dead_lettered' }>,
    start: StartingPoint | undefined,
    leased: LeasedTask,
  ): NextState;
  /** Applies the rules of `quickRetries.ts`. */
  hasten(next: Retry, leased: LeasedTask): Promise<Retry>;
  /** Called once the message of a retry that `allowsRetrial` is in RabbitMQ. */
  offerRetrial(task: Task, retry: RetryMessage): void;
  /** Holds the queue if the run has failed at a daily quota, and the trigger is set to wait for it. */
  reachedQuota(leased: LeasedTask, result: RunResult): Promise<QuotaVerdict | undefined>;
  /** Tells admission that a node has postponed a task, so that other tasks can wait too. Returns the outcome to apply. */
  readonly postponed: (task: Task, outcome: RetryLater) => Promise<TaskOutcome>;
  /** Whether a dead letter is in the dead-letter queue. With `orRemoved`, also true if it was replayed or discarded. */
  hasDeadLetter(id: string, orRemoved: boolean): Promise<boolean>;
  /**
   * Records that a task's execution is suspended at a Wait node.
   *
   * @param untilMs when the execution resumes, as Unix time in ms, if known
   */
  suspendUntilResumed(key: string, untilMs: number | undefined): Promise<void>;
}

const REDUNDANT: SettleResult = { kind: 'redundant' };
/**
 * An extra delay for the obsolete copy of a retry, in ms. Such a copy stays in the delay queues when a retry is sent
 * ahead of schedule. On arrival, the copy is requeued until this long after the task's next attempt is due, so that
 * the up-to-date message arrives first.
 */
const REDUNDANT_LAG_MS = 30_000;

/** A state change that Redis has recorded. `publish` sends the retry or dead letter that goes with it, if any. */
interface Recorded {
  readonly result: SettleResult;
  publish?(): Promise<void>;
  /** Set after a failed retrial, whose task still depends on the message that the delivery is a copy of. */
  readonly keepsOriginal?: boolean;
}

/**
 * The result of trying to record a task's state:
 *
 * - `Recorded`: the result to report, and any message to publish
 * - `outcome_pending`: nothing was recorded, because a node has reported an outcome that must be applied instead
 * - undefined: nothing was recorded, because another process has taken over the task
 */
type RecordedState = Recorded | 'outcome_pending' | undefined;

export interface SettleHooks {
  /**
   * Called after the task's new state is recorded, and before anything is published. Lease renewal must stop at this
   * point, or it would report the lease as lost.
   */
  recorded?(): void;
  /** Resolves when the execution is over. The ack waits for this. */
  over?(): Promise<void>;
}

/** A task whose lease this process holds. */
export interface LeasedTask {
  readonly task: Task;
  readonly lease: Lease;
  readonly attemptInfo: AttemptInfo;
}

/**
 * Settles deliveries, and is the only place that acks them. The order is always: record the task's new state in Redis,
 * publish the retry or dead letter and await the confirm, mark it as published, ack.
 *
 * After a crash between two steps, the redelivery resumes at the next step, with the same message ID. While a server is
 * unavailable the step is retried, and the delivery stays unacked, so nothing is lost.
 */
export class Settlement {
  constructor(private readonly options: SettlementOptions) {}

  /**
   * Moves a task to the state `next`. The state is recorded immediately, but the ack waits until the execution is over,
   * because the number of unacked deliveries limits how many executions run.
   *
   * @returns undefined if the lease was lost. The delivery is then not acked, and the caller must re-read the task's
   *   state.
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
      // A node such as Task: Complete has stored an outcome in Redis, and this process has not seen it yet. Apply that
      // outcome instead of `next`. If the outcome has disappeared in the meantime, use `next` after all.
      const outcome = await this.options.taskState.pendingOutcome(task);
      const decided = outcome ? await this.decide(outcome, leased) : next;
      state = await this.record(leased, decided);
    }
    if (!state) return undefined;
    recorded?.();
    await state.publish?.();
    if (!state.keepsOriginal) await this.followUp(task);
    const { kind } = state.result;
    if (task.reference.agent_swarm_files && (kind === 'done' || kind === 'canceled'))
      await this.options.payloads.releaseFiles(task);
    await over?.();
    ack(task.delivery.tag);
    return state.result;
  }

  /** Decides a task's next state from the result of its run, and applies it with `settle`. */
  async settleRun(
    leased: LeasedTask,
    result: RunResult,
    ack: Ack,
    hooks?: SettleHooks,
  ): Promise<SettleResult | undefined> {
    return await this.settle(leased, await this.decide(result, leased), ack, hooks);
  }

  /**
   * Settles a delivery that needs no execution, according to its task's state. Returns undefined if the lease was lost.
   */
  async settleWithoutRun(
    task: Task,
    found: WithoutRun,
    ack: Ack,
  ): Promise<SettleResult | undefined> {
    const { tag } = task.delivery;
    const { taskState, payloads, declaredDelayMs } = this.options;
    // The task's retry or dead letter gets this message's files, even if another message has started the task.
    if (task.reference.agent_swarm_files && !UNUSED.includes(found.kind))
      await payloads.takeFiles(task, true);
    switch (found.kind) {
      case 'superseded': {
        // A newer message, such as a retry, has replaced this delivery. Usually this delivery only came back because
        // its ack was lost. Requeue it anyway, because RabbitMQ may have lost the newer message in a restore from
        // backup. If both messages exist, the first to arrive runs and the second is dropped.
        //
        // `seenBefore` marks the requeued message as a redelivery. Leave that flag unchanged while the task is running:
        // a message without an ID could be a separate message that merely has the same content.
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
      case 'canceled':
        await this.options.callbacks.canceled(task);
        await payloads.releaseFiles(task);
        return this.drop(task, 'canceled', ack);
      case 'duplicate': {
        const isRedundant = await taskState.isRedundantOriginal(task);
        // Report the task's end to its fan-out group again, in case a crash prevented the first report.
        await this.followUp(task);
        if (task.reference.agent_swarm_files && !isRedundant)
          await payloads.releaseDuplicate(task, found.state);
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
        await this.followUp(task);
        ack(tag);
        return { kind: 'dead_lettered', reason: deadLetterRecord.reason };
      }
      case 'dead_letter_published': {
        const { deadId, reason } = found;
        const isRedundant = await taskState.isRedundantOriginal(task);
        if (!(await this.options.hasDeadLetter(deadId, isRedundant))) {
          // RabbitMQ lost the dead letter, so rebuild it. Of the original error, Redis has kept only the message.
          const failure = await this.buildFailure(task, found, false);
          await this.publishDeadLetter(task, { deadId, reason, failure });
        }
        await this.followUp(task);
        ack(tag);
        return isRedundant ? REDUNDANT : { kind: 'dropped', state: 'dead_lettered' };
      }
    }
  }

  /** Marks a task as done when its execution succeeds after the timeout, so that no retry or replay runs it again. */
  async succeededAfterTimeout({ task, lease }: LeasedTask): Promise<void> {
    await this.options.taskState.finishAfterTimeout(task, lease);
    // Ignore errors: the task's end is reported again when its pending retry message arrives.
    await this.followUp(task).catch(() => undefined);
  }

  /**
   * Republishes a task that cannot run yet, with a delay and the same message ID, and acks to free its prefetch slot.
   */
  async requeueLater(task: Task, afterMs: number, ack: Ack): Promise<SettleResult> {
    const delayMs = roundDelay(afterMs);
    if (!isLocalCopy(task.delivery)) await this.options.publisher.publishRequeued(task, delayMs);
    ack(task.delivery.tag);
    return { kind: 'requeued', delayMs };
  }

  /** Acks and discards a message without a task record of its own, such as a chat message that is already stored. */
  drop(task: Task, state: TaskState, ack: Ack): SettleResult {
    unmarkAccepted(this.options.redis, this.options.queueId, task.delivery);
    ack(task.delivery.tag);
    return { kind: 'dropped', state };
  }

  /** Moves the task to another queue. */
  async moveTo(task: Task, to: string, ack: Ack): Promise<void> {
    await this.options.publisher.move(task, to);
    ack(task.delivery.tag);
  }

  /**
   * Dead-letters a message without recording any task state. Used, for example, if the message is not a valid task or
   * its idempotency key belongs to another task.
   */
  async deadLetterUnrecorded(
    delivery: Delivery,
    cause: DeadLetterCause,
    ack: Ack,
  ): Promise<SettleResult> {
    const { redis, queueId, queue, workflow, publisher, groupProgress, callbacks } = this.options;
    const { reason, message } = cause;
    const failure = failureContext({ ...cause, delivery, queue, workflow, ran: false });
    const deadId = deadLetterIdOf(delivery, queue);
    await publisher.deadLetter(delivery, { deadId, reason, failure });
    const child = parseMembership(delivery.headers[HEADER.child]);
    if (child) {
      const task = { queueId, key: String(delivery.headers[HEADER.idempotencyKey]) };
      await groupProgress.count(child, { end: 'dead_lettered', reason, message, deadId, task });
    }
    await callbacks.refused(delivery.headers, deadId, cause);
    unmarkAccepted(redis, queueId, delivery);
    ack(delivery.tag);
    return { kind: 'dead_lettered', reason };
  }

  /** Applies the effects of the task's end, if it has ended, and registers the delivery's callback recipients. */
  private async followUp(task: Task): Promise<void> {
    const { child, key, delivery } = task;
    const { redis, groupProgress, callbacks, queueId } = this.options;
    unmarkAccepted(redis, queueId, delivery);
    await callbacks.expect(task);
    const joined = joinedGroup(delivery.headers, key);
    await afterEnd(redis, { queueId, key, child, joined }, groupProgress);
    await this.retireOriginal(task);
  }

  /** If this retry was sent ahead of schedule, marks the copy that is still in the delay queues as redundant. */
  private retireOriginal(task: Task): Promise<void> | undefined {
    const release = releaseOf(task);
    return release && this.options.taskState.markOriginalRedundant(task, release);
  }

  private async decide(result: RunResult, leased: LeasedTask): Promise<NextState> {
    const { options } = this;
    const applied =
      result.kind === 'retry_later' ? await options.postponed(leased.task, result) : result;
    const quota = await options.reachedQuota(leased, result);
    const next = options.decideNextState(applied, leased, quota);
    if (next.kind !== 'retry' && next.kind !== 'dead_lettered') return next;
    const obstacle = obstacleOf(result);
    const asked = 'isAsked' in result && result.isAsked ? true : undefined;
    const cue = { obstacle: quota && obstacle === 'busy' ? 'quota' : obstacle, asked } as const;
    if (next.kind === 'retry') return await options.hasten({ ...next, cue }, leased);
    if (!next.cause.error) return { ...next, cue };
    const start = await options.taskState.readStart(leased.task);
    return options.reconsider({ ...next, cue }, start, leased);
  }

  private async record(leased: LeasedTask, next: NextState): Promise<RecordedState> {
    const { task, lease } = leased;
    const { by = 'ended' } = next;
    switch (next.kind) {
      case 'done': {
        const finished = await this.options.taskState.finish(task, lease, by);
        if (finished === 'outcome_pending') return finished;
        if (finished === 'outcome_settled') return undefined;
        return { result: { kind: finished === 'recorded' ? 'done' : 'lease_lost' } };
      }
      case 'canceled':
        // If `next.by` is set, a node reported the cancellation, and Redis has already recorded it.
        if (!next.by) await this.options.taskState.cancel(task);
        return { result: { kind: 'canceled' } };
      case 'retry':
        return await this.recordRetry(leased, next, by);
      case 'waiting':
        return await this.recordWait(leased, next.untilMs, by);
      case 'dead_lettered':
        return await this.recordDeadLetter(leased, next.cause, by, next.cue);
    }
  }

  /**
   * A failed retrial keeps its retry. With a new message for each, an outage would fill the queue with obsolete ones.
   */
  private async recordRetry(
    leased: LeasedTask,
    next: Retry,
    by: TaskOutcomeKind,
  ): Promise<RecordedState> {
    const { task, attemptInfo } = leased;
    const { counts, isFree = false, snoozesAnew = false, allowsRetrial, error, cue } = next;
    const release = releaseOf(task);
    const keepsOriginal = allowsRetrial === true && isLocalCopy(task.delivery);
    const leftMs = Math.round((release?.earlyMs ?? 0) - (performance.now() - task.arrivedAt));
    const retry = {
      id: keepsOriginal ? task.messageId : randomUUID(),
      delayMs: keepsOriginal ? Math.max(0, leftMs) : next.delayMs,
      attempt: attemptInfo.attempt + (counts ? 1 : 0),
      snoozes: snoozesAnew ? 0 : attemptInfo.snoozes + (counts || isFree ? 0 : 1),
    };
    const entry = attemptEntry(error, retry.delayMs, counts, currentTime(), cue);
    const releaseMs = outageReleaseMs(next, release?.cause === 'outage_ended');
    const request = { to: 'retrying', retry, entry, releaseMs, error, by } as const;
    const status = await this.options.taskState.scheduleRetry(task, leased.lease, request);
    if (status !== 'recorded') return notRecorded(status);
    const result = { kind: 'retried', retry, counts } as const;
    if (keepsOriginal) return { result, keepsOriginal };
    const publish = async () => {
      await this.publishRetry(task, retry);
      if (allowsRetrial) this.options.offerRetrial(task, retry);
    };
    return { result, publish };
  }

  private async recordWait(
    { task, lease, attemptInfo }: LeasedTask,
    untilMs: number | undefined,
    by: TaskOutcomeKind,
  ): Promise<RecordedState> {
    const { waitLimitMs, suspendUntilResumed, taskState } = this.options;
    await suspendUntilResumed(task.key, untilMs);
    const { attempt, snoozes } = attemptInfo;
    const retry = { id: newWaitLimitId(), delayMs: waitLimitMs, attempt, snoozes };
    const entry = attemptEntry({ message: 'waits at a Wait node' }, waitLimitMs, false);
    const status = await taskState.scheduleRetry(task, lease, { to: 'waiting', retry, entry, by });
    if (status !== 'recorded') return notRecorded(status);
    return { result: { kind: 'waiting', retry }, publish: () => this.publishRetry(task, retry) };
  }

  private async recordDeadLetter(
    { task, lease }: LeasedTask,
    cause: DeadLetterCause,
    by: TaskOutcomeKind,
    cue: Cue | undefined,
  ): Promise<RecordedState> {
    const { reason, error } = cause;
    const ran = error !== undefined || by === 'dead_letter';
    const failure = await this.buildFailure(task, cause, ran);
    const deadLetterRecord = { deadId: randomUUID(), reason, failure };
    const attempt = { entry: lastEntry(cause, cue), error, by };
    const status = await this.options.taskState.recordDeadLetter(
      task,
      lease,
      deadLetterRecord,
      attempt,
    );
    if (status !== 'recorded') return notRecorded(status);
    return {
      result: { kind: 'dead_lettered', reason },
      publish: () => this.publishDeadLetter(task, deadLetterRecord),
    };
  }

  /** Builds the failure details of a dead letter. `ran` is whether `cause` came from actually running the task. */
  private async buildFailure(task: Task, cause: DeadLetterCause, ran: boolean): Promise<string> {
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
    // Stop the task's descendants first, because this method never runs again once the dead letter is marked as
    // published. If they were stopped last, a crash could leave them running.
    if (deadLetterRecord.reason === 'canceled_by_user') await taskState.stopDescendants(task);
    await publisher.deadLetter(task.delivery, deadLetterRecord);
    await taskState.markDeadLetterPublished(task, deadLetterRecord);
  }
}

/** Converts the reason why Redis rejected a state change, such as a lost lease, to a `RecordedState`. */
function notRecorded(status: Exclude<RecordResult, 'recorded'>): RecordedState {
  if (status === 'outcome_pending') return status;
  return status === 'lease_lost' ? undefined : { result: { kind: status } };
}
