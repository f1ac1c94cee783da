import { createCipheriv, createDecipheriv, createHmac, randomBytes } from 'node:crypto';
import { deflateRawSync, inflateRawSync } from 'node:zlib';

import type { TaskName } from '../../../base/domain/task';

/*
 * Encrypts the segments of a journal. A sealed segment is a format byte, a nonce, an authentication tag, and JSON under
 * AES-256-GCM.
 */

const CIPHER = 'aes-256-gcm';
const [PLAIN, DEFLATED] = [1, 2];
const [NONCE_END, TAG_END] = [13, 29];
/** Setting up zlib costs more than it saves on a shorter text. */
const MIN_DEFLATED = 1024;

/** Each task has its own key, so that a journal cannot be read as that of another task. */
export const sealKeyOf = (secret: string, { queueId, key }: TaskName): Buffer =>
  createHmac('sha256', secret)
    .update(JSON.stringify(['steps', queueId, key]))
    .digest();

export function seal(key: Buffer, value: object): Buffer {
  const text = Buffer.from(JSON.stringify(value));
  const format = text.length < MIN_DEFLATED ? PLAIN : DEFLATED;
  const nonce = randomBytes(NONCE_END - 1);
  const cipher = createCipheriv(CIPHER, key, nonce);
  const body = cipher.update(format === PLAIN ? text : deflateRawSync(text, { level: 1 }));
  const rest = cipher.final();
  return Buffer.concat([Buffer.of(format), nonce, cipher.getAuthTag(), body, rest]);
}

/** @throws Error if the key is wrong, the segment is damaged, or a later release has written it in another format */
export function unseal(key: Buffer, sealed: Buffer): unknown {
  const [format] = sealed;
  if (format !== PLAIN && format !== DEFLATED) throw new Error('The format is unknown');
  const cipher = createDecipheriv(CIPHER, key, sealed.subarray(1, NONCE_END));
  cipher.setAuthTag(sealed.subarray(NONCE_END, TAG_END));
  const body = Buffer.concat([cipher.update(sealed.subarray(TAG_END)), cipher.final()]);
  return JSON.parse((format === PLAIN ? body : inflateRawSync(body)).toString());
}
