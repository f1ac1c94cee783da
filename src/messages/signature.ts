import { createHmac, type KeyObject, timingSafeEqual } from 'node:crypto';

import type { Delivery, Headers, Outgoing } from '../domain/message';
import { HEADER, OWN_PREFIX } from '../domain/names';

/** Writes a value as an opaque text that can be passed through a workflow. */
export function encodeToken(value: unknown): string {
  return Buffer.from(JSON.stringify(value)).toString('base64url');
}

/** Undefined when `encodeToken` did not write the text. */
export function decodeToken(text: string): unknown {
  try {
    return JSON.parse(Buffer.from(text, 'base64url').toString());
  } catch {
    return undefined;
  }
}

/** A secret shared by all processes that use the same Redis. */
export interface SigningKey {
  readonly id: string;
  readonly secret: KeyObject;
}

/** By their ids. */
export type SigningKeys = ReadonlyMap<string, SigningKey>;

/**
 * Signs the body, the idempotency key and the headers that only this package writes, with HMAC-SHA-256 (RFC 2104). The
 * header `x-swarm-signature` has the id of the secret, a dot and the signature.
 */
export function signedMessage(message: Outgoing, key: SigningKey): Outgoing {
  const headers = { ...message.headers, [HEADER.signature]: undefined };
  const signature = `${key.id}.${macOf(key, textOf(headers), message.body)}`;
  return { ...message, headers: { ...headers, [HEADER.signature]: signature } };
}

/** Id of the secret that a message claims to be signed with. */
export function signerIn({ headers }: Delivery): string | undefined {
  const signature = headers[HEADER.signature];
  return typeof signature === 'string' ? signature.slice(0, signature.indexOf('.')) : undefined;
}

/**
 * Removes the headers that only this package writes, unless the signature of the message is valid. An untrusted publisher
 * passes on no grants, and a header says so: this package signs the next message of the task.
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

/** Appends a signature to a text, which must not contain a dot. */
export function signedText(text: string, key: SigningKey): string {
  return `${text}.${key.id}.${macOf(key, text)}`;
}

/** Id of the secret that a text claims to be signed with; empty for an unsigned text. */
export function signerOfText(signed: string): string {
  return signed.split('.')[1] ?? '';
}

/** Whether the text has a valid signature of one of these secrets. */
export function isSignedText(signed: string, keys: SigningKeys): boolean {
  const [text = ''] = signed.split('.');
  const key = keys.get(signerOfText(signed));
  return key !== undefined && isSame(signed, signedText(text, key));
}

const isOwn = (name: string): boolean => name.startsWith(OWN_PREFIX);

/**
 * The headers to sign, as one text. Each name and value follows its length, so that different headers never give the
 * same text.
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

/** This package writes no tables. A table from another publisher may not be convertible to a string. */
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
