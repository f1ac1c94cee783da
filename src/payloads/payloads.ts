import { messageOf, RejectedError, UnavailableError, ValidationError } from '../core/errors';
import { type PayloadOptions, payloadSchema } from '../domain/settings';
import { readSettings } from '../core/validation';
import type { Json } from '../core/json';
import { currentTime } from '../core/time';
import type { RedisClient } from '../redis/client';
import { MAX_SHARE, reserveMemory } from '../redis/memory';
import { luaScript } from '../redis/script';
import { claimId, isClaim, newClaim } from '../messages/claims';

export { MAX_SHARE };

/** Largest payload, in bytes. Redis keeps all payloads in memory. */
export const MAX_PAYLOAD_BYTES = 1024 * 1024;

/** A hint for payloads that Redis does not store. */
export const STORE_ELSEWHERE =
  'Store the data elsewhere, for example with the Postgres or S3 node, and dispatch its location as Ref';

const JSON_TYPE = 'application/json';

/** JSON is stored with the content type `application/json`; bytes with the given type, such as `application/pdf`. */
export type Payload = {
  /** Other payloads that it names, and that whoever may use it may use as well. */
  readonly claims?: readonly string[] | undefined;
} & (
  | { readonly kind: 'json'; readonly value: Json }
  | {
      readonly kind: 'bytes';
      readonly bytes: Buffer;
      readonly contentType: string;
      /** Any text, as the sender of the file wrote it. */
      readonly fileName?: string | undefined;
    }
);

export interface StoredPayload {
  /** Names the payload, for the `ref` of a task. */
  readonly claim: string;
  readonly bytes: number;
  readonly contentType: string;
  /** ms since 1970 by the clock of this process. */
  readonly expiresAt: number;
}

export interface LoadedPayload {
  /** A file with JSON is `json` here. */
  readonly payload: Payload;
  /** Every file has one. */
  readonly file?: { readonly bytes: Buffer; readonly fileName: string | undefined } | undefined;
  readonly contentType: string;
  readonly bytes: number;
  /** Remaining time to live, ms. */
  readonly leftMs: number;
}

const storePayloadScript = luaScript(__dirname, 'storePayload');
const extendPayloadTtlScript = luaScript(__dirname, 'extendPayloadTtl');

/**
 * Stores a payload under a new claim, as a hash that Redis deletes after its time to live.
 *
 * @throws ValidationError when it is not JSON, too large, or the time to live is out of range
 * @throws UnavailableError while Redis is unavailable, or `blocked` when it has too little free memory
 */
export async function storePayload(
  redis: RedisClient,
  payload: Payload,
  options: PayloadOptions = {},
): Promise<StoredPayload> {
  const { ttlMs } = readSettings(payloadSchema, options);
  return await writePayload(redis, payload, ttlMs, async (bytes) => {
    checkPayloadSize(bytes);
    await reservePayloadMemory(redis, bytes);
  });
}

/** `storePayload` for a caller that applies the limits itself. @param admit throws to refuse the payload */
export async function writePayload(
  redis: RedisClient,
  payload: Payload,
  ttlMs: number,
  admit?: (bytes: number) => Promise<void>,
): Promise<StoredPayload> {
  const [content, contentType, ...name] =
    payload.kind === 'json'
      ? [Buffer.from(stringify(payload.value)), JSON_TYPE]
      : [payload.bytes, payload.contentType, payload.fileName ?? ''];
  const bytes = content.length;
  await admit?.(bytes);
  const claim = newClaim();
  const stored = [content, contentType, ttlMs, (payload.claims ?? []).join(' '), ...name];
  await redis.run(storePayloadScript, [keyOf(redis, claim)], stored);
  return { claim, bytes, contentType, expiresAt: currentTime() + ttlMs };
}

/** For files whose size is known before they are read. @throws ValidationError when it is too large */
export function checkPayloadSize(bytes: number): void {
  if (bytes <= MAX_PAYLOAD_BYTES) return;
  throw new ValidationError(
    'Payload',
    `is ${bytes} bytes; Redis stores at most ${MAX_PAYLOAD_BYTES}`,
    `${STORE_ELSEWHERE}.`,
  );
}

/**
 * Loads a payload and leaves it stored. Undefined when it was deleted, expired or never existed: Redis cannot
 * distinguish these.
 *
 * @throws ValidationError when the claim is malformed
 * @throws RejectedError `conflict` when the stored value is not what this pack writes
 * @throws UnavailableError while Redis is unavailable
 */
export async function loadPayload(
  redis: RedisClient,
  claim: string,
): Promise<LoadedPayload | undefined> {
  const key = keyOf(redis, claim);
  const [content, type, name, more, leftMs] = await redis.ask(async (client) => {
    // One transaction, because the payload could expire between the two commands.
    const reading = client.multi().hmgetBuffer(key, 'content', 'type', 'name', 'claims').pttl(key);
    const [[failure, fields], [, left]] = (await reading.exec()) as [
      [Error | null, [Buffer | null, Buffer | null, Buffer | null, Buffer | null]],
      [Error | null, number],
    ];
    if (failure) throw failure;
    return [...fields, left] as const;
  });
  if (content === null) return undefined;
  const contentType = type?.toString() ?? 'application/octet-stream';
  // Only files have a name, maybe an empty one. Version 1.0 stored none.
  const isFile = name !== null || contentType !== JSON_TYPE;
  const file = isFile ? { bytes: content, fileName: name?.toString() || undefined } : undefined;
  const json = contentType === JSON_TYPE ? parse(content, claim, isFile) : undefined;
  const payload: Payload = json ?? { kind: 'bytes', bytes: content, contentType, ...file };
  const claims = more?.toString().split(' ');
  return { payload: { ...payload, claims }, file, contentType, bytes: content.length, leftMs };
}

/**
 * Deletes a payload. Returns whether it existed.
 *
 * @throws ValidationError when the claim is malformed
 * @throws UnavailableError while Redis is unavailable
 */
export async function deletePayload(redis: RedisClient, claim: string): Promise<boolean> {
  const key = keyOf(redis, claim);
  // UNLINK frees the memory of a large value in the background.
  return (await redis.ask((client) => client.unlink(key))) === 1;
}

/**
 * Makes sure that payloads live at least `minMs` longer. Never shortens a time to live, and skips payloads that are gone
 * and claims that are malformed.
 *
 * @throws UnavailableError while Redis is unavailable
 */
export async function extendPayloads(
  redis: RedisClient,
  claims: readonly string[],
  minMs: number,
): Promise<void> {
  const keys = claims.filter(isClaim).map((claim) => keyOf(redis, claim));
  await Promise.all(
    keys.map((key) => redis.run(extendPayloadTtlScript, [key], [Math.ceil(minMs)])),
  );
}

function keyOf(redis: RedisClient, claim: string): string {
  return redis.keys.claim(claimId(claim));
}

function stringify(value: Json): string {
  let problem = 'is not JSON';
  try {
    // Undefined for a function or undefined: the types forbid them, but n8n expressions can return them.
    const text = JSON.stringify(value) as string | undefined;
    if (text !== undefined) return text;
  } catch (error) {
    problem = `is not JSON: ${messageOf(error)}`;
  }
  throw new ValidationError('Payload', problem, 'Use an object, array, string, number or boolean.');
}

/** Undefined for a file that says of itself that it is JSON, and is not. */
function parse(content: Buffer, claim: string, isFile: boolean): Payload | undefined {
  try {
    return { kind: 'json', value: JSON.parse(content.toString('utf8')) as Json };
  } catch (error) {
    if (isFile) return undefined;
    throw new RejectedError(
      'conflict',
      `The payload ${claim} is marked as JSON but cannot be parsed: ${messageOf(error)}`,
      'Another application may be writing to the same keys: use a unique Key Prefix.',
    );
  }
}

const MIB = 1024 * 1024;

async function reservePayloadMemory(redis: RedisClient, bytes: number): Promise<void> {
  const memory = await reserveMemory(redis, bytes);
  if (memory.kind === 'reserved') return;
  const [usedMib, limitMib] = [memory.used, memory.limit].map((each) => (each / MIB).toFixed(1));
  throw new UnavailableError(
    'blocked',
    `The payload was not stored: Redis uses ${usedMib} of ${limitMib} MiB (${memory.limitName}), and payloads are stored only up to ${MAX_SHARE * 100} %.`,
    `${STORE_ELSEWHERE}; or give Redis more memory.`,
  );
}
