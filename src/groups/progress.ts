import {
  type ChildEnd,
  GROUP_TTL_MS,
  type GroupMembership,
  type GroupName,
} from '../domain/groups';
import {
  retryWhileUnavailable,
  type RetryWhileUnavailableOptions,
} from '../core/retryWhileUnavailable';
import type { UsageReport } from '../domain/usage';
import type { Json } from '../core/json';
import { truncate } from '../core/text';
import type { TaskName } from '../domain/task';
import type { RedisClient } from '../redis/client';
import { scheduleCheckScript } from '../redis/dueSet';
import { luaScript } from '../redis/script';
import { readTask } from '../redis/taskRecord';
import { resultOf } from '../domain/outcome';
import { extendResult } from '../payloads/resultPayloads';
import { expireResults } from './results';

/** The end of a child, as its group stores it. */
export interface ChildCompletion {
  readonly end: ChildEnd;
  /** Why it did not succeed, such as the reason of its dead letter. */
  readonly reason?: string | undefined;
  readonly message?: string | undefined;
  /** The stored payloads in its result that its readers may use, by default all that it names. */
  readonly claims?: readonly string[] | undefined;
  /** Where its result comes from. Undefined for an explicit result. */
  readonly source?: 'automatic' | 'missing' | undefined;
  /** What its calls of models used until then. */
  readonly usage?: UsageReport | undefined;
  /** Its first delivery and its end (ms since 1970) and its attempts, for the timeline after its record has expired. */
  readonly span?: readonly [from: number, to: number, attempts: number] | undefined;
}

const END_FIELDS = [
  'state',
  'reason',
  'error',
  'result',
  'resultSource',
  'delegatedTo',
  'usage',
  'firstSeenAt',
  'endedAt',
  'failedAttempts',
] as const;

/** Longer messages are cut. */
const MAX_MESSAGE = 200;

/**
 * Counts the ends of children in their groups. A group may be on another node of a Redis Cluster than its tasks. So the
 * end of a task is recorded first, then counted here, then its delivery is acked. Each step is safe to repeat.
 */
export class GroupProgress {
  /** @param keepDeadMs shortest time that a group is kept after its join was dead-lettered, for a replay */
  constructor(
    private readonly redis: RedisClient,
    private readonly retry: RetryWhileUnavailableOptions = {},
    private readonly keepDeadMs = 0,
  ) {}

  /**
   * Counts the recorded end of a task. Does nothing if it has not ended, or if the join of its own children replaces
   * it.
   */
  async countTask(child: GroupMembership, task: TaskName): Promise<void> {
    const { state, reason, error, usage, ...record } = await this.wait(() =>
      readTask(this.redis, task, ...END_FIELDS),
    );
    const { firstSeenAt: from, endedAt: to } = record;
    const span = from && to ? ([from, to, record.failedAttempts + 1] as const) : undefined;
    if (state === 'done') {
      if (record.delegatedTo === undefined) {
        const { result, claims } = resultOf(record.result);
        await this.count(
          child,
          { end: state, claims, source: record.resultSource, usage, span },
          result,
        );
      }
      return;
    }
    if (state !== 'dead_lettered' && state !== 'canceled') return;
    await this.count(child, { end: state, reason, message: error, usage, span });
  }

  /** Records the end of a join task in its group. Does nothing if the task has not ended. */
  async countJoin({ group, nonce }: GroupName, task: TaskName): Promise<void> {
    const { redis, keepDeadMs } = this;
    const { state } = await this.wait(() => readTask(redis, task, 'state'));
    if (state !== 'done' && state !== 'canceled' && state !== 'dead_lettered') return;
    await this.wait(() =>
      redis.run(endJoinScript, redis.keys.group(group), [nonce, state, keepDeadMs]),
    );
    await this.wait(() => expireResults(redis, group));
  }

  async count(child: GroupMembership, ended: ChildCompletion, result?: Json): Promise<void> {
    const { redis } = this;
    const { group, nonce, index } = child;
    const { usage, span, ...known } = ended;
    const { end, message } = known;
    const completion = { ...known, message: message && truncate(message, MAX_MESSAGE) };
    const failure = end === 'done' ? '' : JSON.stringify({ index, ...completion });
    const [, queueId = '', ttlMs = 0] = (await this.wait(() =>
      redis.run(endChildScript, redis.keys.group(group), [
        nonce,
        index,
        end,
        JSON.stringify({ ...completion, usage, span }),
        failure,
        result === undefined ? '' : JSON.stringify(result),
      ]),
    )) as [kind: string, queueId?: string, ttlMs?: number];
    await this.wait(() => extendResult(redis, { result, claims: ended.claims }, ttlMs));
    // The group is closed now, and its join is due.
    if (queueId === '') return;
    await this.wait(() =>
      redis.run(
        scheduleCheckScript,
        [redis.keys.joins(queueId)],
        [group, 0, 0, GROUP_TTL_MS, redis.keys.joinsDue(queueId)],
      ),
    );
  }

  /**
   * Whether a child may start. If it may, a later cancel of its group finds its task.
   *
   * @throws ClosedError when the signal aborts first
   */
  async admit(child: GroupMembership, task: TaskName, signal: AbortSignal): Promise<boolean> {
    const { redis } = this;
    const args = [child.nonce, child.index, JSON.stringify([task.queueId, task.key])];
    const run = () => redis.run(admitChildScript, redis.keys.group(child.group), args);
    return (await this.wait(run, signal)) === 0;
  }

  private async wait<T>(operation: () => Promise<T>, signal?: AbortSignal): Promise<T> {
    return await retryWhileUnavailable(operation, { ...this.retry, ...(signal && { signal }) });
  }
}

export const endChildScript = luaScript(__dirname, 'endChild');

const admitChildScript = luaScript(__dirname, 'admitChild');

const endJoinScript = luaScript(__dirname, 'endJoin');
