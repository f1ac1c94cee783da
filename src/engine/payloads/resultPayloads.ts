import { currentTime } from '../../base/core/time';
import { omission, type ResultReport, type StoredResult, stubOf } from '../../base/domain/result';
import { claimId } from '../../base/messages/claims';
import type { RedisClient } from '../../base/redis/client';
import { extendPayloads, loadPayload } from './payloads';

/**
 * Returns a task's full result, loading it from Redis if it was stored as a separate payload.
 *
 * @throws UnavailableError while Redis is unavailable
 */
export async function loadResult(redis: RedisClient, stored: StoredResult): Promise<ResultReport> {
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
    ...(claims && { claims }),
  };
}

/** If a result is stored as a separate payload, extends that payload's TTL to at least `ms`. */
export async function extendResult(
  redis: RedisClient,
  stored: StoredResult,
  ms: number,
): Promise<void> {
  const claim = stubOf(stored)?.claim;
  if (claim !== undefined) await extendPayloads(redis, [claim], ms);
}

/**
 * If a result is stored as a separate payload, sets that payload's TTL to `ms`. The payload is always kept at least
 * until the expiry time recorded in `stored`, because its task needs it until then.
 */
export async function expireResult(
  redis: RedisClient,
  stored: StoredResult,
  ms: number,
): Promise<void> {
  const { claim, until = 0 } = stubOf(stored) ?? {};
  if (claim === undefined) return;
  const ttlMs = Math.ceil(Math.max(ms, until - currentTime()));
  await redis.ask((client) => client.pexpire(redis.keys.claim(claimId(claim)), ttlMs));
}
