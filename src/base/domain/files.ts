import type { Readable } from 'node:stream';

import { ValidationError } from '../core/errors';
import { byteSize, figure, sum } from '../core/format';
import { sha256 } from '../core/sha256';

/** Where a file belongs on its item, and what n8n knows about it. All names are the sender's text, and never a path. */
export interface FileInfo {
  /** The name of the binary field. */
  readonly field: string;
  /** The file's place in the item's JSON, if n8n's combined binary mode had it outside `_files`. */
  readonly path?: readonly (string | number)[] | undefined;
  /** In a result of several items, the index of the file's item. */
  readonly item?: number | undefined;
  readonly mimeType: string;
  readonly fileName?: string | undefined;
  readonly fileExtension?: string | undefined;
  readonly directory?: string | undefined;
}

export interface FileContent {
  readonly bytes: number;
  readonly sha256: string;
}

/** A file that can be copied. */
export interface FileSource extends FileInfo {
  /** Equal for sources that are known to have the same content. */
  readonly key?: string | undefined;
  size(): Promise<number>;
  open(): Promise<Readable>;
}

/**
 * The host's storage for files. Its IDs are secrets, because whoever has one can read the file.
 *
 * Methods throw RejectedError `not_found` for a missing file, and UnavailableError if the storage fails.
 */
export interface FileStore {
  /** Names the installation whose processes share this storage. */
  readonly installation: string;
  /** @returns the file's ID, or undefined if the host has no storage */
  put(folder: string, content: Readable): Promise<string | undefined>;
  open(id: string): Promise<Readable>;
  /** Deletes a folder, including files whose IDs are unknown. Idempotent. */
  remove(folder: string, ids: readonly string[]): Promise<void>;
}

/** The files of a task that has not been sent yet. Tasks that are given the same object share one stored copy. */
export interface Attachments {
  readonly store: FileStore;
  readonly files: readonly FileSource[];
  readonly bytes: number;
  /** The hash of all files, from `digestOfFiles`. */
  readonly sha256: string;
}

/** One task or result may have `MAX_FILES` files, with `MAX_FILE_BYTES` in total. */
export const MAX_FILES = 1000;
export const MAX_FILE_BYTES = 1024 ** 3;

/** @throws ValidationError if there are too many files, or they are too large */
export async function checkFileLimits(files: readonly FileSource[]): Promise<void> {
  if (files.length > MAX_FILES) {
    throw new ValidationError(
      'Files',
      `are too many: ${figure(files.length)}, and the limit is ${figure(MAX_FILES)}`,
      'Spread them over several items, for example with Split Out.',
    );
  }
  const bytes = sum(await Promise.all(files.map((file) => file.size())));
  if (bytes <= MAX_FILE_BYTES) return;
  throw new ValidationError(
    'Files',
    `are too large: ${byteSize(bytes)}, and the limit is ${byteSize(MAX_FILE_BYTES)}`,
    'Spread them over several items, or keep them in your own storage and send their location as Ref.',
  );
}

/** n8n's Webhook node names a file with a new UUID if the request has no name for it. */
const GENERATED_NAME = /^[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}$/;

/** Returns a hash of the files' fields, names, types and contents, in any order. */
export function digestOfFiles(files: readonly (FileInfo & FileContent)[]): string {
  const lines = files.map(({ field, fileName = '', mimeType, sha256: content }) =>
    JSON.stringify([field, fileName.replace(GENERATED_NAME, ''), mimeType, content]),
  );
  return sha256(lines.sort().join('\n'));
}

/** Copies only the fields of `FileInfo`, so that neither an ID nor content goes with them. */
export function infoOf(file: FileInfo): FileInfo {
  const { field, path, item, mimeType, fileName, fileExtension, directory } = file;
  return { field, path, item, mimeType, fileName, fileExtension, directory };
}

/** Renames fields that an earlier file has too: `data`, `data_1`, `data_2`. */
export function withDistinctFields<File extends FileInfo>(files: readonly File[]): File[] {
  const [given, used] = [new Set(files.map(({ field }) => field)), new Set<string>()];
  return files.map((file) => {
    let { field } = file;
    for (let n = 1; used.has(field) || (field !== file.field && given.has(field)); n += 1)
      field = `${file.field}_${n}`;
    used.add(field);
    return field === file.field ? file : { ...file, field, path: undefined };
  });
}

export const nameOfFile = ({ fileName, field }: FileInfo): string =>
  JSON.stringify(fileName ?? field);
