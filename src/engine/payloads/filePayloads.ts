import { Readable } from 'node:stream';
import { buffer } from 'node:stream/consumers';

import { RejectedError, ValidationError } from '../../base/core/errors';
import { byteSize, sum } from '../../base/core/format';
import { sha256 } from '../../base/core/sha256';
import { currentTime, DAY_MS, HOUR_MS, MINUTE_MS } from '../../base/core/time';
import { readSettings } from '../../base/core/validation';
import {
  checkFileLimits,
  type FileContent,
  type FileInfo,
  type FileSource,
  type FileStore,
  infoOf,
  nameOfFile,
} from '../../base/domain/files';
import { type PayloadOptions, payloadSchema } from '../../base/domain/settings';
import { claimId, isClaim, newClaim } from '../../base/messages/claims';
import type { RedisClient } from '../../base/redis/client';
import { luaScript } from '../../base/redis/script';
import { lua } from '../../base/redis/scriptTypes';
import { checkFolderIn, deleteFolder, listFolder } from './fileSweep';
import { transfer } from './fileTransfer';
import { MAX_PAYLOAD_BYTES, reservePayloadMemory, type StoredPayload } from './payloads';

/*
 * The files of one task, result or journal are one payload. Its Redis hash lists them, and their bytes are in the host's
 * file store. It has a claim, grants and a TTL like any payload, and `fileSweep.ts` deletes the bytes once it is gone.
 *
 * Only this module writes a file's ID to a payload, so no sender can name a file of the store.
 */

/** A file in a payload. It has `base64` instead of `id` if the host has no file store. */
interface StoredFile extends FileInfo, FileContent {
  readonly id?: string;
  readonly base64?: string;
}

export interface FilePayload {
  readonly claim: string;
  readonly installation: string;
  readonly files: readonly StoredFile[];
  /** The payload's remaining TTL. */
  readonly leftMs: number;
}

export interface FileLifetime {
  readonly ttlMs: number;
  /** The number of tasks that get the payload, if it is known. The TTL is cut short once all have released it. */
  readonly users?: number | undefined;
  /** A Redis key that the payload depends on. The sweep deletes the payload once that key is gone. */
  readonly follows?: string | undefined;
}

/**
 * How long files wait for a task that will release them. The task's end normally deletes them long before, so this
 * matters only if the queue is paused for months, or was purged.
 */
export const QUEUED_MS = 90 * DAY_MS;
/** The TTL of files that nothing references yet. If their process crashes, nobody extends it. */
export const UNREFERENCED_MS = HOUR_MS;
/** How long a payload outlives its last user, in which an attempt that has timed out may still be copying it. */
const GRACE_MS = 5 * MINUTE_MS;

const storeFilesScript = luaScript(__dirname, 'storeFiles', {
  keys: { payload: lua.key },
  args: {
    files: lua.text,
    installation: lua.text,
    ttlMs: lua.numeral,
    users: lua.optional(lua.numeral),
    follows: lua.optional(lua.text),
  },
});

const takeFilesScript = luaScript(__dirname, 'takeFiles', {
  keys: { payload: lua.key },
  args: { user: lua.text, revivesForMs: lua.optional(lua.numeral) },
  reply: lua.reply<0 | 1>(),
});

const releaseFilesScript = luaScript(__dirname, 'releaseFiles', {
  keys: { payload: lua.key },
  args: { user: lua.text, unlessTaken: lua.flag },
  constants: { GRACE_MS },
  reply: lua.reply<string>(),
});

const keysOf = (redis: RedisClient, claim: string) => ({
  payload: redis.keys.claim(claimId(claim)),
});

/**
 * Copies files into a new payload, and returns its claim. Leaves nothing behind if it fails.
 *
 * @throws ValidationError if the files exceed a limit
 * @throws RejectedError `not_found` if a file is missing
 * @throws UnavailableError while Redis or the file store is unavailable
 */
export async function storeFiles(
  redis: RedisClient,
  store: FileStore,
  sources: readonly FileSource[],
  lifetime: FileLifetime,
): Promise<string> {
  await checkFileLimits(sources);
  const [claim, { installation }] = [newClaim(), store];
  const folder = claimId(claim);
  const files: StoredFile[] = [];
  const ids = () => files.flatMap(({ id }) => id ?? []);
  await listFolder(redis, folder, { installation, bytes: 0, ids: [] });
  try {
    for (const source of sources) {
      const { result: id, ...content } = await transfer(source, (all) => store.put(folder, all));
      const place = id === undefined ? await inline(redis, source, [...files, content]) : { id };
      files.push({ ...infoOf(source), ...content, ...place });
    }
    const bytes = sum(files.map((file) => file.bytes));
    await listFolder(redis, folder, { installation, bytes, ids: ids() }, lifetime.ttlMs);
    const args = { ...lifetime, installation, files: JSON.stringify(files) };
    await storeFilesScript.run(redis, keysOf(redis, claim), args);
    return claim;
  } catch (error) {
    // Ignore errors, because the sweep deletes the folder too.
    await deleteFolder(redis, store, folder, ids()).catch(() => undefined);
    throw error;
  }
}

/** Like `storePayload`, for a file that is too large for Redis. */
export async function storeLargeFile(
  redis: RedisClient,
  store: FileStore,
  file: FileSource,
  options: PayloadOptions,
): Promise<StoredPayload> {
  const { ttlMs } = readSettings(payloadSchema, options);
  const claim = await storeFiles(redis, store, [file], { ttlMs });
  return {
    claim,
    bytes: await file.size(),
    contentType: file.mimeType,
    expiresAt: currentTime() + ttlMs,
  };
}

/** @param all the payload's files so far, including `source` */
async function inline(
  redis: RedisClient,
  source: FileSource,
  all: readonly FileContent[],
): Promise<{ readonly base64: string }> {
  const bytes = sum(all.map((file) => file.bytes));
  if (bytes > MAX_PAYLOAD_BYTES) {
    throw new ValidationError(
      'Files',
      `are too large: ${byteSize(bytes)}, and without n8n's file store the limit is ${byteSize(MAX_PAYLOAD_BYTES)}`,
      'Set N8N_DEFAULT_BINARY_DATA_MODE to filesystem, or in queue mode to database.',
    );
  }
  const base64 = (await buffer(await source.open())).toString('base64');
  await reservePayloadMemory(redis, base64.length);
  return { base64 };
}

/** Returns undefined if the claim is malformed, or its payload is gone or holds no files. */
export async function readFilePayload(
  redis: RedisClient,
  claim: string,
): Promise<FilePayload | undefined> {
  if (!isClaim(claim)) return undefined;
  const { payload } = keysOf(redis, claim);
  const [[files, installation], leftMs] = await redis.ask((client) =>
    Promise.all([client.hmget(payload, 'files', 'installation'), client.pttl(payload)]),
  );
  if (!files || leftMs === -2) return undefined;
  return {
    claim,
    installation: installation ?? '',
    files: JSON.parse(files) as StoredFile[],
    leftMs,
  };
}

/** A file of a payload. Its content is known, so a copy can be checked. */
export type PayloadFile = FileSource & FileContent;

/**
 * Returns the files of payloads, in order.
 *
 * @throws RejectedError `not_found` if a payload is gone; from a file's `open`, if the file store lacks that file
 */
export async function openFiles(
  redis: RedisClient,
  store: FileStore,
  claims: readonly string[],
): Promise<PayloadFile[]> {
  const payloads = await Promise.all(claims.map((claim) => readFilePayload(redis, claim)));
  return payloads.flatMap((payload) => {
    if (!payload)
      throw new RejectedError('not_found', FILES_GONE, 'Run the workflow that sent them again.');
    return filesOfPayload(store, payload);
  });
}

export function filesOfPayload(
  store: FileStore,
  { installation, files }: FilePayload,
): PayloadFile[] {
  return files.map(({ id, base64 = '', bytes, sha256: content, ...file }) => ({
    ...infoOf(file),
    bytes,
    sha256: content,
    key: content,
    size: () => Promise.resolve(bytes),
    async open() {
      if (id === undefined) return Readable.from(Buffer.from(base64, 'base64'));
      return await store.open(id).catch((error: unknown) => {
        throw isMissingFile(error) ? notInStore(file, installation !== store.installation) : error;
      });
    },
  }));
}

export const FILES_GONE =
  'The files have expired or were deleted, or Redis has lost their payload.';

export const isMissingFile = (error: unknown): error is RejectedError =>
  error instanceof RejectedError && error.code === 'not_found';

function notInStore(file: FileInfo, isForeign: boolean): RejectedError {
  const [problem, hint] = isForeign
    ? [
        'is in the file store of another n8n installation',
        'Run both workflows in one installation, or keep the file in your own storage and send its location.',
      ]
    : [
        "is not in this process's file store",
        'All n8n processes need the same storage: in queue mode, set N8N_DEFAULT_BINARY_DATA_MODE to database, or share the folder. If the file was deleted there, send it again.',
      ];
  return new RejectedError('not_found', `The file ${nameOfFile(file)} ${problem}.`, hint);
}

/**
 * Streams a payload's file into `consume`.
 *
 * @throws RejectedError `not_found` if the file is missing, or is no longer what was stored
 */
export async function copyFile<T>(
  file: PayloadFile,
  consume: (content: Readable) => Promise<T>,
): Promise<T> {
  const copy = await transfer(file, consume);
  if (copy.sha256 === file.sha256) return copy.result;
  const problem = `The file ${nameOfFile(file)} has changed in n8n's file store since it was sent.`;
  throw new RejectedError('not_found', problem, 'Check the storage, and send the file again.');
}

const userOf = (key: string): string => sha256(key).slice(0, 20);

/**
 * Notes that a trigger has accepted a message of the task `key` with these payloads. Returns whether it is the first to
 * do so.
 *
 * @param hasLease whether the task will use this message, in which case an earlier release is undone
 */
export async function takeFiles(
  redis: RedisClient,
  claims: readonly string[],
  key: string,
  hasLease: boolean,
): Promise<boolean> {
  const args = { user: userOf(key), revivesForMs: hasLease ? QUEUED_MS : undefined };
  const take = (claim: string) => takeFilesScript.run(redis, keysOf(redis, claim), args);
  return (await Promise.all(claims.filter(isClaim).map(take))).every((isFirst) => isFirst === 1);
}

/** Notes that the task `key` no longer needs these payloads. Idempotent. */
export async function releaseFiles(
  redis: RedisClient,
  claims: readonly string[],
  key: string,
  { unlessTaken = false } = {},
): Promise<void> {
  const release = async (claim: string) => {
    const args = { user: userOf(key), unlessTaken };
    const installation = await releaseFilesScript.run(redis, keysOf(redis, claim), args);
    if (installation !== '') await checkFolderIn(redis, installation, claimId(claim), GRACE_MS);
  };
  await Promise.all(claims.filter(isClaim).map(release));
}
