import { setMaxListeners } from 'node:events';

import { currentTime } from '../core/time';
import type { EmitEvent } from '../domain/events';
import type { RedisClient } from '../redis/client';
import { NotifiedSweeper } from '../redis/notifiedSweeper';
import { luaScript } from '../redis/script';
import { type Leased, PendingCallbacks } from './pending';
import { post } from './post';
import type { CallbackRequest, DueCallback } from './request';
import { type Attempt, judge } from './retryPolicy';

export interface CallbackSenderOptions {
  readonly redis: RedisClient;
  readonly queueId: string;
  /** Undefined when this trigger may call nobody: it then only enforces the limits on age and memory. */
  readonly requestOf: ((callback: DueCallback) => Promise<CallbackRequest>) | undefined;
  readonly emit: EmitEvent;
  onGivenUp(recipient: string, problem: string): void;
  onUnavailable(error: unknown): void;
}

/** Longest time between two sweeps, ms. */
const SWEEP_MS = 10_000;
/** Callbacks that one script call leases. */
const BATCH = 50;

/**
 * Sends the pending callbacks of a queue, together with the other triggers of that queue. Redis decides whose turn it
 * is, and a sweep never waits for a receiver. Stopping aborts the requests in flight, which the next trigger repeats with
 * the same `webhook-id`.
 */
export class CallbackSender extends NotifiedSweeper {
  private readonly pending: PendingCallbacks;
  /** Callbacks that were pending at the last sweep. */
  private lastCount = 0;

  constructor(private readonly options: CallbackSenderOptions) {
    const { redis, queueId } = options;
    super(SWEEP_MS, () => this.sendDue(), {
      ...options,
      channel: redis.keys.callbacksDue(queueId),
    });
    this.pending = new PendingCallbacks(redis, queueId);
    // Each request in flight listens.
    setMaxListeners(0, this.stopping.signal);
    this.request();
  }

  /** @returns ms until the next callback is due */
  private async sendDue(): Promise<number> {
    const { requestOf, emit, onGivenUp } = this.options;
    while (!this.stopping.signal.aborted) {
      const taken = await this.pending.take(requestOf ? BATCH : 0);
      if (!taken.isIntact && this.lastCount > 0) emit('callbacks_lost', { count: this.lastCount });
      this.lastCount = taken.count;
      if (requestOf) for (const leased of taken.leased) void this.send(leased, requestOf);
      if (taken.count === 0 && taken.nextMs > 0) break;
      const { failed, hasMore } = await this.pending.trim(taken.bytes);
      for (const [recipient, problem] of failed) onGivenUp(recipient, problem);
      if (taken.nextMs > 0 && !hasMore) return taken.nextMs;
    }
    return Infinity;
  }

  /** Does not reject. If the result cannot be recorded, the callback is sent again when its lease has expired. */
  private async send(
    leased: Leased,
    requestOf: (callback: DueCallback) => Promise<CallbackRequest>,
  ): Promise<void> {
    try {
      const callback = JSON.parse(leased[1]) as DueCallback;
      const request = await requestOf(callback);
      const attempt = request.kind === 'request' ? await this.attempt(request) : request;
      const verdict = judge(attempt, currentTime() - Number(callback.ended), Math.random());
      const { next, problem, pauseMs } = verdict;
      const isPauseRequested = attempt.kind === 'response' && pauseMs > 0;
      const [isDecided] = await Promise.all([
        this.pending.finish(leased, verdict),
        isPauseRequested && request.kind === 'request' && this.pause(request.url, pauseMs, problem),
      ]);
      const isGivenUp = next === 'gone' || next === 'expired';
      if (isDecided && isGivenUp) this.options.onGivenUp(callback.to, problem);
      this.request();
    } catch (error) {
      this.reportError(error);
    }
  }

  private async attempt(request: Extract<CallbackRequest, { kind: 'request' }>): Promise<Attempt> {
    // The receiver may have asked a trigger of another queue to wait.
    const [ms, problem] = await this.pause(request.url, 0, '');
    return ms > 0 ? { kind: 'paused', ms, problem } : await post(request, this.stopping.signal);
  }

  /** Pauses a receiver for at least `ms`. @returns the pause that is left, and its cause */
  private async pause(url: string, ms: number, problem: string): Promise<[number, string]> {
    const { redis } = this.options;
    const key = redis.keys.receiverPause(new URL(url).origin);
    return (await redis.run(pauseReceiverScript, [key], [ms, problem])) as [number, string];
  }
}

const pauseReceiverScript = luaScript(__dirname, 'pauseReceiver');
