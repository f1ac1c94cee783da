import { randomUUID } from 'node:crypto';

import { mask } from '../core/mask';
import { HEADER } from '../domain/names';
import { ClosedError, closeWithTimeout } from '../core/retryWhileUnavailable';
import { currentTime } from '../core/time';
import { truncate } from '../core/text';
import {
  type AcquireLeaseResult,
  type SettleResult,
  type Task,
  TIME_BOUNDS_MS,
} from '../domain/task';
import type { RunResult } from '../domain/outcome';
import type { RedisClient } from '../redis/client';
import { luaScript } from '../redis/script';
import { errorOf, healthSignalOf, classifyError } from '../domain/failures';

/** How often counts are written, ms: a process that is killed loses as much. */
const WRITE_EVERY_MS = 1000;
/** Heartbeat interval while tasks are in flight, ms. The last report of a dead process expires after three intervals. */
const REPORT_EVERY_MS = 10_000;
const MAX_ERROR = 300;

/** The tasks that a consumer has taken from RabbitMQ. */
interface InFlightCounts {
  readonly running: number;
  readonly all: number;
  /** When the task was sent that has waited longest for its tenant or key, ms since 1970. */
  readonly oldestSentAt?: number | undefined;
}

/** How executions ended since the last write. */
interface Ends {
  /** One succeeded; only the failures after it are counted. */
  readonly hasSuccess: boolean;
  readonly failures: number;
  readonly error: string;
}

const NO_ENDS: Ends = { hasSuccess: false, failures: 0, error: '' };

/** A message that returns to its queue. */
interface Returning {
  readonly id: string;
  /** ms of the monotonic clock. */
  readonly at: number;
}

/**
 * Counts the results of deliveries in Redis, for metrics and alerts, and says where tasks are that RabbitMQ does not
 * show. Counted in memory and written once a second: counting in the scripts that lease and end tasks cost 15 % of the
 * throughput (measured).
 */
export class QueueCounters {
  private readonly id = randomUUID();
  private counts = new Map<string, number>();
  private ends = NO_ENDS;
  private returning: Returning[] = [];
  /**
   * When the task was sent whose execution began last, ms since 1970; 'unknown' when its message does not say.
   * Undefined once written.
   */
  private lastSent: number | 'unknown' | undefined;
  private timer: NodeJS.Timeout | undefined;
  private readonly reports: NodeJS.Timeout;

  constructor(
    private readonly redis: RedisClient,
    private readonly queueId: string,
    private readonly inFlight: () => InFlightCounts,
  ) {
    this.reports = setInterval(() => {
      if (inFlight().all > 0) this.changed();
    }, REPORT_EVERY_MS).unref();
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

  /** @param ms from the start of an execution to its end, its outcome or its timeout */
  ran(result: RunResult, ms: number): void {
    this.observe('run', ms);
    this.ends = endsAfter(this.ends, result);
  }

  /** An execution resumed after a Wait node, and n8n does not report how it ended. */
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
        // The task was canceled while its message was on the way.
        if (result.state === 'canceled') this.tally('canceled');
        return this.tally('duplicates');
      case 'retried':
        return this.tally(result.counts ? 'retried' : 'snoozed');
      case 'dead_lettered':
        return this.tally(`dead:${result.reason}`);
      case 'lease_lost':
    }
  }

  /** Deliveries came, or began to run, or ended. */
  changed(): void {
    this.timer ??= setTimeout(() => void this.write(), WRITE_EVERY_MS).unref();
  }

  /** Writes what is left, without waiting for a Redis that is unavailable. */
  async stop(): Promise<void> {
    clearInterval(this.reports);
    if (!this.timer) return;
    clearTimeout(this.timer);
    await closeWithTimeout(this.write());
  }

  private returns(id: string, ms: number): void {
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

  /** What could not be written is added to the next counts. Does not reject. */
  private async write(): Promise<void> {
    const { redis, queueId, counts, lastSent = '', ends, returning } = this;
    const { running, all, oldestSentAt } = this.inFlight();
    const now = performance.now();
    this.timer = undefined;
    this.counts = new Map();
    this.ends = NO_ENDS;
    this.returning = [];
    // Not written again after a failure: another process may have written a newer time meanwhile.
    this.lastSent = undefined;
    try {
      const { keys } = redis;
      const later = returning.flatMap(({ id, at }) => [id, Math.round(at - now)]);
      await redis.run(
        addCountsScript,
        [keys.counts(queueId), ...keys.now(queueId), keys.queueMinutes(queueId)],
        [
          ...[lastSent, this.id, running, all - running, 3 * REPORT_EVERY_MS],
          ...[+ends.hasSuccess, ends.failures, ends.error],
          oldestSentAt === undefined ? '' : Math.round(oldestSentAt),
          ...[counts.size, ...[...counts].flat(), ...later],
        ],
      );
    } catch (error) {
      // Nothing can be written any more.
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

const addCountsScript = luaScript(__dirname, 'addCounts');

/** Who stopped an execution had a reason, and HTTP 429 only says that others were first. */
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
