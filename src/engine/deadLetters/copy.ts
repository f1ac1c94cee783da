/**
 * Builds the backup copy that is saved when a dead letter is discarded. `body` and `headers` are for display: they are
 * decoded, and callback URLs are masked. `original` holds the raw message, from which the task can be sent again.
 */
import { isDeep } from '../../base/core/depth';
import type { Json, JsonObject } from '../../base/core/json';
import { escapeControls } from '../../base/core/text';
import type { Delivery, MessageProperties } from '../../base/domain/message';
import { HEADER } from '../../base/domain/names';
import { quoteLongIds } from '../../base/messages/body';
import { claimsIn, isClaim } from '../../base/messages/claims';
import type { WithRedis } from '../../base/redis/client';
import { signerOf } from '../../base/redis/signingKeys';
import { loadPayload } from '../payloads/payloads';
import { DEEP, type DeadLetter } from './deadLetter';

export interface OriginalMessage {
  /** The body exactly as it was sent. A compressed body stays compressed. */
  readonly body_base64: string;
  /** The AMQP headers. A value that JSON cannot represent is encoded as `{"!": type, "value": string}`. */
  readonly headers: JsonObject;
  readonly properties: MessageProperties;
  /** The task's stored payloads, keyed by claim (payload reference). Null if a payload could not be included. */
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
 * Converts a delivery to a JSON form from which the message can be published again.
 *
 * @param withRedis if given, the payloads that the message refers to are loaded from Redis and included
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

/** Base64-encodes callback recipients, so that a token in a callback URL is not readable on screen. */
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
    // The header is nested so deeply that serialising it overflowed the stack.
    return DEEP;
  }
}

async function readPayload(
  withRedis: WithRedis,
  delivery: Delivery,
  claim: string,
): Promise<StoredPayload | null> {
  const loaded = await withRedis(async (redis) => {
    // Verify the signature first. Otherwise a publisher could obtain another task's payload by sending a message with a
    // forged header to the dead-letter queue.
    const { headers } = await signerOf(redis).verified(delivery);
    return claimsIn(headers).includes(claim) ? await loadPayload(redis, claim) : undefined;
  });
  if (!loaded) return null;
  const { payload, file, contentType: content_type } = loaded;
  if (file)
    return { content_type, file_name: file.fileName, base64: file.bytes.toString('base64') };
  return { content_type, value: payload.kind === 'json' ? payload.value : null };
}

/** Formats a dead letter as JSON that is safe to print to a terminal. Numbers in the body keep their exact digits. */
export function formatDeadLetterJson(deadLetter: DeadLetter, indent?: number): string {
  const { body_json: exact, ...fields } = deadLetter;
  if (exact === undefined) return `${escapeControls(JSON.stringify(fields, null, indent))}\n`;
  const json = JSON.stringify({ ...fields, body: undefined }, null, indent);
  const separator = indent ? `,\n${' '.repeat(indent)}"body": ` : ',"body":';
  const start = json.slice(0, -1).trimEnd();
  return `${escapeControls(start + separator + quoteLongIds(exact))}${indent ? '\n' : ''}}\n`;
}
