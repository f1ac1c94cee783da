import { createHash } from 'node:crypto';
import { Readable } from 'node:stream';
import { finished } from 'node:stream/promises';

import { sum } from '../../base/core/format';
import { Semaphore } from '../../base/core/semaphore';
import { MINUTE_MS } from '../../base/core/time';
import {
  type Attachments,
  digestOfFiles,
  type FileContent,
  type FileSource,
  type FileStore,
} from '../../base/domain/files';

/** How many small files a process copies at a time. */
export const FILES_AT_ONCE = 4;
const BYTES_PER_PERMIT = 8 * 1024 * 1024;

/** n8n's database mode holds a file in memory several times over, so a large file is copied alone. */
const transfers = new Semaphore(FILES_AT_ONCE, 2 * MINUTE_MS);

/** Streams a file into `consume`, and hashes it on the way. All copies of a process share one limit. */
export async function transfer<T>(
  file: Pick<FileSource, 'size' | 'open'>,
  consume: (content: Readable) => Promise<T>,
): Promise<FileContent & { readonly result: T }> {
  const weight = Math.min(FILES_AT_ONCE, 1 + Math.floor((await file.size()) / BYTES_PER_PERMIT));
  return await transfers.run(async () => {
    const [source, hash] = [await file.open(), createHash('sha256')];
    let bytes = 0;
    async function* chunks(): AsyncGenerator<Buffer> {
      for await (const chunk of source as AsyncIterable<Buffer>) {
        hash.update(chunk);
        bytes += chunk.length;
        yield chunk;
      }
    }
    try {
      const result = await consume(Readable.from(chunks(), { objectMode: false }));
      return { result, bytes, sha256: hash.digest('hex') };
    } finally {
      source.destroy();
    }
  }, weight);
}

/**
 * Hashes the files of a task, whose fingerprint is needed before anything is stored.
 *
 * @param known the contents of files that were hashed before, by `FileSource.key`. New ones are added.
 */
export async function readAttachments(
  store: FileStore,
  files: readonly FileSource[],
  known: Record<string, FileContent> = {},
): Promise<Attachments> {
  const hashed = [];
  for (const file of files) {
    const { key } = file;
    const { bytes, sha256 } =
      (key && known[key]) || (await transfer(file, (content) => finished(content.resume())));
    if (key) known[key] = { bytes, sha256 };
    hashed.push({ ...file, bytes, sha256, size: () => Promise.resolve(bytes) });
  }
  const bytes = sum(hashed.map((file) => file.bytes));
  return { store, files: hashed, bytes, sha256: digestOfFiles(hashed) };
}
