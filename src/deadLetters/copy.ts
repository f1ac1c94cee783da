/**
 * The copy of a dead letter that is kept when it is discarded. `body` and `headers` are for reading: they are decoded, and
 * their callback URLs are masked. `original` has what is needed to send the task again.
 */
import type { Json, JsonObject } from '../core/json';
import { escapeControls } from '../core/text';
import type { Delivery, MessageProperties } from '../domain/message';
import { HEADER } from '../domain/names';
import { isDeep } from '../domain/reference';
import { quoteLongIds } from '../messages/body';
import { claimsIn, isClaim } from '../messages/claims';
import { loadPayload } from '../payloads/payloads';
import type { WithRedis } from '../redis/client';
import { signerOf } from '../redis/signingKeys';
import { DEEP, type DeadLetter } from './deadLetter';

export interface OriginalMessage {
  /** The bytes as they were sent, also when they are compressed. */
  readonly body_base64: string;
  /** A value that JSON cannot express is `{"!": type, "value": text}`. */
  readonly headers: JsonObject;
  readonly properties: MessageProperties;
  /** Stored payloads by claim. Null for a payload that is not in the copy. */
  readonly payloads?: Readonly<Record<string, StoredPayload | null>>;
}

/** A JSON value, or a file. */
type StoredPayload = { readonly content_type: string } & (
  { readonly value: Json } | { readonly file_name?: string | undefined; readonly base64: string }
);

export interface DeadLetterCopy extends DeadLetter {
  readonly original: OriginalMessage;
}

/**
 * @param withRedis adds the stored payloads
 * @throws UnavailableError when the message has payloads and Redis is unavailable
 */
export async function readOriginal(
  delivery: Delivery,
  withRedis?: WithRedis,
): Promise<OriginalMessage> {
  const claims = claimsIn(delivery.headers).filter(isClaim);
  const headers = Object.entries(delivery.headers).map(([name, value]) => [
    name,
    name === HEADER.callbacks ? encodeRecipients(value) : encodeHeader(value),
  ]);
  const payloads: Record<string, StoredPayload | null> = {};
  for (const claim of claims) {
    payloads[claim] = withRedis ? await readPayload(withRedis, delivery, claim) : null;
  }
  return {
    body_base64: delivery.body.toString('base64'),
    headers: Object.fromEntries(headers) as JsonObject,
    properties: delivery.properties,
    ...(claims.length > 0 && { payloads }),
  };
}

const tagged = (type: string, value: string) => ({ '!': type, value });

/** Encoded like the body, so that a token does not show on a screen. */
function encodeRecipients(value: unknown): Json {
  const encode = (one: unknown) =>
    typeof one === 'string'
      ? tagged('utf8_base64', Buffer.from(one).toString('base64'))
      : encodeHeader(one);
  return Array.isArray(value) ? value.map(encode) : encode(value);
}

function encodeHeader(header: unknown): Json {
  function encode(this: Record<string, unknown>, name: string, value: unknown) {
    const given = this[name];
    if (Buffer.isBuffer(given)) return tagged('base64', given.toString('base64'));
    if (Object.is(given, -0)) return tagged('double', '-0');
    const isFinite = typeof given !== 'number' || Number.isFinite(given);
    return isFinite ? value : tagged('double', String(given));
  }
  try {
    const text = JSON.stringify(header, encode);
    const json = JSON.parse(text) as Json;
    return isDeep(json) ? tagged('json', text) : json;
  } catch {
    // The stack overflowed.
    return DEEP;
  }
}

async function readPayload(
  withRedis: WithRedis,
  delivery: Delivery,
  claim: string,
): Promise<StoredPayload | null> {
  const loaded = await withRedis(async (redis) => {
    // Anyone may write to a dead-letter queue, and must not get the payloads of others that way.
    const { headers } = await signerOf(redis).verified(delivery);
    return claimsIn(headers).includes(claim) ? await loadPayload(redis, claim) : undefined;
  });
  if (!loaded) return null;
  const { payload, file, contentType: content_type } = loaded;
  if (file)
    return { content_type, file_name: file.fileName, base64: file.bytes.toString('base64') };
  return { content_type, value: payload.kind === 'json' ? payload.value : null };
}

/** JSON that is safe for a terminal, with the numbers of the body as they were written. */
export function formatDeadLetterJson(deadLetter: DeadLetter, indent?: number): string {
  const { body_json: exact, ...fields } = deadLetter;
  if (exact === undefined) return `${escapeControls(JSON.stringify(fields, null, indent))}\n`;
  const json = JSON.stringify({ ...fields, body: undefined }, null, indent);
  const separator = indent ? `,\n${' '.repeat(indent)}"body": ` : ',"body":';
  const start = json.slice(0, -1).trimEnd();
  return `${escapeControls(start + separator + quoteLongIds(exact))}${indent ? '\n' : ''}}\n`;
}
