import {
  type ChildEnd,
  GROUP_TTL_MS,
  type GroupMembership,
  type GroupName,
} from '../../base/domain/groups';
import {
  retryWhileUnavailable,
  type RetryWhileUnavailableOptions,
} from '../../base/core/retryWhileUnavailable';
import type { UsageReport } from '../../base/domain/usage';
import type { Json } from '../../base/core/json';
import { truncate } from '../../base/core/text';
import { MINUTE_MS } from '../../base/core/time';
import type { TaskName } from '../../base/domain/task';
import type { RedisClient } from '../../base/redis/client';
import { scheduleCheckScript } from '../../base/redis/dueSet';
import { luaScript } from '../../base/redis/script';
import { lua } from '../../base/redis/scriptTypes';
import { GROUP_KEYS } from '../../base/redis/scriptKeys';
import { readTask, type TaskRecord } from '../../base/redis/taskRecord';
import { resultOf } from '../../base/domain/outcome';
import { extendResult } from '../payloads/resultPayloads';
import { deleteNotesAbove } from './holdNotes';
import { MAX_MEMORY_WAIT_MS } from './memoryWait';
import { expireResults, storeOnce } from './results';

/** How a child ended, as stored in its group. */
export interface ChildCompletion {
  readonly end: ChildEnd;
  /** Why the child did not succeed, such as its dead-letter reason. */
  readonly reason?: string | undefined;
  readonly message?: string | undefined;
  /**
   * The child's result can refer to stored payloads. This lists the payloads that may be loaded; by default, all may.
   */
  readonly claims?: readonly string[] | undefined;
  /** How the result was obtained. Undefined if the workflow reported it explicitly. */
  readonly source?: 'automatic' | 'missing' | undefined;
  /** Set if the child has no result because its last node returned no items. */
  readonly isEmpty?: true | undefined;
  /** The child's LLM usage at the time it ended. */
  readonly usage?: UsageReport | undefined;
  /**
   * When the child was first delivered, when it ended, and how many attempts it took. Times are Unix time in ms. The
   * dashboard timeline uses these values after the task record has expired.
   */
  readonly span?: readonly [from: number, to: number, attempts: number] | undefined;
  /** What a later run of the list compares before it takes the result. Unset if no run may take it. */
  readonly madeBy?: { readonly worker: string; readonly fingerprint: string } | undefined;
  /** Set if the child did not run, because its result was taken from an earlier run of the list. */
  readonly takenFrom?: { readonly execution: string; readonly key: string } | undefined;
}

/** A result of an earlier run, as a new group stores it for one of its children. */
export interface TakenResult {
  readonly completion: ChildCompletion;
  /** A stub that points to the result in the earlier group. */
  readonly result: Json | undefined;
}

/** Why a group has canceled a child that had not started. */
export const DROPPED = {
  missed_deadline: 'The task had not started at the deadline, and was canceled.',
  redis_full: `The task was canceled before it started, because Redis had no room for results for ${MAX_MEMORY_WAIT_MS / MINUTE_MS} minutes. Give Redis more memory, and run again.`,
} as const;

export type DropReason = keyof typeof DROPPED;

/** The end of a child, as reported to its group. */
interface ReportedEnd extends ChildCompletion {
  /** The ID of the child's dead letter. The group ignores a dead letter that has been replayed: see `reopen.ts`. */
  readonly deadId?: string | undefined;
  /** The task that has that dead letter. */
  readonly task?: TaskName | undefined;
  readonly abandonsReplay?: boolean;
}

const END_FIELDS = [
  'state',
  'deadLetterId',
  'reason',
  'error',
  'result',
  'resultSource',
  'hasNoItems',
  'failedSteps',
  'delegatedTo',
  'usage',
  'firstSeenAt',
  'endedAt',
  'failedAttempts',
  'worker',
  'fingerprint',
  'childGroups',
  'isStopped',
] as const;

/** How much of a fingerprint a group stores, which is also the least that a task record has. */
export const FINGERPRINT_DIGITS = 16;

/** A task that was stopped may have gone on without its LLM, and the workers of its subtasks may have changed. */
function madeBy(
  record: TaskRecord<'worker' | 'fingerprint' | 'childGroups' | 'isStopped'>,
): ChildCompletion['madeBy'] {
  const { worker, fingerprint = '', childGroups, isStopped } = record;
  if (!worker || childGroups || isStopped) return undefined;
  return { worker, fingerprint: fingerprint.slice(0, FINGERPRINT_DIGITS) };
}

/** Maximum length of a stored error message. Longer messages are truncated. */
const MAX_MESSAGE = 200;

/**
 * Counts finished children in their groups. In a Redis Cluster, a group and its tasks may be on different nodes, so one
 * script cannot update both. Instead the task's end is recorded first, then counted here, and only then is the delivery
 * acked. Each step is idempotent, so a redelivery completes the sequence after a crash.
 */
export class GroupProgress {
  /**
   * @param keepDeadMs the minimum time to keep a group after its join task is dead-lettered. A replay of the join task
   *   needs the group.
   */
  constructor(
    private readonly redis: RedisClient,
    private readonly retry: RetryWhileUnavailableOptions = {},
    private readonly keepDeadMs = 0,
  ) {}

  /**
   * Reads how a child task ended and counts it in its group. Does nothing if the task has not ended. Also skips a task
   * that passed its work on with Fan Out or Hand Off, because the group counts the follow-up task instead.
   * The group gets the failed steps of both.
   */
  async countTask(child: GroupMembership, task: TaskName): Promise<void> {
    const { state, reason, error, usage, ...record } = await this.wait(() =>
      readTask(this.redis, task, ...END_FIELDS),
    );
    const { firstSeenAt: from, endedAt: to } = record;
    const span = from && to ? ([from, to, record.failedAttempts + 1] as const) : undefined;
    if (state === 'done') {
      // Before the count, which may close the group and resume its parent.
      if (record.failedSteps) await this.addSteps(child, task, JSON.stringify(record.failedSteps));
      if (record.delegatedTo === undefined) {
        const { result, claims } = resultOf(record.result);
        const source = record.resultSource;
        const isEmpty =
          (source === 'automatic' && result === undefined && record.hasNoItems) || undefined;
        const done = { end: state, claims, source, isEmpty, madeBy: madeBy(record) };
        const keptMs = await this.count(child, { ...done, usage, span }, result);
        if (keptMs > 0)
          await this.wait(() => storeOnce(this.redis, task, child, record.result, keptMs));
      }
      return;
    }
    if (state !== 'dead_lettered' && state !== 'canceled') return;
    const deadId = record.deadLetterId;
    await this.count(child, { end: state, reason, message: error, usage, span, deadId, task });
  }

  /** Records the end of a join task in its group. Does nothing if the task has not ended. */
  async countJoin({ group, nonce }: GroupName, task: TaskName): Promise<void> {
    const { redis, keepDeadMs } = this;
    const { state } = await this.wait(() => readTask(redis, task, 'state'));
    if (state !== 'done' && state !== 'canceled' && state !== 'dead_lettered') return;
    await this.wait(() =>
      endJoinScript.run(redis, redis.keys.groupKeys(group), { nonce, state, keepDeadMs }),
    );
    await this.wait(() => expireResults(redis, group));
  }

  /** @returns for how long the group keeps `result` at least, in ms, if the task need not keep a copy; otherwise 0 */
  async count(child: GroupMembership, ended: ReportedEnd, result?: Json): Promise<number> {
    const { redis } = this;
    const { group, nonce, index } = child;
    const { usage, span, deadId, task, abandonsReplay = false, ...known } = ended;
    const { end, message } = known;
    const completion = { ...known, message: message && truncate(message, MAX_MESSAGE) };
    const [, queueId, ttlMs = 0, isDrained, keptMs = 0] = await this.wait(() =>
      endChildScript.run(redis, redis.keys.groupKeys(group), {
        nonce,
        index,
        ending: end,
        completion: JSON.stringify({ ...completion, usage, span }),
        deadId,
        deadTask: task && deadId && JSON.stringify([task.queueId, task.key, deadId]),
        abandonsReplay,
        result: result === undefined ? '' : JSON.stringify(result),
      }),
    );
    await this.wait(() => extendResult(redis, { result, claims: ended.claims }, ttlMs));
    if (isDrained) await this.wait(() => expireResults(redis, group));
    // The Lua script returns a queue ID only if the group has closed and its join task has not been sent yet.
    if (queueId === '') return keptMs;
    const [set, channel] = [redis.keys.joins(queueId), redis.keys.joinsDue(queueId)];
    const due = { member: group, delayMs: 0, ttlMs: GROUP_TTL_MS, channel };
    await this.wait(() => scheduleCheckScript.run(redis, { set }, due));
    return keptMs;
  }

  /**
   * Returns whether a child may start. If so, records its task in the group, so that canceling the group can find it.
   *
   * @param hasBegun whether the task is a retry or a replay, or continues the child's work
   * @throws ClosedError when the signal aborts first
   */
  async admit(
    child: GroupMembership,
    task: TaskName,
    signal: AbortSignal,
    hasBegun = false,
  ): Promise<boolean> {
    const { redis } = this;
    const args = { ...child, hasBegun, task: JSON.stringify([task.queueId, task.key]) };
    const run = () => admitChildScript.run(redis, redis.keys.groupKeys(child.group), args);
    const reply = await this.wait(run, signal);
    if (reply === 'released') await this.wait(() => deleteNotesAbove(redis, child), signal);
    if (reply === 'admitted' || reply === 'released') return true;
    // Count the child before its task is canceled, which would count it without the reason.
    if (reply !== 'stopped')
      await this.count(child, { end: 'canceled', reason: reply, message: DROPPED[reply] });
    return false;
  }

  private async addSteps(
    { group, nonce, index }: GroupMembership,
    { key }: TaskName,
    failedSteps: string,
  ): Promise<void> {
    const { redis } = this;
    const args = { nonce, index, taskKey: key, failedSteps };
    await this.wait(() => addChildStepsScript.run(redis, redis.keys.groupKeys(group), args));
  }

  private async wait<T>(operation: () => Promise<T>, signal?: AbortSignal): Promise<T> {
    return await retryWhileUnavailable(operation, { ...this.retry, ...(signal && { signal }) });
  }
}

export const endChildScript = luaScript(__dirname, 'endChild', {
  keys: GROUP_KEYS,
  args: {
    nonce: lua.text,
    index: lua.numeral,
    ending: lua.choice<ChildEnd>(),
    completion: lua.text,
    deadId: lua.optional(lua.text),
    deadTask: lua.optional(lua.text),
    abandonsReplay: lua.flag,
    result: lua.text,
  },
  reply:
    lua.reply<
      [
        kind: 'counted' | 'already' | 'late' | 'unknown',
        queueId: string,
        ttlMs?: number,
        isDrained?: 0 | 1,
        keptMs?: number,
      ]
    >(),
});

const addChildStepsScript = luaScript(__dirname, 'addChildSteps', {
  keys: GROUP_KEYS,
  args: { nonce: lua.text, index: lua.numeral, taskKey: lua.text, failedSteps: lua.text },
});

const admitChildScript = luaScript(__dirname, 'admitChild', {
  keys: GROUP_KEYS,
  args: { nonce: lua.text, index: lua.numeral, task: lua.text, hasBegun: lua.flag },
  reply: lua.reply<'admitted' | 'released' | 'stopped' | DropReason>(),
});

const endJoinScript = luaScript(__dirname, 'endJoin', {
  keys: GROUP_KEYS,
  args: {
    nonce: lua.text,
    state: lua.choice<'done' | 'canceled' | 'dead_lettered'>(),
    keepDeadMs: lua.number,
  },
});
