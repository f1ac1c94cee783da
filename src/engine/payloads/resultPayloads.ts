import { formatError } from '../../base/core/errors';
import { byteSize, counted, sum } from '../../base/core/format';
import type { Json } from '../../base/core/json';
import { retryWhileUnavailable } from '../../base/core/retryWhileUnavailable';
import { currentTime } from '../../base/core/time';
import {
  claimsOfStub,
  omission,
  type ResultReport,
  type ResultStub,
  type ReturnedFiles,
  type StoredResult,
  stubOf,
} from '../../base/domain/result';
import { claimId } from '../../base/messages/claims';
import type { RedisClient } from '../../base/redis/client';
import { readGroupRecord } from '../../base/redis/groupRecord';
import { readFilePayload, storeFiles, UNREFERENCED_MS } from './filePayloads';
import { extendPayloads, loadPayload } from './payloads';

/**
 * Returns a task's full result, loading it from Redis if it was stored as a separate payload or in a group.
 *
 * @throws UnavailableError while Redis is unavailable
 */
export async function loadResult(redis: RedisClient, given: StoredResult): Promise<ResultReport> {
  const stored = await readFromGroup(redis, given);
  const stub = stubOf(stored);
  if (!stub) return stored;
  const { claim, value, omitted } = stub;
  const payload = claim === undefined ? undefined : (await loadPayload(redis, claim))?.payload;
  if (claim !== undefined && payload?.kind !== 'json') {
    return { result_omitted: omission('expired') };
  }
  const result = payload?.kind === 'json' ? payload.value : value;
  const claims = stored.claims?.filter((one) => one !== claim);
  return {
    ...(result !== undefined && { result }),
    ...(omitted !== undefined && { result_omitted: omission(omitted) }),
    ...(await reportFiles(redis, stub)),
    ...(claims && { claims }),
  };
}

/** Replaces a stub that points to a group with the result there. Returns the stub if that result is gone. */
export async function readFromGroup(
  redis: RedisClient,
  stored: StoredResult,
): Promise<StoredResult> {
  const place = stubOf(stored)?.inGroup;
  if (!place) return stored;
  const { results } = redis.keys.groupKeys(place.group);
  const [{ nonce }, json] = await Promise.all([
    readGroupRecord(redis, place.group, 'nonce'),
    redis.ask((client) => client.hget(results, place.field)),
  ]);
  return json === null || nonce !== place.nonce
    ? stored
    : { ...stored, result: JSON.parse(json) as Json };
}

/** The omission of a result whose files could not be stored or read. */
export const missingFiles = (message: string) => ({ reason: 'files_missing', message });

async function reportFiles(
  redis: RedisClient,
  { files: claim, filesError }: ResultStub,
): Promise<ResultReport> {
  if (filesError !== undefined) return { result_omitted: missingFiles(filesError) };
  if (claim === undefined) return {};
  const { files } = (await readFilePayload(redis, claim)) ?? {};
  if (!files) return { result_omitted: omission('files_missing') };
  const size = byteSize(sum(files.map(({ bytes }) => bytes)));
  const message = `The result has ${counted(files.length, 'file')} (${size}) in n8n's file store. To get them, turn on Options > Include Files in the node that reads the result, or give its files_claim to Payload: Load.`;
  return { result_omitted: { reason: 'binary_data', message }, files_claim: claim };
}

/** How long to wait for an unavailable file store, in ms. The work has been paid for, but it holds a slot meanwhile. */
const STORE_WAIT_MS = 15_000;

const storedClaims = new WeakMap<ReturnedFiles, string>();

/**
 * Stores the files of a result, unless an earlier call has. They expire soon unless a result references them. Never
 * rejects, because the task is done even without its files.
 */
export async function storeReturnedFiles(
  redis: RedisClient,
  returned: ReturnedFiles,
): Promise<Pick<ResultStub, 'files' | 'filesError'>> {
  const store = () => storeFiles(redis, returned.store, returned.files, { ttlMs: UNREFERENCED_MS });
  try {
    const claim =
      storedClaims.get(returned) ??
      (await retryWhileUnavailable(store, { limitMs: STORE_WAIT_MS }));
    storedClaims.set(returned, claim);
    return { files: claim };
  } catch (error) {
    return {
      filesError: `The task is done, but its files could not be stored. ${formatError(error)}`,
    };
  }
}

/** Extends the TTL of a result's own payloads to at least `ms`. */
export async function extendResult(
  redis: RedisClient,
  result: StoredResult,
  ms: number,
): Promise<void> {
  await extendPayloads(redis, claimsOfStub(stubOf(result)), ms);
}

/**
 * Sets the TTL of a result's own payloads to `ms`. They are always kept at least until the expiry time recorded in
 * `result`, because its task needs them until then.
 */
export async function expireResult(
  redis: RedisClient,
  result: StoredResult,
  ms: number,
): Promise<void> {
  const stub = stubOf(result);
  const ttlMs = Math.ceil(Math.max(ms, (stub?.until ?? 0) - currentTime()));
  for (const claim of claimsOfStub(stub))
    await redis.ask((client) => client.pexpire(redis.keys.claim(claimId(claim)), ttlMs));
}
