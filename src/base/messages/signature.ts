import { createHmac, type KeyObject, timingSafeEqual } from 'node:crypto';

import { jsonIn } from '../core/json';
import type { Delivery, Headers, Outgoing } from '../domain/message';
import { HEADER, OWN_PREFIX } from '../domain/names';

/** Encodes a value as an opaque string that can be passed through a workflow. */
export function encodeToken(value: unknown): string {
  return Buffer.from(JSON.stringify(value)).toString('base64url');
}

/** Reverses `encodeToken`. Returns undefined for a malformed token. */
export function decodeToken(text: string): unknown {
  return jsonIn(Buffer.from(text, 'base64url').toString());
}

/** A secret shared by all processes that use the same Redis. */
export interface SigningKey {
  readonly id: string;
  readonly secret: KeyObject;
}

/** Signing keys by key ID. */
export type SigningKeys = ReadonlyMap<string, SigningKey>;

/**
 * Signs the body, the idempotency key and this package's own headers with HMAC-SHA-256 (RFC 2104). The result is stored
 * in the `x-swarm-signature` header as `<key ID>.<signature>`.
 */
export function signedMessage(message: Outgoing, key: SigningKey): Outgoing {
  const headers = { ...message.headers, [HEADER.signature]: undefined };
  const signature = `${key.id}.${macOf(key, textOf(headers), message.body)}`;
  return { ...message, headers: { ...headers, [HEADER.signature]: signature } };
}

/** Returns the ID of the key that a message claims to be signed with. */
export function signerIn({ headers }: Delivery): string | undefined {
  const signature = headers[HEADER.signature];
  return typeof signature === 'string' ? signature.slice(0, signature.indexOf('.')) : undefined;
}

/**
 * Strips this package's own headers unless the message has a valid signature.
 *
 * The message is then also given an empty list of the stored payloads that it may load. Omitting the list would be
 * unsafe: retries are signed, and a signed message without a list counts as a version 1.0 task, which may load any
 * payload that it references.
 *
 * @compat 1.0.0 data
 */
export function withoutForgedHeaders(delivery: Delivery, keys: SigningKeys): Delivery {
  const { body } = delivery;
  const key = keys.get(signerIn(delivery) ?? '');
  const { [HEADER.signature]: signature, ...signed } = delivery.headers;
  if (key && isSame(signature, `${key.id}.${macOf(key, textOf(signed), body)}`)) return delivery;
  return withoutOwnHeaders(delivery);
}

export function withoutOwnHeaders(delivery: Delivery): Delivery {
  const others = Object.entries(delivery.headers).filter(([name]) => !isOwn(name));
  return { ...delivery, headers: { ...Object.fromEntries(others), [HEADER.rights]: '[]' } };
}

/** Appends a signature to a string. The string must not contain a dot. */
export function signedText(text: string, key: SigningKey): string {
  return `${text}.${key.id}.${macOf(key, text)}`;
}

/** Returns the ID of the key that a string claims to be signed with; empty if it is unsigned. */
export function signerOfText(signed: string): string {
  return signed.split('.')[1] ?? '';
}

/** Returns whether a string has a valid signature from one of these keys. */
export function isSignedText(signed: string, keys: SigningKeys): boolean {
  const [text = ''] = signed.split('.');
  const key = keys.get(signerOfText(signed));
  return key !== undefined && isSame(signed, signedText(text, key));
}

const isOwn = (name: string): boolean => name.startsWith(OWN_PREFIX);

/**
 * Serialises the headers to be signed. Names and values are length-prefixed, so that different headers never produce
 * the same string.
 */
function textOf(headers: Headers): string {
  return Object.keys(headers)
    .filter((name) => isOwn(name) || name === HEADER.idempotencyKey)
    .filter((name) => headers[name] !== undefined)
    .sort()
    .flatMap((name) => [name, textIn(headers[name])])
    .map((part) => `${Buffer.byteLength(part)} ${part}`)
    .join('');
}

/**
 * Converts a header value to a string. Returns '' if the conversion throws, as it can for an AMQP table from a
 * third-party publisher.
 */
function textIn(value: unknown): string {
  try {
    return String(value);
  } catch {
    return '';
  }
}

function macOf({ secret }: SigningKey, text: string, body?: Buffer): string {
  const mac = createHmac('sha256', secret).update(text);
  return (body ? mac.update(body) : mac).digest('base64url');
}

function isSame(given: unknown, made: string): boolean {
  if (typeof given !== 'string') return false;
  const [one, other] = [Buffer.from(given), Buffer.from(made)];
  return one.length === other.length && timingSafeEqual(one, other);
}
