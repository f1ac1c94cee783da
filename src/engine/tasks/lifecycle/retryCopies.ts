import type { Job } from '../../../base/core/jobs';
import { DAY_MS } from '../../../base/core/time';
import { HEADER, MAX_REFERENCE_BYTES } from '../../../base/domain/names';
import type { RetryMessage, Task } from '../../../base/domain/task';
import { type Release, type ReleaseCause, withRelease } from '../../../base/messages/release';
import type { RedisClient } from '../../../base/redis/client';
import { DueSet } from '../../../base/redis/dueSet';
import { reserveMemory } from '../../../base/redis/memory';
import { luaScript } from '../../../base/redis/script';
import { lua } from '../../../base/redis/scriptTypes';
import { RETRY_KEYS } from '../../../base/redis/scriptKeys';
import { parseWaitingTask, serializeWaitingTask } from './pendingOutcomes';

/*
 * A message cannot leave the delay queues early, so Retry Now publishes a copy with the same message ID. Whichever
 * arrives first runs the attempt, and the other is treated as a redelivery. A copy goes through four stages:
 *
 * 1. Stored: `scheduleRetry.lua` keeps it in Redis until the retry is due.
 * 2. Released: `retryNow.lua` adds it to a `DueSet`. This needs only Redis, so any process can do it.
 * 3. Published: the `releasedRetriesJob` of any trigger sends it. If that trigger crashes, another takes over.
 * 4. Settled: `markOriginalRedundant` sets a tombstone, so that the original is dropped even after the task record has
 *    expired.
 */

/**
 * Message copies for Retry Now are stored only while Redis memory usage is below this fraction. Payloads matter more,
 * so their limit is higher.
 */
const MAX_MEMORY_SHARE = 0.7;
/**
 * After Retry Now, a tombstone makes the consumer drop the original retry message. That message may arrive late if its
 * queue is long or paused. So the tombstone is kept for this many ms after the message is due.
 */
const REMEMBER_ORIGINAL_MS = 7 * DAY_MS;
const REDUNDANT = 'released';

export type RetryCopy =
  | { readonly status: 'stored'; readonly json: string }
  | { readonly status: 'too_large' | 'no_memory' };

/** Serialises a task so that Retry Now can publish it early, or returns why no copy can be stored. */
export async function buildRetryCopy(redis: RedisClient, task: Task): Promise<RetryCopy> {
  if (task.delivery.body.length > MAX_REFERENCE_BYTES) return { status: 'too_large' };
  const json = serializeWaitingTask(task);
  const { kind } = await reserveMemory(redis, json.length, MAX_MEMORY_SHARE);
  return kind === 'full' ? { status: 'no_memory' } : { status: 'stored', json };
}

export interface ReleasedRetriesOptions {
  readonly redis: RedisClient;
  readonly queueId: string;
  readonly leaseMs: number;
  /** Resolves when RabbitMQ has confirmed the message. */
  publish(task: Task, retry: RetryMessage): Promise<void>;
}

/** Publishes a queue's retries early, from their stored copies, after Retry Now or the end of an outage. */
export function releasedRetriesJob(options: ReleasedRetriesOptions): Job {
  const { redis, queueId, leaseMs } = options;
  return new DueSet({
    redis,
    leaseMs,
    set: redis.keys.releasedRetries(queueId),
    channel: redis.keys.retriesReleased(queueId),
    ttlMs: DAY_MS,
    handle: (member) => publishCopy(member, options),
  });
}

async function publishCopy(
  member: string,
  { redis, queueId, publish }: ReleasedRetriesOptions,
): Promise<undefined> {
  const [id = '', cause, ...words] = member.split(' ');
  const key = words.join(' ');
  const keys = { task: redis.keys.task(queueId, key), copy: redis.keys.retryCopy(queueId, id) };
  const [json, ...numbers] = await readRetryCopyScript.run(redis, keys, { retryId: id });
  if (json !== undefined) {
    const [earlyMs = 0, attempt = 1, snoozes = 0] = numbers.map(Number);
    const task = parseWaitingTask(json, performance.now());
    const copy = withRelease(task, id, { cause: cause as ReleaseCause, earlyMs });
    await publish(copy, { id, delayMs: 0, attempt, snoozes });
  }
  await forgetRetry(redis, queueId, key, id, json !== undefined);
}

/**
 * Removes a retry that has left the delay queues early from the queue's pending retries, and deletes its stored copy.
 *
 * @param isPublished false if the copy was gone. A retry that is still delayed then stays pending.
 */
export async function forgetRetry(
  redis: RedisClient,
  queueId: string,
  taskKey: string,
  retryId: string,
  isPublished = true,
): Promise<void> {
  const { keys } = redis;
  const own = { task: keys.task(queueId, taskKey), copy: keys.retryCopy(queueId, retryId) };
  const args = { retryId, taskKey, isPublished };
  await finishReleaseScript.run(redis, { ...own, ...keys.retrySets(queueId) }, args);
}

/**
 * Marks a delayed retry message as redundant after a copy of it has run early, so that `acquireLease.lua` drops the
 * message when it arrives. Call this only after the task has ended or its next message has been published. Until then,
 * the delayed message may be the task's only message.
 */
export async function markOriginalRedundant(
  redis: RedisClient,
  queueId: string,
  messageId: string,
  { earlyMs }: Release,
): Promise<void> {
  const marker = redis.keys.endedMessage(queueId, messageId);
  await redis.ask((client) => client.set(marker, REDUNDANT, 'PX', earlyMs + REMEMBER_ORIGINAL_MS));
}

export async function isRedundantOriginal(
  redis: RedisClient,
  queueId: string,
  { delivery, messageId }: Task,
): Promise<boolean> {
  if (!(HEADER.attempt in delivery.headers)) return false;
  const marker = redis.keys.endedMessage(queueId, messageId);
  return (await redis.ask((client) => client.get(marker))) === REDUNDANT;
}

const readRetryCopyScript = luaScript(__dirname, 'readRetryCopy', {
  keys: { task: lua.key, copy: lua.key },
  args: { retryId: lua.text },
  reply: lua.reply<[] | [json: string, earlyMs: string, attempt: string, snoozes: string]>(),
});

const finishReleaseScript = luaScript(__dirname, 'finishRelease', {
  keys: { task: lua.key, copy: lua.key, ...RETRY_KEYS },
  args: { retryId: lua.text, taskKey: lua.text, isPublished: lua.flag },
});
