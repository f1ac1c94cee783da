import { checkDepth } from '../../../base/core/depth';
import type { Json } from '../../../base/core/json';
import { currentTime, DAY_MS, HOUR_MS } from '../../../base/core/time';
import {
  claimsOfStub,
  hasStubKey,
  MAX_INLINE_BYTES,
  omitted,
  type ReturnedFiles,
  SMALL_RESULT_BYTES,
  type StoredResult,
  stubOf,
  type TaskOutput,
  toStub,
} from '../../../base/domain/result';
import { parseMembership } from '../../../base/domain/groups';
import { CLAIM_PREFIX } from '../../../base/domain/names';
import type { TaskName } from '../../../base/domain/task';
import { GIVE_UP_MS } from '../../callbacks/retryPolicy';
import { keepsEveryResult } from '../../groups/memoryWait';
import { noteIncident, type OMISSION_INCIDENTS } from '../../queues/incidents';
import { claimsWithin, passedOn } from '../../../base/messages/grants';
import {
  deletePayload,
  extendPayloads,
  MAX_PAYLOAD_BYTES,
  writePayload,
} from '../../payloads/payloads';
import { storeReturnedFiles } from '../../payloads/resultPayloads';
import type { RedisClient } from '../../../base/redis/client';
import { reserveMemory, UNREQUESTED_SHARE } from '../../../base/redis/memory';
import { readTask, type TaskRecord } from '../../../base/redis/taskRecord';
import { excerptOfResult } from '../lists/inputExcerpt';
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
  /** Without this, the result only records that it had files. */
  readonly files?: ReturnedFiles | undefined;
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
  { ignoresMemory, hasFiles, files }: PrepareOptions,
): Promise<PreparedResult> {
  if (result === undefined) return { kind: 'prepared', stored: {} };
  const bytes = Buffer.byteLength(JSON.stringify(checkDepth('Result', result)));
  if (bytes > MAX_PAYLOAD_BYTES) return { kind: 'too_large', bytes };
  const isInline = bytes <= MAX_INLINE_BYTES;
  const isExempt = bytes <= SMALL_RESULT_BYTES || (isInline && ignoresMemory);
  if (!isExempt && !(await hasRoomFor(redis, task, bytes))) return { kind: 'memory_limit', bytes };
  const note = hasFiles || files ? { omitted: 'binary_data' } : undefined;
  if (isInline && !files) {
    const value = note || hasStubKey(result) ? toStub({ value: result, ...note }) : result;
    return { kind: 'prepared', stored: { result: value, ...(claims && { claims }) } };
  }
  const inner = claims ?? claimsWithin(result);
  const kept = files && (await storeReturnedFiles(redis, files));
  if (kept?.filesError) await noteIncident(redis, task.queueId, 'omitted:files_missing');
  const ttlMs = await readLifetime(redis, task);
  await extendPayloads(redis, claimsOfStub(kept), ttlMs);
  const until = currentTime() + ttlMs;
  const payload = { kind: 'json', value: result, claims: inner } as const;
  const claim = isInline ? undefined : (await writePayload(redis, payload, ttlMs)).claim;
  const shown = isInline ? { value: result } : { excerpt: excerptOfResult(result) };
  // The claims come first, where `endChild.lua` looks for them.
  const stub = { claim, ...kept, until, ...shown, ...note };
  return {
    kind: 'prepared',
    stored: { result: toStub(stub), claims: [...claimsOfStub(stub), ...inner] },
  };
}

async function hasRoomFor(redis: RedisClient, task: TaskName, bytes: number): Promise<boolean> {
  if ((await reserveMemory(redis, bytes)).kind === 'reserved') return true;
  const child = parseMembership((await readTask(redis, task, 'membership')).membership);
  return child !== undefined && (await keepsEveryResult(redis, child));
}

/** Returns the marker that replaces a result, and raises the alert for it. */
export async function omitResult(
  redis: RedisClient,
  { queueId }: TaskName,
  reason: (typeof OMISSION_INCIDENTS)[number],
): Promise<StoredResult> {
  await noteIncident(redis, queueId, `omitted:${reason}`);
  return omitted(reason);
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

/** Deletes the payloads of a prepared result that was not recorded for its task. */
export async function discardResult(
  redis: RedisClient,
  task: TaskName,
  stored: StoredResult,
): Promise<void> {
  const claims = claimsOfStub(stubOf(stored));
  if (claims.length === 0) return;
  // Check the task record before deleting, because the result may have been recorded after all. If Redis's reply is
  // lost, the write is retried. The retry can then report "not recorded" although the first write succeeded.
  const { result, output } = await readTask(redis, task, 'result', 'output');
  for (const claim of claims)
    if (!`${result} ${output}`.includes(claim)) await deletePayload(redis, claim);
}

const COMPLETION = ['state', 'outcome', 'resultSource'] as const;

const isCompleted = ({
  state,
  outcome,
  resultSource,
}: TaskRecord<(typeof COMPLETION)[number]>): boolean =>
  (state === 'done' || outcome === 'complete') && resultSource !== 'missing';

/** Whether a task has a result already, so that the output of its last node is not needed. */
const hasOwnResult = async (redis: RedisClient, task: TaskName): Promise<boolean> =>
  isCompleted(await readTask(redis, task, ...COMPLETION));

/** Stores the files of an output ahead of the output itself, for a host that may delete them in between. */
export async function rescueFiles(
  redis: RedisClient,
  task: TaskName,
  files: ReturnedFiles,
): Promise<void> {
  if (!(await hasOwnResult(redis, task))) await storeReturnedFiles(redis, files);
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
  const { json, hasFiles, files, hasStatusUrl } = output;
  if (files && (await hasOwnResult(redis, task))) return undefined;
  const bytes = Buffer.byteLength(json);
  // Fast path: most results are small enough to keep without reading the task record.
  const isAlwaysKept =
    bytes <= SMALL_RESULT_BYTES ||
    (bytes <= MAX_INLINE_BYTES &&
      (await reserveMemory(redis, bytes, UNREQUESTED_SHARE)).kind === 'reserved');
  if (!isAlwaysKept) {
    const record = await readTask(redis, task, ...COMPLETION, 'membership', 'callbacks');
    if (isCompleted(record)) return undefined;
    if (!hasStatusUrl && !record.membership && !record.callbacks) {
      return await omitResult(
        redis,
        task,
        bytes > MAX_INLINE_BYTES ? 'not_requested' : 'memory_limit',
      );
    }
    if (bytes > MAX_PAYLOAD_BYTES) return await omitResult(redis, task, 'too_large');
  }
  const result = JSON.parse(json) as Json;
  const claims = json.includes(CLAIM_PREFIX)
    ? await usableClaims(redis, output, result)
    : undefined;
  const options = { ignoresMemory: isAlwaysKept, hasFiles, files };
  const prepared = await prepareResult(redis, task, { result, claims }, options);
  return prepared.kind === 'prepared'
    ? prepared.stored
    : await omitResult(redis, task, prepared.kind);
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
