import { checkDepth } from '../../../base/core/depth';
import type { Json } from '../../../base/core/json';
import { DAY_MS, HOUR_MS } from '../../../base/core/time';
import {
  hasStubKey,
  MAX_INLINE_BYTES,
  omitted,
  SMALL_RESULT_BYTES,
  type StoredResult,
  stubOf,
  type TaskOutput,
  toStub,
} from '../../../base/domain/result';
import { CLAIM_PREFIX } from '../../../base/domain/names';
import type { TaskName } from '../../../base/domain/task';
import { GIVE_UP_MS } from '../../callbacks/retryPolicy';
import { claimsWithin, passedOn } from '../../../base/messages/grants';
import { deletePayload, MAX_PAYLOAD_BYTES, writePayload } from '../../payloads/payloads';
import type { RedisClient } from '../../../base/redis/client';
import { reserveMemory, UNREQUESTED_SHARE } from '../../../base/redis/memory';
import { readTask } from '../../../base/redis/taskRecord';
import { createdBy } from '../records/created';

/**
 * Extra TTL for a result's payload, in ms. The payload must outlive the task record, whose final TTL is set after the
 * payload has been written.
 */
const TTL_MARGIN_MS = HOUR_MS;

/** A result in its stored form, or why it cannot be kept. */
export type PreparedResult =
  | { readonly kind: 'prepared'; readonly stored: StoredResult }
  | { readonly kind: 'too_large' | 'memory_limit'; readonly bytes: number };

interface PrepareOptions {
  /** Skips the Redis memory check for a result that is small enough to be stored inline. */
  readonly ignoresMemory: boolean;
  readonly hasFiles?: boolean;
}

/**
 * Converts a result to the form that the task record stores. A large result is written as a separate payload and
 * replaced by a reference.
 *
 * @throws UnavailableError while Redis is unavailable
 */
export async function prepareResult(
  redis: RedisClient,
  task: TaskName,
  { result, claims }: StoredResult,
  { ignoresMemory, hasFiles }: PrepareOptions,
): Promise<PreparedResult> {
  if (result === undefined) return { kind: 'prepared', stored: {} };
  const bytes = Buffer.byteLength(JSON.stringify(checkDepth('Result', result)));
  if (bytes > MAX_PAYLOAD_BYTES) return { kind: 'too_large', bytes };
  const isInline = bytes <= MAX_INLINE_BYTES;
  const isExempt = bytes <= SMALL_RESULT_BYTES || (isInline && ignoresMemory);
  if (!isExempt && (await reserveMemory(redis, bytes)).kind === 'full') {
    return { kind: 'memory_limit', bytes };
  }
  const files = hasFiles ? { omitted: 'binary_data' } : undefined;
  if (isInline) {
    const value = files || hasStubKey(result) ? toStub({ value: result, ...files }) : result;
    return { kind: 'prepared', stored: { result: value, ...(claims && { claims }) } };
  }
  const inner = claims ?? claimsWithin(result);
  const payload = { kind: 'json', value: result, claims: inner } as const;
  const { claim, expiresAt } = await writePayload(redis, payload, await readLifetime(redis, task));
  const stub = toStub({ claim, until: expiresAt, ...files });
  return { kind: 'prepared', stored: { result: stub, claims: [claim, ...inner] } };
}

/**
 * Returns the TTL in ms for a result's payload, long enough to outlast the task's record and callbacks. If the task
 * belongs to a fan-out group, the group extends the TTL later.
 */
async function readLifetime(redis: RedisClient, task: TaskName): Promise<number> {
  const [ttlMs, { callbacks }] = await Promise.all([
    redis.ask((client) => client.pttl(redis.keys.task(task.queueId, task.key))),
    readTask(redis, task, 'callbacks'),
  ]);
  return Math.max(ttlMs, callbacks ? GIVE_UP_MS : DAY_MS) + TTL_MARGIN_MS;
}

/** Deletes the payload of a prepared result that was not recorded for its task. */
export async function discardResult(
  redis: RedisClient,
  task: TaskName,
  stored: StoredResult,
): Promise<void> {
  const claim = stubOf(stored)?.claim;
  if (claim === undefined) return;
  // Check the task record before deleting, because the result may have been recorded after all. If Redis's reply is
  // lost, the write is retried. The retry can then report "not recorded" although the first write succeeded.
  const { result, output } = await readTask(redis, task, 'result', 'output');
  if (!`${result} ${output}`.includes(claim)) await deletePayload(redis, claim);
}

/**
 * Converts the output of a workflow's last node to a stored result. An output that cannot be kept is replaced by an
 * `omitted` marker.
 *
 * @returns undefined if the task turns out to be completed already
 * @throws UnavailableError while Redis is unavailable
 */
export async function prepareOutput(
  redis: RedisClient,
  task: TaskName,
  output: TaskOutput,
): Promise<StoredResult | undefined> {
  if (output.kind === 'none' || output.kind === 'deferred') return {};
  if (output.kind === 'omitted') return omitted(output.reason);
  const { json, hasFiles, hasStatusUrl } = output;
  const bytes = Buffer.byteLength(json);
  // Fast path: most results are small enough to keep without reading the task record.
  const isAlwaysKept =
    bytes <= SMALL_RESULT_BYTES ||
    (bytes <= MAX_INLINE_BYTES &&
      (await reserveMemory(redis, bytes, UNREQUESTED_SHARE)).kind === 'reserved');
  if (!isAlwaysKept) {
    const fields = ['state', 'outcome', 'resultSource', 'membership', 'callbacks'] as const;
    const { state, outcome, resultSource, ...readers } = await readTask(redis, task, ...fields);
    const isCompleted = state === 'done' || outcome === 'complete';
    if (isCompleted && resultSource !== 'missing') return undefined;
    if (!hasStatusUrl && !readers.membership && !readers.callbacks) {
      return omitted(bytes > MAX_INLINE_BYTES ? 'not_requested' : 'memory_limit');
    }
    if (bytes > MAX_PAYLOAD_BYTES) return omitted('too_large');
  }
  const result = JSON.parse(json) as Json;
  const claims = json.includes(CLAIM_PREFIX)
    ? await usableClaims(redis, output, result)
    : undefined;
  const options = { ignoresMemory: isAlwaysKept, hasFiles };
  const prepared = await prepareResult(redis, task, { result, claims }, options);
  return prepared.kind === 'prepared' ? prepared.stored : omitted(prepared.kind);
}

/**
 * Returns the payload references that readers of a task's output may load. A reference in the output qualifies only if
 * the task created that payload or was given access to it.
 */
function usableClaims(
  redis: RedisClient,
  { given, creator }: Extract<TaskOutput, { kind: 'json' }>,
  result: Json,
): Promise<string[]> {
  return passedOn(result, async (named) => {
    const isCreated = await createdBy(redis, creator);
    return named.filter((name) => given.includes(name) || isCreated({ kind: 'claim', name }));
  });
}
