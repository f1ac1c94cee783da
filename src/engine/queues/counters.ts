import { randomUUID } from 'node:crypto';

import { ClosedError } from '../../base/core/errors';
import type { Job } from '../../base/core/jobs';
import { mask } from '../../base/core/mask';
import type { Bottleneck } from '../../base/domain/bottleneck';
import { HEADER } from '../../base/domain/names';
import { currentTime } from '../../base/core/time';
import { truncate } from '../../base/core/text';
import {
  type AcquireLeaseResult,
  type SettleResult,
  type Task,
  TIME_BOUNDS_MS,
} from '../../base/domain/task';
import type { RunResult } from '../../base/domain/outcome';
import type { RedisClient } from '../../base/redis/client';
import { luaScript } from '../../base/redis/script';
import { lua } from '../../base/redis/scriptTypes';
import { NOW_KEYS } from '../../base/redis/scriptKeys';
import { errorOf, healthSignalOf, classifyError } from '../../base/failures/classify';

/** How often counters are flushed to Redis. A killed process loses at most this interval's counts. */
const WRITE_EVERY_MS = 1000;
/**
 * How soon a requeue is flushed, in ms. A message stops being counted when its delay ends, and may be requeued again at
 * once, for as little as 800 ms. At the regular interval, it would be missing from the count most of the time.
 */
const WRITE_REQUEUE_MS = 50;
/**
 * Heartbeat interval while tasks are in flight, in ms. A heartbeat expires after three intervals, so the tasks of a
 * crashed process stop being counted.
 */
const REPORT_EVERY_MS = 10_000;
const MAX_ERROR = 300;

/** Counts of the tasks that a consumer has received from RabbitMQ and not yet settled. */
interface InFlightCounts {
  readonly running: number;
  readonly all: number;
  /**
   * When the oldest blocked task was sent, as Unix time in ms. A task is blocked by its tenant's limit, or by an
   * earlier task with the same idempotency key.
   */
  readonly oldestSentAt?: number | undefined;
  readonly bottleneck?: Bottleneck | undefined;
}

/** A summary of execution results since the last flush to Redis. */
interface Ends {
  /** Whether any execution succeeded. If so, `failures` only counts failures after the latest success. */
  readonly hasSuccess: boolean;
  readonly failures: number;
  readonly error: string;
}

const NO_ENDS: Ends = { hasSuccess: false, failures: 0, error: '' };

/** A requeued message that is waiting in the delay queues. */
interface Returning {
  readonly id: string;
  /** When the message is due back in its queue (`performance.now()`). */
  readonly at: number;
}

/**
 * Writes a consumer's statistics to Redis, for metrics and alerts: how its messages ended, and how many tasks are
 * running or deferred (RabbitMQ's queue depth omits both).
 *
 * Counts are buffered in memory and flushed once per second. Counting inside the per-task Lua scripts instead would
 * cost 15 % of the throughput (measured).
 */
export class QueueCounters {
  private readonly id = randomUUID();
  private counts = new Map<string, number>();
  private ends = NO_ENDS;
  private returning: Returning[] = [];
  /**
   * The send time of the most recently started task, as Unix time in ms, or 'unknown' if its message has no timestamp.
   * Reset to undefined by each flush.
   */
  private lastSent: number | 'unknown' | undefined;
  private isChanged = false;

  /** @param flushIn runs `job` within the given time in ms */
  constructor(
    private readonly redis: RedisClient,
    private readonly queueId: string,
    private readonly flushIn: (ms: number) => void,
  ) {}

  /** Flushes the counts after a change, and sends heartbeats while tasks are in flight. */
  job(inFlight: () => InFlightCounts): Job {
    return {
      everyMs: REPORT_EVERY_MS,
      hasUnwritten: () => this.isChanged,
      run: async () => {
        const counts = inFlight();
        if (this.isChanged || counts.all > 0) await this.write(counts);
      },
    };
  }

  acquired({ replays, sentAt, delivery }: Task, result: AcquireLeaseResult): void {
    if (result.kind !== 'acquired') return;
    const { crashes, attemptInfo } = result;
    this.tally('runs');
    if (crashes > 0) this.tally('crashes');
    if (crashes > 0 || attemptInfo.ageMs > 0) return;
    if (delivery.headers[HEADER.signature] === undefined) this.tally('foreign');
    if (replays !== undefined) this.tally('replayed');
    else {
      if (sentAt !== undefined) this.observe('wait', currentTime() - sentAt);
      this.lastSent = sentAt === undefined ? 'unknown' : Math.round(sentAt);
    }
  }

  /**
   * Records an execution's result. `ms` is the time from its start until it ended, reported an outcome or timed out.
   */
  ran(result: RunResult, ms: number): void {
    this.observe('run', ms);
    this.ends = endsAfter(this.ends, result);
  }

  /** Counts an execution that resumed after a Wait node, but whose result n8n did not report. */
  endUnknown(): void {
    this.tally('end_unknown');
  }

  settled(messageId: string | undefined, result: SettleResult): void {
    if (result.kind === 'redundant') return;
    if (result.kind === 'requeued') {
      return this.returns(messageId ?? randomUUID(), result.delayMs);
    }
    this.tally('received');
    switch (result.kind) {
      case 'done':
      case 'canceled':
      case 'waiting':
        return this.tally(result.kind);
      case 'dropped':
        // Also count a cancellation if the task was cancelled while its message was still queued.
        if (result.state === 'canceled') this.tally('canceled');
        return this.tally('duplicates');
      case 'retried':
        return this.tally(result.counts ? 'retried' : 'snoozed');
      case 'dead_lettered':
        return this.tally(`dead:${result.reason}`);
      case 'lease_lost':
    }
  }

  /** Schedules a flush to Redis. Call whenever a counter or the number of tasks in flight changes. */
  changed(): void {
    if (this.isChanged) return;
    this.isChanged = true;
    this.flushIn(WRITE_EVERY_MS);
  }

  private returns(id: string, ms: number): void {
    if (this.returning.length === 0) this.flushIn(WRITE_REQUEUE_MS);
    this.returning.push({ id, at: performance.now() + ms });
    this.changed();
  }

  private observe(name: string, given: number): void {
    const ms = Math.max(0, Math.round(given));
    const at = TIME_BOUNDS_MS.findIndex((bound) => ms <= bound);
    this.tally(`${name}:${(at < 0 ? TIME_BOUNDS_MS.length : at) + 1}`);
    this.tally(`${name}:ms`, ms);
  }

  private tally(name: string, more = 1): void {
    this.counts.set(name, (this.counts.get(name) ?? 0) + more);
    this.changed();
  }

  /** Flushes the counts to Redis. Never rejects: on failure, the counts are carried over to the next flush. */
  private async write({ running, all, oldestSentAt, bottleneck }: InFlightCounts): Promise<void> {
    const { redis, queueId, counts, lastSent, ends, returning } = this;
    const now = performance.now();
    this.isChanged = false;
    this.counts = new Map();
    this.ends = NO_ENDS;
    this.returning = [];
    // `lastSent` is not retried after a failed flush, because another process may have written a newer time by then.
    this.lastSent = undefined;
    try {
      const { keys } = redis;
      await addCountsScript.run(
        redis,
        { counts: keys.counts(queueId), ...keys.now(queueId), minutes: keys.queueMinutes(queueId) },
        {
          ...ends,
          lastSent: lastSent?.toString(),
          consumer: this.id,
          running,
          waiting: all - running,
          validMs: 3 * REPORT_EVERY_MS,
          oldestSentAt: oldestSentAt && Math.round(oldestSentAt),
          // Waits for a tenant or a key are not the prefetch's doing, and leave slots free.
          bottleneck: running > 0 && !oldestSentAt ? JSON.stringify(bottleneck) : undefined,
          counters: [...counts].map(([name, increment]) => ({ name, increment })),
          requeued: returning.map(({ id, at }) => ({ id, delayMs: Math.round(at - now) })),
        },
      );
    } catch (error) {
      // The Redis client is closed, so there is no point in keeping the counts.
      if (error instanceof ClosedError) return;
      for (const [name, count] of counts) this.tally(name, count);
      this.returning.unshift(...returning);
      if (!this.ends.hasSuccess) {
        const failures = ends.failures + this.ends.failures;
        this.ends = { ...ends, failures, error: this.ends.error || ends.error };
      }
      this.changed();
    }
  }
}

const addCountsScript = luaScript(__dirname, 'addCounts', {
  keys: { counts: lua.key, ...NOW_KEYS, minutes: lua.key },
  args: {
    lastSent: lua.optional(lua.text),
    consumer: lua.text,
    running: lua.numeral,
    waiting: lua.numeral,
    validMs: lua.number,
    hasSuccess: lua.flag,
    failures: lua.numeral,
    error: lua.text,
    oldestSentAt: lua.optional(lua.numeral),
    bottleneck: lua.optional(lua.text),
    counters: lua.list({ name: lua.text, increment: lua.numeral }),
    requeued: lua.list({ id: lua.text, delayMs: lua.number }),
  },
});

/** Adds an execution's result to the summary. Manual stops and rate limiting (HTTP 429) do not count as failures. */
function endsAfter(before: Ends, result: RunResult): Ends {
  if (healthSignalOf(result) === 'available') return { ...NO_ENDS, hasSuccess: true };
  const error = errorOf(result);
  const isStopped = result.kind === 'ended' && result.end.kind === 'stopped';
  if (isStopped || (error && classifyError(error, []) === 'rate_limited')) return before;
  const { node, httpStatus, message = 'the execution did not end in time' } = error ?? {};
  const parts = [node, httpStatus && `HTTP ${httpStatus}`, mask(message)].filter(Boolean);
  return {
    ...before,
    failures: before.failures + 1,
    error: truncate(parts.join(': '), MAX_ERROR),
  };
}
