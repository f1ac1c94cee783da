import { checkDepth, isDeep, STACK_LEVELS } from '../../base/core/depth';
import {
  messageOf,
  RejectedError,
  UnavailableError,
  ValidationError,
} from '../../base/core/errors';
import { type PayloadOptions, payloadSchema } from '../../base/domain/settings';
import { readSettings } from '../../base/core/validation';
import type { Json } from '../../base/core/json';
import { currentTime } from '../../base/core/time';
import type { RedisClient } from '../../base/redis/client';
import { MAX_SHARE, reserveMemory } from '../../base/redis/memory';
import { luaScript } from '../../base/redis/script';
import { lua } from '../../base/redis/scriptTypes';
import { claimId, isClaim, newClaim } from '../../base/messages/claims';

export { MAX_SHARE };

/** The payload size limit. It is low because Redis keeps all payloads in memory. */
export const MAX_PAYLOAD_BYTES = 1024 * 1024;

/** The hint in errors about a payload that cannot be stored in Redis. */
export const STORE_ELSEWHERE =
  'Store the data elsewhere, for example with the Postgres or S3 node, and dispatch its location as Ref';

const JSON_TYPE = 'application/json';

/** JSON is stored with the content type `application/json`; bytes with the given type, such as `application/pdf`. */
export type Payload = {
  /** References to other payloads that this payload mentions. Access to this payload also grants access to them. */
  readonly claims?: readonly string[] | undefined;
} & (
  | { readonly kind: 'json'; readonly value: Json }
  | {
      readonly kind: 'bytes';
      readonly bytes: Buffer;
      readonly contentType: string;
      /** The file name as supplied by the sender. It is not sanitised. */
      readonly fileName?: string | undefined;
    }
);

export interface StoredPayload {
  /** The reference to the stored payload, for use as a task's `ref`. */
  readonly claim: string;
  readonly bytes: number;
  readonly contentType: string;
  /** When the payload expires, as Unix time in ms by this process's clock. */
  readonly expiresAt: number;
}

export interface LoadedPayload {
  /** The decoded content. A file that contains JSON is parsed, and has the kind `json`. */
  readonly payload: Payload;
  /** The raw bytes and file name. Set for every payload that was stored as a file, including JSON files. */
  readonly file?: { readonly bytes: Buffer; readonly fileName: string | undefined } | undefined;
  readonly contentType: string;
  readonly bytes: number;
  /** The payload's remaining TTL. */
  readonly leftMs: number;
}

const storePayloadScript = luaScript(__dirname, 'storePayload', {
  keys: { payload: lua.key },
  args: {
    content: lua.bytes,
    contentType: lua.text,
    ttlMs: lua.numeral,
    claims: lua.optional(lua.text),
    isFile: lua.flag,
    fileName: lua.text,
  },
});

const extendPayloadTtlScript = luaScript(__dirname, 'extendPayloadTtl', {
  keys: { payload: lua.key },
  args: { minMs: lua.numeral },
});

/**
 * Stores a payload as a Redis hash with a TTL, under a new reference (claim).
 *
 * @throws ValidationError when the payload is not JSON or is too large, or the TTL is out of range
 * @throws UnavailableError while Redis is unavailable, or with code `blocked` when it has too little free memory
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

/** Like `storePayload`, but the caller enforces the size and memory limits, for example by throwing from `admit`. */
export async function writePayload(
  redis: RedisClient,
  payload: Payload,
  ttlMs: number,
  admit?: (bytes: number) => Promise<void>,
): Promise<StoredPayload> {
  const [content, contentType, fileName] =
    payload.kind === 'json'
      ? [Buffer.from(stringify(payload.value)), JSON_TYPE, '']
      : [payload.bytes, payload.contentType, payload.fileName ?? ''];
  const bytes = content.length;
  await admit?.(bytes);
  const claim = newClaim();
  const claims = payload.claims?.join(' ');
  const args = { content, contentType, ttlMs, claims, isFile: payload.kind !== 'json', fileName };
  await storePayloadScript.run(redis, { payload: keyOf(redis, claim) }, args);
  return { claim, bytes, contentType, expiresAt: currentTime() + ttlMs };
}

/** Throws a ValidationError if a payload is too large. */
export function checkPayloadSize(bytes: number): void {
  if (bytes <= MAX_PAYLOAD_BYTES) return;
  throw new ValidationError(
    'Payload',
    `is ${bytes} bytes; Redis stores at most ${MAX_PAYLOAD_BYTES}`,
    `${STORE_ELSEWHERE}.`,
  );
}

/**
 * Loads a payload without deleting it. Returns undefined if it was deleted, has expired or never existed.
 *
 * @throws ValidationError when the claim is malformed
 * @throws RejectedError `conflict` when the stored value is not in this package's format
 * @throws UnavailableError while Redis is unavailable
 */
export async function loadPayload(
  redis: RedisClient,
  claim: string,
): Promise<LoadedPayload | undefined> {
  const key = keyOf(redis, claim);
  const [content, type, name, more, leftMs] = await redis.ask(async (client) => {
    // Read the content and the TTL in one transaction, because the payload could expire between the two commands.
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
  // A payload is a file if it has a `name` field, even an empty one. Version 1.0 stored no names, so any non-JSON
  // content type also indicates a file.
  // @compat 1.0.0 data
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
 * Extends the TTL of payloads to at least `minMs`. Never shortens a TTL, and skips missing payloads and malformed
 * claims.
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
    keys.map((payload) =>
      extendPayloadTtlScript.run(redis, { payload }, { minMs: Math.ceil(minMs) }),
    ),
  );
}

function keyOf(redis: RedisClient, claim: string): string {
  return redis.keys.claim(claimId(claim));
}

function stringify(value: Json): string {
  checkDepth('Payload', value);
  let problem = 'is not JSON';
  try {
    // `JSON.stringify` returns undefined for a function or undefined, which n8n expressions can produce despite the
    // types.
    const text = JSON.stringify(value) as string | undefined;
    if (text !== undefined) return text;
  } catch (error) {
    problem = `is not JSON: ${messageOf(error)}`;
  }
  throw new ValidationError('Payload', problem, 'Use an object, array, string, number or boolean.');
}

/** Parses a JSON payload. Throws on malformed JSON, except that a malformed or too deep file yields undefined. */
function parse(content: Buffer, claim: string, isFile: boolean): Payload | undefined {
  try {
    const value = JSON.parse(content.toString('utf8')) as Json;
    return isFile && isDeep(value, STACK_LEVELS) ? undefined : { kind: 'json', value };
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

/** @throws UnavailableError `blocked` when Redis has too little free memory */
export async function reservePayloadMemory(redis: RedisClient, bytes: number): Promise<void> {
  const memory = await reserveMemory(redis, bytes);
  if (memory.kind === 'reserved') return;
  const [usedMib, limitMib] = [memory.used, memory.limit].map((each) => (each / MIB).toFixed(1));
  throw new UnavailableError(
    'blocked',
    `The payload was not stored: Redis uses ${usedMib} of ${limitMib} MiB (${memory.limitName}), and payloads are stored only up to ${MAX_SHARE * 100} %.`,
    `${STORE_ELSEWHERE}; or give Redis more memory.`,
  );
}
