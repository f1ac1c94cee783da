import { chunksOf } from '../../base/core/chunks';
import { sum } from '../../base/core/format';
import type { Job } from '../../base/core/jobs';
import { currentTime, DAY_MS, HOUR_MS, MINUTE_MS } from '../../base/core/time';
import type { FileStore } from '../../base/domain/files';
import type { RedisClient } from '../../base/redis/client';
import { DueSet } from '../../base/redis/dueSet';
import { luaScript } from '../../base/redis/script';
import { lua } from '../../base/redis/scriptTypes';

/*
 * Each payload of files has one folder in the file store, named like the payload. Redis lists a folder before its first
 * file is written, so that it is also deleted after a crash.
 *
 * A folder is deleted only once its payload is gone. An expired payload never returns, so a deletion cannot race an extension.
 */

interface FolderEntry {
  readonly installation: string;
  readonly bytes: number;
  /** Empty until all files are written. */
  readonly ids: readonly string[];
}

/** The longest time between two checks of a folder. Writing its files must not take longer. */
const CHECK_MS = HOUR_MS;
/** Longer than the TTL of any payload. */
const LIST_TTL_MS = 400 * DAY_MS;
const LEASE_MS = 3 * MINUTE_MS;

const listFolderScript = luaScript(__dirname, 'listFolder', {
  keys: { folders: lua.key, checks: lua.key },
  args: { folder: lua.text, entry: lua.text, delayMs: lua.number },
  constants: { LIST_TTL_MS },
});

/** @param ttlMs the TTL of the folder's payload, if it has one yet */
export async function listFolder(
  redis: RedisClient,
  folder: string,
  entry: FolderEntry,
  ttlMs = CHECK_MS,
): Promise<void> {
  const keys = {
    folders: redis.keys.fileFolders(),
    checks: redis.keys.fileChecks(entry.installation),
  };
  const delayMs = Math.min(ttlMs, CHECK_MS);
  await listFolderScript.run(redis, keys, { folder, entry: JSON.stringify(entry), delayMs });
}

/** Brings the check of a folder forward, because its payload will expire sooner. */
export async function checkFolderIn(
  redis: RedisClient,
  installation: string,
  folder: string,
  delayMs: number,
): Promise<void> {
  const checks = redis.keys.fileChecks(installation);
  await redis.ask((client) => client.zadd(checks, 'XX', 'LT', currentTime() + delayMs, folder));
}

export async function deleteFolder(
  redis: RedisClient,
  store: FileStore,
  folder: string,
  ids: readonly string[],
): Promise<void> {
  await store.remove(folder, ids);
  await redis.ask((client) => client.hdel(redis.keys.fileFolders(), folder));
}

/** Deletes the folders of an installation whose payloads are gone. */
export function fileSweepJob(redis: RedisClient, store: FileStore): Job {
  const set = redis.keys.fileChecks(store.installation);
  const folders = redis.keys.fileFolders();
  async function handle(folder: string): Promise<number | undefined> {
    const leftMs = await readTimeLeft(redis, folder);
    if (leftMs !== undefined) {
      await redis.ask((client) => client.pexpire(folders, LIST_TTL_MS));
      return Math.min(leftMs + 1, CHECK_MS);
    }
    const entry = await redis.ask((client) => client.hget(folders, folder));
    const { ids = [] } = JSON.parse(entry ?? '{}') as Partial<FolderEntry>;
    await deleteFolder(redis, store, folder, ids);
    return undefined;
  }
  const options = { set, channel: set, ttlMs: LIST_TTL_MS, leaseMs: LEASE_MS };
  return new DueSet({ ...options, redis, handle, startsAtOnce: true, isQuiet: true });
}

/** Returns the TTL of a folder's payload, or undefined if it is gone. Deletes a payload whose `follows` key is gone. */
async function readTimeLeft(redis: RedisClient, folder: string): Promise<number | undefined> {
  const payload = redis.keys.claim(folder);
  return await redis.ask(async (client) => {
    const follows = await client.hget(payload, 'follows');
    if (follows !== null && (await client.exists(follows)) === 0) await client.unlink(payload);
    const leftMs = await client.pttl(payload);
    if (leftMs === -2) return undefined;
    return leftMs === -1 ? Infinity : leftMs;
  });
}

/** Runs the sweep once, for a process that has no trigger to run it. */
export async function sweepFiles(redis: RedisClient, store: FileStore): Promise<void> {
  const ignore = () => undefined;
  const { signal } = new AbortController();
  await fileSweepJob(redis, store).run({ signal, request: ignore, report: ignore, detach: ignore });
}

export interface StoredFileTotals {
  readonly payloads: number;
  readonly bytes: number;
  /** The number of payloads whose check is long overdue, because no process of their installation sweeps. */
  readonly unchecked: number;
}

export async function readFileTotals(redis: RedisClient): Promise<StoredFileTotals> {
  const entries = new Map<string, FolderEntry>();
  let cursor = '0';
  do {
    const from = cursor;
    const [next, page] = await redis.ask((client) =>
      client.hscan(redis.keys.fileFolders(), from, 'COUNT', 1000),
    );
    for (const [folder = '', entry = ''] of chunksOf(page, 2))
      entries.set(folder, JSON.parse(entry) as FolderEntry);
    cursor = next;
  } while (cursor !== '0');
  const all = [...entries.values()];
  const overdue = [...new Set(all.map(({ installation }) => installation))].map((installation) =>
    redis.ask((client) =>
      client.zcount(redis.keys.fileChecks(installation), '-inf', currentTime() - CHECK_MS),
    ),
  );
  return {
    payloads: all.length,
    bytes: sum(all.map(({ bytes }) => bytes)),
    unchecked: sum(await Promise.all(overdue)),
  };
}
