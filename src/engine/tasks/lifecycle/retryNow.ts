import { chunksOf } from '../../../base/core/chunks';
import { counted } from '../../../base/core/format';
import { currentTime } from '../../../base/core/time';
import type { ReleaseCause } from '../../../base/messages/release';
import { readHolds } from '../../queues/queueHolds';
import { requestTrial } from '../../queues/controls';
import { registeredQueues } from '../../queues/queues';
import { RateLimits } from '../../../llm/rateLimiter/rateLimits';
import type { RedisClient } from '../../../base/redis/client';
import { luaScript } from '../../../base/redis/script';
import { lua } from '../../../base/redis/scriptTypes';
import { RETRY_KEYS } from '../../../base/redis/scriptKeys';
import { scanScores } from '../../../base/redis/sortedSets';
import type { TaskRecord } from '../../../base/redis/taskRecord';
import type { Located } from '../lookup/locate';

/** What Retry Now did with a task. `retryCopies.ts` describes the mechanism. */
export const RETRY_VERDICTS = {
  released: 'The retry was moved to the queue.',
  queue_paused: 'The retry was moved to the queue, which is paused. Resume the queue to run it.',
  no_trigger:
    'No trigger that supports Retry Now is running. The retry is moved to the queue as soon as one starts.',
  already_due: 'The retry was already released or due, and runs when a trigger takes it.',
  not_retrying: 'The task is not waiting for a retry.',
  unknown: 'Redis has no record of the task. It may still be queued.',
  too_large: 'The message exceeds 64 KiB, so no copy was stored. The retry runs as scheduled.',
  no_memory:
    'A memory limit of Redis or the queue was reached, so no copy of the message was stored. The retry runs as scheduled.',
  older_version: 'An older version of this package scheduled the retry. It runs as scheduled.',
} as const;

export type RetryVerdict = keyof typeof RETRY_VERDICTS;

/** Returns whether the verdict means that the retry is in its queue, or will get there without further action. */
export const isReleased = (verdict: RetryVerdict): boolean =>
  ['released', 'queue_paused', 'no_trigger', 'already_due'].includes(verdict);

export interface RetryNowResult {
  /** The number of tasks for each verdict. Verdicts with no tasks are omitted. */
  readonly counts: Readonly<Partial<Record<RetryVerdict, number>>>;
  /** True if an outage, a budget or a quota holds tasks of the queue, and this request starts a trial task at once. */
  readonly startsTrial: boolean;
}

/** Tasks per script call. */
const PAGE = 200;

/**
 * Runs the pending retries of these tasks now, even if the delay was requested by the workflow or an LLM provider.
 * Idempotent.
 *
 * @returns the counts, and the verdict for each key
 */
export async function retryNow(
  redis: RedisClient,
  queueId: string,
  keys: readonly string[],
): Promise<RetryNowResult & { readonly verdicts: ReadonlyMap<string, RetryVerdict> }> {
  await unblockRateLimits(redis, queueId);
  const released = await release(redis, queueId, [...new Set(keys)], 'request');
  return await conclude(redis, queueId, released);
}

/** Runs all pending retries of a queue now. Idempotent. */
export async function retryQueueNow(redis: RedisClient, queueId: string): Promise<RetryNowResult> {
  await unblockRateLimits(redis, queueId);
  const released = await releaseAll(redis, queueId, 'request');
  const { counts, startsTrial } = await conclude(redis, queueId, released);
  // Omit stale entries of the retry set, whose tasks have since changed state or expired.
  const { not_retrying: _ended, unknown: _expired, older_version: _some, ...waiting } = counts;
  const older = await countOlderRetries(redis, queueId);
  return { counts: { ...waiting, ...(older > 0 && { older_version: older }) }, startsTrial };
}

/**
 * Counts the pending retries that an older version scheduled. They can be neither listed nor run early.
 *
 * @compat 1.1.0 data
 */
export async function countOlderRetries(redis: RedisClient, queueId: string): Promise<number> {
  return await countOlderScript.run(redis, redis.keys.retrySets(queueId), {});
}

/** Runs pending retries early if their tasks failed only because a server was unavailable. */
export async function releaseAfterOutage(redis: RedisClient, queueId: string): Promise<void> {
  await releaseAll(redis, queueId, 'outage_ended');
}

/** Returns the key of the task to retry. For a chat or a chat message, that is the conversation's task. */
export function keyToRetry(found: Located): string {
  if (!('run' in found)) return found.key;
  const { message, conversation, legacyRun, conversationId } = found;
  // If there is no task, fall back to the internal conversation ID. The caller's chat ID would be unsafe, because
  // another tenant could have a task with that key.
  return message?.run ?? conversation?.run ?? legacyRun ?? conversation?.lastEnd ?? conversationId;
}

/** Returns why Retry Now would have no effect on a task, or undefined if it would work. */
export function retryObstacle(
  { state, retryId, retryAt = 0, retryCopy }: TaskRecord<(typeof RETRY_FIELDS)[number]>,
  now = currentTime(),
): RetryVerdict | undefined {
  if (state !== 'retrying') return state ? 'not_retrying' : 'unknown';
  if (retryAt <= now) return 'already_due';
  const [id, status] = retryCopy?.split(' ') ?? [];
  if (id !== retryId) return 'older_version';
  if (status === 'stored') return undefined;
  return status === 'released' ? 'already_due' : (status as RetryVerdict);
}

/** The task record fields that `retryObstacle` needs. */
export const RETRY_FIELDS = ['state', 'retryId', 'retryAt', 'retryCopy'] as const;

/** Formats the result of Retry Now as sentences for the user. */
export function describeRetryNow({ counts, startsTrial }: RetryNowResult): string[] {
  const lines = Object.entries(RETRY_VERDICTS).flatMap(([verdict, sentence]) => {
    const count = counts[verdict as RetryVerdict];
    return count ? `${counted(count, 'task')}: ${sentence}` : [];
  });
  if (lines.length === 0 && !startsTrial) lines.push('No task is waiting for a retry.');
  const trial =
    'An outage, a budget or a quota holds tasks: one task runs now, and the rest follow if it succeeds.';
  return startsTrial ? [...lines, trial] : lines;
}

/** Formats the result of Retry Now as JSON, for the node and the CLI. */
export function reportRetryNow(result: RetryNowResult) {
  const verdicts = Object.keys(RETRY_VERDICTS) as RetryVerdict[];
  const countOf = (verdict: RetryVerdict) => result.counts[verdict] ?? 0;
  const sum = (some: RetryVerdict[]) => some.reduce((total, one) => total + countOf(one), 0);
  return {
    released: sum(verdicts.filter(isReleased)),
    not_released: sum(verdicts.filter((verdict) => !isReleased(verdict))),
    verdicts: Object.fromEntries(verdicts.map((verdict) => [verdict, countOf(verdict)])),
    trial_started: result.startsTrial,
    message: describeRetryNow(result).join(' '),
  };
}

/**
 * Ends the long blocks of the queue's rate limits, such as that after exhausted credits. Otherwise the retries would fail
 * without asking the provider. A block of up to a minute belongs to ordinary rate limiting, and stays.
 */
async function unblockRateLimits(redis: RedisClient, queueId: string): Promise<void> {
  const rateLimits = new RateLimits(redis);
  const queue = (await registeredQueues(redis)).find((one) => one.queueId === queueId);
  const names = [queue?.consumer?.rateLimit ?? [], await rateLimits.ofQueue(queueId)].flat();
  await Promise.all(names.map((name) => rateLimits.endLongBlock(name)));
}

async function conclude(redis: RedisClient, queueId: string, verdicts: Map<string, RetryVerdict>) {
  const { triggers, isPaused, isOutage } = await requestTrial(redis, queueId);
  const released = triggers === 0 ? 'no_trigger' : isPaused ? 'queue_paused' : 'released';
  const counts: Partial<Record<RetryVerdict, number>> = {};
  for (const [key, found] of verdicts) {
    const verdict = found === 'released' ? released : found;
    verdicts.set(key, verdict);
    counts[verdict] = (counts[verdict] ?? 0) + 1;
  }
  const isHeld = isOutage || (await readHolds(redis, queueId)).length > 0;
  return { verdicts, counts, startsTrial: isHeld && released === 'released' };
}

/**
 * Runs all of a queue's pending retries now. The scan for tasks finishes before any retry starts. Otherwise a task
 * could fail again during the scan, be found a second time, and use up two attempts.
 */
async function releaseAll(redis: RedisClient, queueId: string, cause: ReleaseCause) {
  const retries = await scanScores(redis, redis.keys.retries(queueId));
  return await release(redis, queueId, [...retries.keys()], cause);
}

async function release(
  redis: RedisClient,
  queueId: string,
  taskKeys: readonly string[],
  cause: ReleaseCause,
): Promise<Map<string, RetryVerdict>> {
  const { keys } = redis;
  const sets = { ...keys.retrySets(queueId), released: keys.releasedRetries(queueId) };
  const verdicts = new Map<string, RetryVerdict>();
  for (const page of chunksOf(taskKeys, PAGE)) {
    const replies = await retryNowScript.run(
      redis,
      { ...sets, tasks: page.map((key) => keys.task(queueId, key)) },
      { cause, channel: keys.retriesReleased(queueId), taskKeys: page },
    );
    replies.forEach((reply, at) => reply !== 'skipped' && verdicts.set(page[at] ?? '', reply));
  }
  return verdicts;
}

const retryNowScript = luaScript(__dirname, 'retryNow', {
  keys: { ...RETRY_KEYS, released: lua.key, tasks: lua.list(lua.key) },
  args: { cause: lua.choice<ReleaseCause>(), channel: lua.text, taskKeys: lua.list(lua.text) },
  reply: lua.reply<(RetryVerdict | 'skipped')[]>(),
});

const countOlderScript = luaScript(__dirname, 'countOlderRetries', {
  keys: RETRY_KEYS,
  reply: lua.reply<number>(),
});
