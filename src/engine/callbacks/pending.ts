import { mask } from '../../base/core/mask';
import { HOUR_MS } from '../../base/core/time';
import type { RedisClient } from '../../base/redis/client';
import { MAX_SHARE, type Memory, readFullest } from '../../base/redis/memory';
import { luaScript } from '../../base/redis/script';
import { lua } from '../../base/redis/scriptTypes';
import { GIVE_UP_MS, jitter, type CallbackVerdict } from './retryPolicy';
import { type CallbackReport, reportCallbacks } from './urls';

/** How long a callback is leased to the process that sends it. Must exceed the response timeout. */
const LEASE_MS = 30_000;
/**
 * Extra time in which a callback may get one final attempt after its retry period has ended. A callback that is still
 * pending after this time is abandoned.
 */
const LAST_ATTEMPT_MS = 600_000;
const MIB = 1024 * 1024;
/**
 * The lowest possible memory limit for a queue's pending callbacks. Without this minimum, a nearly full Redis would
 * cause even deliverable callbacks to be dropped.
 */
const MIN_BYTES = MIB;
const MAX_BYTES = 256 * MIB;
const MAX_SHARE_OF_QUEUE = 0.25;

const EXPIRED = 'it could not be sent for three days';
const DROPPED = 'dropped, because the pending callbacks of the queue exceeded their memory limit';

/** A callback that this process has leased for sending. `entry` is a `DueCallback` as JSON. */
export type Leased = readonly [permit: string, entry: string];

interface Taken {
  readonly leased: readonly Leased[];
  /** Time until the next callback may be due, or 0 if more work is ready. */
  readonly nextMs: number;
  readonly bytes: number;
  readonly count: number;
  /** False when Redis has no record of earlier pending callbacks, for example after it lost its data. */
  readonly isIntact: boolean;
}

type Failed = readonly [recipient: string, problem: string];

const keysOf = ({ keys }: RedisClient, queueId: string) => ({
  pending: keys.callbacks(queueId),
  index: keys.callbackIndex(queueId),
  counts: keys.counts(queueId),
});

/** The pending callbacks of a queue in Redis. `lua/shared/callbackIndex.lua` describes how they are stored. */
export class PendingCallbacks {
  private readonly keys: ReturnType<typeof keysOf>;
  private limit: { readonly memory: Memory | undefined; readonly bytes: number } | undefined;

  constructor(
    private readonly redis: RedisClient,
    queueId: string,
  ) {
    this.keys = keysOf(redis, queueId);
  }

  /** Indexes new callbacks, and leases up to `max` due callbacks for sending. */
  async take(max: number): Promise<Taken> {
    const args = { max, leaseMs: LEASE_MS, keepMs: GIVE_UP_MS };
    const [nextMs, bytes, count, isIntact, leased] = await takeScript.run(
      this.redis,
      this.keys,
      args,
    );
    return { leased, nextMs: nextMs < 0 ? Infinity : nextMs, bytes, count, isIntact: !!isIntact };
  }

  /** Records the result of an attempt. Returns false if another process has taken over or finished the callback. */
  async finish([permit, entry]: Leased, verdict: CallbackVerdict): Promise<boolean> {
    const problem = mask(verdict.problem);
    const args = { ...verdict, permit, entry, problem, jitter: jitter(Math.random()) };
    return (await finishScript.run(this.redis, this.keys, args)) === 1;
  }

  /**
   * Abandons callbacks that have expired or exceed the memory limit.
   *
   * @param bytes the memory that the queue's callbacks currently use
   */
  async trim(bytes: number): Promise<{ readonly failed: Failed[]; readonly hasMore: boolean }> {
    const [more, failed] = await trimScript.run(this.redis, this.keys, {
      maxAgeMs: GIVE_UP_MS + LAST_ATTEMPT_MS,
      expiredProblem: EXPIRED,
      maxBytes: await this.maxBytes(bytes),
      droppedProblem: DROPPED,
    });
    return { failed, hasMore: more === 1 };
  }

  /**
   * Returns the memory limit for the queue's callbacks. The limit is based on their current size plus the free memory
   * in Redis.
   *
   * The limit is cached until free memory is measured again. Evicting callbacks reduces their size, but an old
   * measurement does not show the freed memory. Without the cache, every eviction would therefore lower the limit.
   */
  private async maxBytes(bytes: number): Promise<number> {
    if (bytes <= MIN_BYTES) return MAX_BYTES;
    const memory = await readFullest(this.redis);
    if (!memory) return MAX_BYTES;
    if (this.limit?.memory !== memory) {
      const free = memory.limit * MAX_SHARE - memory.used;
      const allowed = Math.min(MAX_BYTES, memory.limit * MAX_SHARE_OF_QUEUE, bytes + free);
      this.limit = { memory, bytes: Math.round(Math.max(MIN_BYTES, allowed)) };
    }
    return this.limit.bytes;
  }
}

/**
 * Returns the delivery status of a task's callbacks. If a callback is due but has not been attempted, its status says
 * why.
 *
 * @param stored the `callbacks` field of the task hash
 */
export async function reportCallbacksOf(
  redis: RedisClient,
  queueId: string,
  stored: string,
): Promise<CallbackReport[]> {
  const notified = JSON.parse(stored) as Record<string, string>;
  const due = Object.keys(notified).filter((to) => /^\d+$/.test(notified[to] ?? ''));
  if (due.length === 0) return reportCallbacks(stored);
  const reasons = await explainScript.run(redis, keysOf(redis, queueId), { recipients: due });
  for (const [at, to] of due.entries()) notified[to] = `${notified[to]} ${reasons[at]}`;
  return reportCallbacks(JSON.stringify(notified));
}

/** What `lua/shared/callbackIndex.lua` needs from the scripts that include it. */
const INDEX = {
  keys: { pending: lua.key, index: lua.key, counts: lua.key },
  // The TTL exceeds the longest time that a callback stays indexed while a trigger is running.
  constants: { INDEX_TTL_MS: GIVE_UP_MS + HOUR_MS },
};

const takeScript = luaScript(__dirname, 'takeCallbacks', {
  ...INDEX,
  args: { max: lua.number, leaseMs: lua.number, keepMs: lua.number },
  reply:
    lua.reply<[nextMs: number, bytes: number, count: number, isIntact: 0 | 1, leased: Leased[]]>(),
});

const finishScript = luaScript(__dirname, 'finishCallback', {
  ...INDEX,
  args: {
    permit: lua.text,
    entry: lua.text,
    next: lua.choice<CallbackVerdict['next']>(),
    problem: lua.text,
    retryInMs: lua.number,
    health: lua.choice<CallbackVerdict['health']>(),
    pauseMs: lua.number,
    jitter: lua.number,
  },
  reply: lua.reply<0 | 1>(),
});

const trimScript = luaScript(__dirname, 'trimCallbacks', {
  ...INDEX,
  args: {
    maxAgeMs: lua.number,
    expiredProblem: lua.text,
    maxBytes: lua.number,
    droppedProblem: lua.text,
  },
  reply: lua.reply<[hasMore: 0 | 1, failed: Failed[]]>(),
});

const explainScript = luaScript(__dirname, 'explainWait', {
  ...INDEX,
  args: { recipients: lua.list(lua.text) },
  reply: lua.reply<string[]>(),
});
