import type { Json } from '../core/json';
import { DAY_MS, HOUR_MS } from '../core/time';
import {
  hasStubKey,
  MAX_INLINE_BYTES,
  MAX_UNREQUESTED_BYTES,
  omitted,
  SMALL_RESULT_BYTES,
  type StoredResult,
  stubOf,
  type TaskOutput,
  toStub,
} from '../domain/result';
import { CLAIM_PREFIX } from '../domain/names';
import type { TaskName } from '../domain/task';
import { GIVE_UP_MS } from '../callbacks/retryPolicy';
import { claimsWithin, passedOn } from '../messages/grants';
import { deletePayload, MAX_PAYLOAD_BYTES, writePayload } from '../payloads/payloads';
import type { RedisClient } from '../redis/client';
import { reserveMemory } from '../redis/memory';
import { readTask } from '../redis/taskRecord';
import { createdBy } from './created';

/** Automatic results that only Task: Get can read are stored up to this share of Redis's memory, which leaves room for the others. */
const UNREQUESTED_SHARE = 0.5;
/** The record of a task gets its final time to live after its result is stored, ms. */
const TTL_MARGIN_MS = HOUR_MS;

/** A result in its stored form, or why it cannot be kept. */
export type PreparedResult =
  | { readonly kind: 'prepared'; readonly stored: StoredResult }
  | { readonly kind: 'too_large' | 'memory_limit'; readonly bytes: number };

interface PrepareOptions {
  /** Whether a result that needs no payload is stored however full Redis is. */
  readonly ignoresMemory: boolean;
  readonly hasFiles?: boolean;
}

/**
 * Brings a result into the form that a task stores. A large one is stored as a payload first.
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
  const bytes = Buffer.byteLength(JSON.stringify(result));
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
  const { claim, expiresAt } = await writePayload(redis, payload, await lifeOf(redis, task));
  const stub = toStub({ claim, until: expiresAt, ...files });
  return { kind: 'prepared', stored: { result: stub, claims: [claim, ...inner] } };
}

/** How long a task and its callbacks need a payload, ms. A group extends that when it counts the task. */
async function lifeOf(redis: RedisClient, task: TaskName): Promise<number> {
  const [ttlMs, { callbacks }] = await Promise.all([
    redis.ask((client) => client.pttl(redis.keys.task(task.queueId, task.key))),
    readTask(redis, task, 'callbacks'),
  ]);
  return Math.max(ttlMs, callbacks ? GIVE_UP_MS : DAY_MS) + TTL_MARGIN_MS;
}

/** Deletes the payload of a result that its task did not take. */
export async function discardResult(
  redis: RedisClient,
  task: TaskName,
  stored: StoredResult,
): Promise<void> {
  const claim = stubOf(stored)?.claim;
  if (claim === undefined) return;
  // A script whose reply was lost may have run twice, and taken the result the first time.
  const { result, output } = await readTask(redis, task, 'result', 'output');
  if (!`${result} ${output}`.includes(claim)) await deletePayload(redis, claim);
}

/**
 * The automatic result of a task, in its stored form. One that cannot be kept is marked as omitted.
 *
 * @returns undefined when a node has completed the task
 * @throws UnavailableError while Redis is unavailable
 */
export async function prepareOutput(
  redis: RedisClient,
  task: TaskName,
  output: TaskOutput,
): Promise<StoredResult | undefined> {
  if (output.kind === 'none') return {};
  if (output.kind === 'omitted') return omitted(output.reason);
  const { json, hasFiles, hasStatusUrl } = output;
  const bytes = Buffer.byteLength(json);
  // Most results end here, without a further request to Redis.
  const isAlwaysKept =
    bytes <= SMALL_RESULT_BYTES ||
    (bytes <= MAX_UNREQUESTED_BYTES &&
      (await reserveMemory(redis, bytes, UNREQUESTED_SHARE)).kind === 'reserved');
  if (!isAlwaysKept) {
    const fields = ['state', 'outcome', 'resultSource', 'membership', 'callbacks'] as const;
    const { state, outcome, resultSource, ...readers } = await readTask(redis, task, ...fields);
    const isCompleted = state === 'done' || outcome === 'complete';
    if (isCompleted && resultSource !== 'missing') return undefined;
    if (!hasStatusUrl && !readers.membership && !readers.callbacks) {
      return omitted(bytes > MAX_UNREQUESTED_BYTES ? 'not_requested' : 'memory_limit');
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

/** The payloads in an output that its run could use itself. A claim that merely stands in a text grants nothing. */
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
