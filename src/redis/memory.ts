import { readServerInfoOfEach, type ServerInfo } from './check';
import type { RedisClient } from './client';

/** Share of Redis's memory up to which payloads, LLM responses and callbacks are stored. The rest is for tasks, leases and rate limits. */
export const MAX_SHARE = 0.8;
/** How long a memory reading is used, ms. */
const READING_MS = 3000;
/** A reading does not show what other processes store, so it is renewed once this process has stored this share. */
const READING_SHARE = 0.01;
/** Redis allocates memory in steps: a large value takes up to a quarter more than its bytes. */
const ALLOCATION_FACTOR = 1.25;

export interface Memory {
  readonly used: number;
  readonly limit: number;
  readonly limitName: 'maxmemory' | 'total_system_memory';
}

interface MemoryReading {
  /** By the monotonic clock, ms. */
  expiresAt: number;
  /** Memory of the fullest server. Undefined when the user may not read it, or the server reports no limit. */
  readonly memory: Promise<Memory | undefined>;
  /** Bytes that this process has stored since the reading. */
  stored: number;
}

const readings = new WeakMap<RedisClient, MemoryReading>();

/**
 * Counts a value that is about to be stored, unless Redis would have too little memory left. A full Redis rejects every
 * write, so that no task could begin or end.
 *
 * @param share of the memory up to which the value is stored
 */
export async function reserveMemory(
  redis: RedisClient,
  bytes: number,
  share = MAX_SHARE,
): Promise<{ readonly kind: 'reserved' } | ({ readonly kind: 'full' } & Memory)> {
  const reading = latestReading(redis);
  const memory = await reading.memory;
  if (!memory) return { kind: 'reserved' };
  const used = memory.used + reading.stored;
  const needed = bytes * ALLOCATION_FACTOR;
  if (used + needed > memory.limit * share) return { kind: 'full', ...memory, used };
  reading.stored += needed;
  if (reading.stored > memory.limit * READING_SHARE) reading.expiresAt = 0;
  return { kind: 'reserved' };
}

/** The memory of the fullest server. The same object is returned for as long as a reading is used. */
export const readFullest = (redis: RedisClient): Promise<Memory | undefined> =>
  latestReading(redis).memory;

function latestReading(redis: RedisClient): MemoryReading {
  const known = readings.get(redis);
  const now = performance.now();
  if (known && now < known.expiresAt) return known;
  const memory = readServerInfoOfEach(redis, 'memory').then(findFullest);
  const reading = { expiresAt: now + READING_MS, memory, stored: 0 };
  readings.set(redis, reading);
  // After a failure the next call reads again.
  memory.catch(() => readings.delete(redis));
  return reading;
}

/** Each server of a Cluster stores some of the values. */
function findFullest(servers: readonly ServerInfo[]): Memory | undefined {
  const share = ({ used, limit }: Memory) => used / limit;
  return servers
    .flatMap((info) => readMemory(info) ?? [])
    .sort((one, other) => share(other) - share(one))[0];
}

function readMemory(info: ServerInfo): Memory | undefined {
  const limitName = (['maxmemory', 'total_system_memory'] as const).find(
    (name) => Number(info.get(name)) > 0,
  );
  if (!limitName) return undefined;
  return { used: Number(info.get('used_memory')), limit: Number(info.get(limitName)), limitName };
}
