import { randomUUID } from 'node:crypto';
import { Readable } from 'node:stream';
import { buffer } from 'node:stream/consumers';

import { RejectedError } from '../../../src/base/core/errors';
import type { FileSource, FileStore } from '../../../src/base/domain/files';
import { readAttachments } from '../../../src/engine/payloads/fileTransfer';
import type { AnyPlainRedis } from '../clients/plainRedis';

/** A file store in memory. */
export class MemoryFileStore implements FileStore {
  /** The contents by ID. An ID starts with its folder. */
  readonly files = new Map<string, Buffer>();
  /** Called before each file is written. It may throw, or never return. */
  beforePut: (() => unknown) | undefined;

  constructor(readonly installation = 'test') {}

  get contents(): string[] {
    return [...this.files.values()].map(String).sort();
  }

  async put(folder: string, content: Readable): Promise<string> {
    await this.beforePut?.();
    const id = `${folder}/secret-${randomUUID()}`;
    this.files.set(id, await buffer(content));
    return id;
  }

  async open(id: string): Promise<Readable> {
    const content = this.files.get(id);
    if (!content) throw new RejectedError('not_found', 'No such file.', '');
    return Readable.from(content);
  }

  async remove(folder: string): Promise<void> {
    for (const id of this.files.keys()) if (id.startsWith(folder)) this.files.delete(id);
  }
}

export const fileOf = (content: string, more: Partial<FileSource> = {}): FileSource => ({
  field: 'data',
  fileName: 'a.txt',
  mimeType: 'text/plain',
  size: async () => Buffer.byteLength(content),
  open: async () => Readable.from(Buffer.from(content)),
  ...more,
});

/** Builds the files of a task. A string is the content of a file in the field `data`. */
export const attached = (store: FileStore, ...files: (string | FileSource)[]) =>
  readAttachments(
    store,
    files.map((file) => (typeof file === 'string' ? fileOf(file) : file)),
  );

/**
 * Simulates the passing of `withinMs` for files: deletes the payloads that have no more than that left, makes the checks
 * due that fall into that time, and wakes the sweep.
 *
 * @returns the folders of the deleted payloads
 */
export async function expirePayloadsSoon(keys: AnyPlainRedis, withinMs: number): Promise<string[]> {
  const { client, prefix } = keys;
  const expired = [];
  for (const folder of await client.hkeys(`${prefix}:1:{files}:folders`)) {
    const payload = `${prefix}:1:{${folder}}:claim`;
    if ((await client.pttl(payload)) > withinMs) continue;
    await client.del(payload);
    expired.push(folder);
  }
  for (const checks of (await keys.keys()).filter((key) => key.includes('{files}:checks:'))) {
    for (const folder of await client.zrangebyscore(checks, 0, Date.now() + withinMs + 1000))
      await client.zadd(checks, 'XX', 0, folder);
    await client.publish(checks, '');
  }
  return expired;
}
