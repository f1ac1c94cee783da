import { mask, messageOf } from '../core/errors';
import { ClosedError } from '../core/retryWhileUnavailable';
import { DAY_MS, HOUR_MS, currentTime } from '../core/time';
import type { DeadLetterCause, Task } from '../domain/task';
import type { EmitEvent } from '../domain/events';
import type { Headers } from '../domain/message';
import type { RedisClient } from '../redis/client';
import { DueSet, scheduleCheckScript } from '../redis/dueSet';
import { luaScript } from '../redis/script';
import { hasAllowlist } from './allowlist';
import { callbackRequest, type DueCallback } from './request';
import { CALLED, type CallbackSettings, GIVEN_UP, readRecipient } from './urls';
import { callbacksIn } from '../messages/decode';

export interface CallbacksOptions extends CallbackSettings {
  readonly redis: RedisClient;
  readonly queueId: string;
  readonly queue: string;
  /** Repeats a command until Redis accepts it. */
  waitForRedis<T>(operation: () => Promise<T>, signal?: AbortSignal): Promise<T>;
  readonly emit: EmitEvent;
  onUnavailable(error: unknown): void;
}

/** How long a call is reserved for the process that makes it, ms. */
const LEASE_MS = 30_000;
/** Longest wait for an answer, ms. */
const RESPONSE_TIMEOUT_MS = 10_000;
const TTL_MS = 90 * DAY_MS;
/** A call that fails is repeated after half of the time that it is late: some 30 times within three days. */
const MIN_BACKOFF_MS = 2000;
const MAX_BACKOFF_MS = 6 * HOUR_MS;
const GIVE_UP_MS = 3 * DAY_MS;
const UNRESPONSIVE = 'the server did not answer before';
/** By this status a receiver says that it wants no more calls. */
const GONE = 'HTTP status 410';

/**
 * Calls back those who sent tasks when these have ended. Redis keeps the calls until they are answered, and any trigger
 * of the queue makes them, so no task waits for a receiver.
 */
export class Callbacks {
  private readonly calls: DueSet | undefined;
  /**
   * Until when a server that did not answer is left alone, by its origin, in ms of the monotonic clock. The calls of
   * others would wait for it.
   */
  private readonly unresponsive = new Map<string, number>();

  constructor(private readonly options: CallbacksOptions) {
    const { redis, queueId } = options;
    if (!hasAllowlist(options)) return;
    this.calls = new DueSet({
      ...options,
      set: redis.keys.callbacks(queueId),
      channel: redis.keys.callbacksDue(queueId),
      ttlMs: TTL_MS,
      leaseMs: LEASE_MS,
      maxWaitMs: 1000,
      handle: (call, signal) => this.call(JSON.parse(call) as DueCallback, signal),
    });
    this.calls.request();
  }

  stop(): void {
    this.calls?.stop();
  }

  /** Notes who waits for the end of a task, and calls if it has ended. Safe to repeat. */
  async expect({ delivery, key, fingerprint }: Task, signal?: AbortSignal): Promise<void> {
    const callbacks = callbacksIn(delivery.headers);
    if (callbacks.length === 0) return;
    const { redis, queueId, waitForRedis } = this.options;
    const hash = redis.keys.task(queueId, key);
    const args = [fingerprint, ...callbacks];
    await waitForRedis(() => redis.run(expectCallbacksScript, [hash], args), signal);
  }

  /** Calls for a message that was dead-lettered without becoming a task. */
  async refused(
    headers: Headers,
    dead: string,
    { reason, message }: DeadLetterCause,
  ): Promise<void> {
    const { redis, queueId, waitForRedis } = this.options;
    const ended = String(currentTime());
    for (const to of callbacksIn(headers)) {
      const call: DueCallback = { to, ended, dead, state: 'dead_lettered', reason, error: message };
      const args = [JSON.stringify(call), 0, 0, TTL_MS, redis.keys.callbacksDue(queueId)];
      await waitForRedis(() =>
        redis.run(scheduleCheckScript, [redis.keys.callbacks(queueId)], args),
      );
    }
  }

  /** @returns ms until the call is to be repeated; undefined when it was answered or is given up */
  private async call(call: DueCallback, signal: AbortSignal): Promise<number | undefined> {
    const problem = await this.post(call, signal);
    // The next process repeats it under the same id.
    if (signal.aborted) throw new ClosedError('closed');
    const lateMs = currentTime() - Number(call.ended);
    if (problem !== undefined && problem !== GONE && lateMs < GIVE_UP_MS) {
      // The problem with which it began is noted, and thousands may wait for it.
      if (problem !== UNRESPONSIVE) await this.recordResult(call, problem);
      return Math.round(Math.min(Math.max(lateMs / 2, MIN_BACKOFF_MS), MAX_BACKOFF_MS));
    }
    await this.recordResult(call, problem === undefined ? CALLED : `${GIVEN_UP}${problem}`);
    if (problem !== undefined) {
      const [address, task] = readRecipient(call.to);
      this.options.emit('callback_failed', { task, address, error: problem });
    }
    return undefined;
  }

  /** @returns what went wrong */
  private async post(call: DueCallback, signal: AbortSignal): Promise<string | undefined> {
    const request = callbackRequest(call, this.options);
    if (request.kind === 'forbidden') return request.problem;
    const { url, headers, body } = request;
    const { origin } = new URL(url);
    const startedAt = performance.now();
    if (startedAt < (this.unresponsive.get(origin) ?? 0)) return UNRESPONSIVE;
    try {
      const response = await fetch(url, {
        method: 'POST',
        headers,
        body,
        redirect: 'manual',
        signal: AbortSignal.any([signal, AbortSignal.timeout(RESPONSE_TIMEOUT_MS)]),
      });
      await response.body?.cancel();
      return response.ok ? undefined : `HTTP status ${response.status}`;
    } catch (error) {
      const now = performance.now();
      this.unresponsive.set(origin, now + Math.max(1000, 5 * (now - startedAt)));
      return messageOf((error as Error).cause ?? error);
    }
  }

  private async recordResult({ task, to, ended }: DueCallback, result: string): Promise<void> {
    const { redis } = this.options;
    if (task) await redis.run(recordCallbackResultScript, [task], [to, ended, mask(result)]);
  }
}

const expectCallbacksScript = luaScript(__dirname, 'expectCallbacks');

const recordCallbackResultScript = luaScript(__dirname, 'recordCallbackResult');
