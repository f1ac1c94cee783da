import { randomUUID } from 'node:crypto';

import { currentTime } from '../../../base/core/time';
import { serializeMembership } from '../../../base/domain/groups';
import type { Rank } from '../../../base/domain/message';
import { HEADER } from '../../../base/domain/names';
import { clientOf, conversationHeaderOf } from '../../../base/messages/conversation';
import { queuedAtOf } from '../../../base/messages/rank';
import { mayBeResent, senderOf, sendTimeOf } from '../../../base/messages/sendTime';
import { isWaitLimitId } from '../../../base/messages/waitLimit';
import { parseOutcome, type TaskOutcome } from '../../../base/domain/outcome';
import type { ConsumerSettings } from '../../../base/domain/settings';
import type {
  AcquireLeaseResult,
  AttemptInfo,
  Lease,
  Reason,
  Task,
  TaskState,
} from '../../../base/domain/task';
import { Batcher } from '../../../base/redis/batcher';
import type { RedisClient } from '../../../base/redis/client';
import { Renewals } from '../../../base/redis/renewer';
import { luaScript } from '../../../base/redis/script';
import { lua } from '../../../base/redis/scriptTypes';
import { GRACE_MS, hasFingerprint, readTask } from '../../../base/redis/taskRecord';
import { cancelDescendants, cancelIfWaiting, cancelSwarm } from '../cancel/cancelSwarm';
import type { CancelCheck } from '../cancel/cancelCheck';
import type { IdWriter } from './idWriter';
import type { ListWriter } from '../lists/listWriter';

export interface TaskLeasesOptions {
  readonly settings: ConsumerSettings;
  readonly redis: RedisClient;
  readonly queueId: string;
  readonly ids: IdWriter;
  readonly cancelCheck: CancelCheck;
  readonly lists: ListWriter;
  /**
   * Whether executions may wait in n8n's own queue before they begin. A lease that expires during that wait is not
   * counted as a crash.
   */
  readonly isQueued: boolean;
  /**
   * Returns how late messages may be because the queue was recently paused. An overdue retry gets this much extra time
   * before it counts as lost. This stops a later task with the same key from overtaking the retry.
   */
  lateMs(): number;
}

type Duplicate = Extract<AcquireLeaseResult, { kind: 'duplicate' }>;

interface LeaseRequest {
  readonly key: string;
  readonly task: Task;
  readonly rank: Rank;
  readonly isBehind: boolean;
}

/**
 * Each lease renewal checks the heartbeat of the process that runs the execution. The process counts as dead after this
 * many failed checks in a row. One check is not enough, because a process needs time to catch up after the whole
 * machine was paused.
 */
const MAX_MISSED_HEARTBEATS = 3;

interface KeptLease {
  readonly lease: Lease;
  readonly task: Task;
  onOutcome(outcome: TaskOutcome): void;
  /** Called when the task's execution has failed or its process has died. n8n itself may never report either event. */
  idle(why: string): void;
  lost(): void;
  /** Whether the host has been asked to start an execution. */
  hasBegun(): boolean;
  /** How many heartbeat checks in a row the execution's process has failed. */
  missedHeartbeats?: number;
  /** Whether the previous renewal found that the execution had failed. */
  wasIdle?: boolean;
}

/**
 * Acquires and renews this consumer's task leases. Only the holder of a task's lease may run the task. Deliveries that
 * arrive together get their leases in one Redis call.
 *
 * A lease is renewed after a third of its duration. A renewal also fetches the task's outcome, if a node has reported
 * one. Outcomes normally arrive through Pub/Sub, but those messages can be lost.
 */
export class TaskLeases extends Renewals<KeptLease> {
  /** Identifies this consumer as a lease owner. */
  readonly owner = randomUUID();
  private readonly batcher = new Batcher<LeaseRequest, AcquireLeaseResult>((all) =>
    this.acquire(all),
  );

  constructor(private readonly options: TaskLeasesOptions) {
    super((some) => this.renewLeases(some));
  }

  /**
   * Requests the lease for a delivery. Idempotent for the same delivery.
   *
   * @param isBehind whether another delivery in this process is waiting for the same key and must go first
   * @throws UnavailableError while Redis is unavailable
   */
  async acquireLease(task: Task, rank: Rank, isBehind: boolean): Promise<AcquireLeaseResult> {
    return await this.batcher.call({ key: task.key, task, rank, isBehind });
  }

  /**
   * Releases the lease of a task whose execution never began.
   *
   * @param delayMs the time until the requeued message is delivered again
   */
  async release({ key, fence }: Lease, delayMs: number): Promise<void> {
    const { redis, queueId } = this.options;
    await releaseLeaseScript.run(
      redis,
      { task: redis.keys.task(queueId, key) },
      { fence, delayMs },
    );
  }

  /** Keeps renewing a lease until the returned function is called. */
  keep(task: Task, lease: Lease, on: Omit<KeptLease, 'lease' | 'task'>): () => void {
    return this.hold(lease.key, { lease, task, ...on });
  }

  /**
   * Passes a reported outcome to the local holder of the lease. `complete` and `cancel` are accepted from any attempt; other
   * outcomes need the current fencing token.
   *
   * @returns whether this process holds the lease
   */
  deliverOutcome(key: string, fence: number, outcome: TaskOutcome): boolean {
    const kept = this.find(key);
    if (!kept) return false;
    // A late notification of a Cancel must not end the task that has been sent in its place.
    const isOfEarlierTask = fence < kept.lease.fence;
    const final = outcome.kind === 'complete' || (outcome.kind === 'cancel' && !isOfEarlierTask);
    if (final || kept.lease.fence === fence) kept.onOutcome(outcome);
    return true;
  }

  /**
   * Releases this consumer's leases when it closes. Another consumer can then take the tasks over without waiting for
   * the leases to expire, and without counting a crash.
   *
   * @param endsInMs the time until this process and its executions end; undefined if the executions keep running
   */
  async handBack(endsInMs: number | undefined): Promise<void> {
    await this.forEachPart(async (some) => {
      const leases = some.map(({ lease }) => lease);
      const args = { endsInMs, fences: leases.map(({ fence }) => fence) };
      const replies = await handBackLeasesScript.run(this.options.redis, this.keysOf(leases), args);
      some.forEach((kept, index) => replies[index] === 1 && this.letGo(kept.lease.key, kept));
    });
  }

  /**
   * Cancels the leased tasks that a new cancellation covers, unless their execution has begun.
   *
   * @param reportsStarts see `RunHost`
   */
  async cancelCovered(reportsStarts: boolean): Promise<void> {
    const { redis, queueId, cancelCheck } = this.options;
    const review = async ({ task, lease, hasBegun }: KeptLease) => {
      const verdict = await cancelCheck.readBatched(task);
      if (verdict?.covers && (reportsStarts || !hasBegun()))
        await cancelIfWaiting(redis, { queueId, key: task.key }, lease.fence, verdict);
    };
    await this.forEachPart(async (some) => {
      await Promise.all(some.map(review));
    });
  }

  /** Requests a batch of leases, and writes the task ID index in the same round trip. */
  private async acquire(all: readonly LeaseRequest[]): Promise<AcquireLeaseResult[]> {
    const { ids, lists, cancelCheck } = this.options;
    const tasks = all.map(({ task }) => task);
    const [first, hasMissed] = await Promise.all([this.requestLeases(all), ids.add(tasks)]);
    let results = first;
    if (hasMissed || results.length === 0) {
      cancelCheck.isNeeded = true;
      results = await this.requestLeases(all);
    }
    const followUp = async (at: number, found: Duplicate) => {
      results[at] = await this.afterDuplicate(tasks[at] as Task, found);
    };
    const followUps: Promise<void>[] = [];
    results.forEach(
      (result, at) => result.kind === 'duplicate' && followUps.push(followUp(at, result)),
    );
    await Promise.all(followUps);
    lists.leased(tasks.filter((_task, at) => 'lease' in (results[at] as AcquireLeaseResult)));
    return results;
  }

  /** Indexes a duplicate, and completes the cancellation of its task. */
  private async afterDuplicate(task: Task, found: Duplicate): Promise<Duplicate> {
    const { redis, queueId, ids, lists, cancelCheck } = this.options;
    const name = { queueId, key: task.key };
    const record = await readTask(
      redis,
      name,
      'state',
      'fence',
      'fingerprint',
      'taskId',
      'retryAt',
      'childGroups',
    );
    // A different fingerprint means that the delivery duplicates an earlier task with this key, not the current one.
    if (!hasFingerprint(record, task.fingerprint)) return found;
    // If a resend has replaced the canceled task, the IDs of this delivery must not lead to it.
    if (found.state === 'canceled' && record.state !== 'canceled') return found;
    await ids.addDuplicate(task, record);
    if (found.state === 'done' || found.state === 'dead_lettered') return found;
    const date = cancelCheck.knownVerdictOf(task);
    let state: TaskState = found.state;
    if (date && state === 'canceled' && record.childGroups) {
      await cancelDescendants(redis, name, { stop: false });
    } else if (date && state !== 'canceled' && !date.isAll) {
      // The task ID of a duplicate is another name of the task that runs.
      ({ state } = await cancelSwarm(redis, name, { stop: false, date }));
    }
    if (state === 'canceled') lists.canceled(task);
    return { kind: 'duplicate', state };
  }

  /** Returns no results if the queue has cancellations that this trigger does not know of yet. */
  private async requestLeases(all: readonly LeaseRequest[]): Promise<AcquireLeaseResult[]> {
    const { settings, redis, queueId, lists, cancelCheck, isQueued, lateMs } = this.options;
    const { leaseMs, deduplicationMs, maxCrashes, ifKeyReused } = settings;
    const verdicts = cancelCheck.isNeeded && (await cancelCheck.read(all.map(({ task }) => task)));
    const deliveries: string[] = [];
    const clockOffset = currentTime() - performance.now();
    for (const [at, { task, rank, isBehind }] of all.entries()) {
      const fields = withSending(lists.fieldsOf(task), task);
      const verdict = verdicts ? verdicts[at] : cancelCheck.knownVerdictOf(task);
      const texts = [
        task.replays ?? '',
        task.child ? serializeMembership(task.child) : '',
        conversationHeaderOf(task.delivery),
        verdict ? JSON.stringify(verdict) : '',
      ];
      if (!texts.some(Boolean)) texts.length = 0;
      const sent = task.sentAt === undefined ? '' : Math.round(task.sentAt);
      const lag = Math.max(0, Math.round(clockOffset + task.arrivedAt - queuedAtOf(task)));
      const delivery = `${arrivalOf(task)} ${sent} ${rank} ${isBehind ? 1 : 0} ${lag} ${task.seenBefore ? 1 : 0} ${delayKindOf(task)}`;
      deliveries.push(
        task.messageId,
        `${task.fingerprint} ${delivery} ${mayBeResent(task) ? 1 : 0} ${texts.length} ${fields.length}`,
        ...texts,
        ...fields,
      );
    }
    const replies = await acquireLeaseScript.run(redis, this.keysOf(all), {
      leaseMs,
      windowMs: deduplicationMs,
      maxCrashes,
      lateMs: lateMs(),
      ownerPrefix: `${this.owner}:`,
      isQueued,
      isStrict: ifKeyReused === 'dead_letter',
      runsResends: settings.runsResends === true,
      unread: verdicts ? undefined : redis.keys.cancellations(queueId).cancellations,
      channel: redis.keys.changedTasks(queueId),
      deliveries,
    });
    return replies.map((reply, index) => {
      const { key } = all[index] as LeaseRequest;
      return typeof reply === 'string'
        ? firstAttempt(key, Number(reply))
        : parseAcquireResult(key, reply);
    });
  }

  private keysOf(some: readonly { readonly key: string }[]): { tasks: string[] } {
    const { redis, queueId } = this.options;
    return { tasks: some.map(({ key }) => redis.keys.task(queueId, key)) };
  }

  private async renewLeases(some: readonly KeptLease[]): Promise<void> {
    const { settings, redis, ids, lists } = this.options;
    const keys = this.keysOf(some.map(({ lease }) => lease));
    const replies = await renewLeasesScript.run(redis, keys, {
      leaseMs: settings.leaseMs,
      ttlMs: 2 * settings.deduplicationMs,
      leases: some.map(({ lease, task }) => ({
        fence: lease.fence,
        owner: `${this.owner}:${arrivalOf(task)}`,
        messageId: task.messageId,
        fingerprint: task.fingerprint,
      })),
    });
    // Yield to the event loop, so that tasks that have just finished are removed first. Otherwise, if a new task has
    // already reused a finished task's key, the finished task's lease would be reported as lost.
    await new Promise((resolve) => setImmediate(resolve));
    some.forEach((kept, index) => {
      const { key } = kept.lease;
      // Skip a task that was settled while the script ran.
      if (this.find(key) !== kept) return;
      const [result, outcome, outcomeData = ''] = replies[index] ?? [];
      kept.missedHeartbeats = result === 'silent' ? (kept.missedHeartbeats ?? 0) + 1 : 0;
      // Give n8n until the next renewal to report a failure, because only its report has the error's Retry-After.
      const staysIdle = result === 'idle' && kept.wasIdle;
      kept.wasIdle = result === 'idle';
      if (result === 'restored') {
        lists.leased([kept.task]);
        ids.addByContent(kept.task).catch(() => undefined);
      }
      if (outcome) kept.onOutcome(parseOutcome(outcome, outcomeData));
      else if (staysIdle) kept.idle('the execution failed');
      else if (kept.missedHeartbeats === MAX_MISSED_HEARTBEATS)
        kept.idle('its n8n process stopped responding');
      else if (result === 'lost') {
        this.letGo(key, kept);
        kept.lost();
      }
    });
  }
}

/** Adds to the fields of a task's record who sent the task, and when. */
function withSending(fields: string[], task: Task): string[] {
  const { at, precision } = sendTimeOf(task);
  const sender = senderOf(task);
  // `resends.lua` takes a whole second in `sent` for an AMQP timestamp.
  const isImplied = at === task.firstSeen && (precision !== 'exact' || at % 1000 !== 0);
  if (!isImplied) fields.push('dated', String(at));
  if (sender) fields.push('sender', sender);
  if (HEADER.client in task.delivery.headers) fields.push('client', clientOf(task));
  return fields;
}

/** Classifies a message as a Wait node timeout or a retry. Returns '' for the sender's original message. */
function delayKindOf({ messageId, delivery }: Task): 'wait_limit' | 'retry' | '' {
  if (isWaitLimitId(messageId)) return 'wait_limit';
  return HEADER.attempt in delivery.headers ? 'retry' : '';
}

/** Identifies a delivery within this process. */
export function arrivalOf({ delivery: { tag } }: Task): string {
  return `${tag.epoch}.${tag.number}`;
}

const FIRST_ATTEMPT: AttemptInfo = { attempt: 1, snoozes: 0, ageMs: 0, snoozedMs: 0 };

function firstAttempt(key: string, fence: number): AcquireLeaseResult {
  const lease = { key, fence, since: (fence - (fence % 1000)) / 1000, alone: false };
  return { kind: 'acquired', lease, crashes: 0, attemptInfo: FIRST_ATTEMPT };
}

export function parseAcquireResult(key: string, reply: readonly string[]): AcquireLeaseResult {
  const [kind, first = '', second = '', third = ''] = reply;
  const lease = { key, fence: Number(first) };
  switch (kind) {
    case 'acquired':
    case 'crash_loop': {
      const since = kind === 'acquired' ? Number(reply[7]) : undefined;
      const attemptInfo = parseAttemptInfo(reply, 3);
      const alone = reply[8] === '1';
      return { kind, lease: { ...lease, since, alone }, crashes: Number(second), attemptInfo };
    }
    case 'lease_held':
      return { kind, askAgainMs: Number(first), running: second === '1' };
    case 'waiting_for_key':
      return {
        kind,
        askAgainMs: Number(first),
        ...(second && { earlier: { dueAt: Number(second), lane: third } }),
      };
    case 'superseded':
      return { kind, dueInMs: Number(first), state: second as TaskState };
    case 'canceled':
      return { kind };
    case 'duplicate':
      return { kind, state: first as TaskState };
    case 'outcome_pending': {
      const outcome = parseOutcome(second, third);
      return { kind, lease, outcome, attemptInfo: parseAttemptInfo(reply, 4) };
    }
    case 'retry_unpublished': {
      const { attempt, snoozes } = parseAttemptInfo(reply, 3);
      return { kind, retry: { id: first, delayMs: Number(second), attempt, snoozes } };
    }
    case 'wait_timed_out':
      return { kind, lease, attemptInfo: parseAttemptInfo(reply, 2) };
    case 'conflict':
      return { kind: 'idempotency_key_conflict', state: first as TaskState };
    case 'dead_letter_unpublished': {
      const deadLetterRecord = { deadId: first, reason: second as Reason, failure: third };
      return { kind, deadLetterRecord };
    }
    case 'dead_letter_published':
      return { kind, deadId: first, reason: second as Reason, message: third };
    default:
      throw new Error(`acquireLease.lua returned an unknown result: ${String(kind)}`);
  }
}

/** Parses the four values that `attempt_info` puts in a script's reply, starting at index `at`. */
function parseAttemptInfo(reply: readonly string[], at: number): AttemptInfo {
  const [attempt = 1, snoozes = 0, ageMs = 0, snoozedMs = 0] = reply.slice(at).map(Number);
  return { attempt, snoozes, ageMs, snoozedMs };
}

export const acquireLeaseScript = luaScript(__dirname, 'acquireLease', {
  keys: { tasks: lua.list(lua.key) },
  args: {
    leaseMs: lua.number,
    windowMs: lua.number,
    maxCrashes: lua.number,
    lateMs: lua.number,
    ownerPrefix: lua.text,
    isQueued: lua.flag,
    isStrict: lua.flag,
    runsResends: lua.flag,
    unread: lua.optional(lua.text),
    channel: lua.text,
    deliveries: lua.packed,
  },
  constants: { GRACE_MS },
  reply: lua.reply<(string | [kind: string, ...details: string[]])[]>(),
  each: true,
});

const handBackLeasesScript = luaScript(__dirname, 'handBackLeases', {
  keys: { tasks: lua.list(lua.key) },
  args: { endsInMs: lua.optional(lua.number), fences: lua.list(lua.numeral) },
  reply: lua.reply<(0 | 1)[]>(),
  each: true,
});

export const releaseLeaseScript = luaScript(__dirname, 'releaseLease', {
  keys: { task: lua.key },
  args: { fence: lua.numeral, delayMs: lua.number },
});

type RenewalStatus = 'renewed' | 'idle' | 'silent' | 'restored' | 'lost';

export const renewLeasesScript = luaScript(__dirname, 'renewLeases', {
  keys: { tasks: lua.list(lua.key) },
  args: {
    leaseMs: lua.number,
    ttlMs: lua.number,
    leases: lua.list({
      fence: lua.numeral,
      owner: lua.text,
      messageId: lua.text,
      fingerprint: lua.text,
    }),
  },
  reply: lua.reply<[status: RenewalStatus, outcome: string, outcomeData: string][]>(),
  each: true,
});
