import type { JobContext } from '../../base/core/jobs';
import { currentTime } from '../../base/core/time';
import type { EmitEvent } from '../../base/domain/events';
import type { RedisClient } from '../../base/redis/client';
import { luaScript } from '../../base/redis/script';
import { lua } from '../../base/redis/scriptTypes';
import { type Leased, PendingCallbacks } from './pending';
import { post } from './post';
import type { CallbackRequest, DueCallback } from './request';
import { type CallbackAttempt, judge } from './retryPolicy';

export interface CallbackSenderOptions {
  readonly redis: RedisClient;
  readonly queueId: string;
  /**
   * Builds the HTTP request for a callback. Undefined if no allowlist of callback URLs is configured. `CallbackSender`
   * then sends nothing, and only enforces the age and memory limits on pending callbacks.
   */
  readonly buildRequest: ((callback: DueCallback) => Promise<CallbackRequest>) | undefined;
  readonly emit: EmitEvent;
  onGivenUp(recipient: string, problem: string): void;
}

/** Maximum number of callbacks leased per script call. */
const BATCH = 50;

/**
 * Sends the pending callbacks of a queue, sharing the work with the queue's other triggers. A Redis script picks and
 * leases the next callbacks, and the polling loop never waits for their responses. Stopping aborts the requests in
 * flight, which the next trigger retries with the same `webhook-id`.
 */
export class CallbackSender {
  private readonly pending: PendingCallbacks;
  /** Number of pending callbacks at the previous poll. Used to report how many were lost if Redis loses its data. */
  private lastCount = 0;

  constructor(private readonly options: CallbackSenderOptions) {
    this.pending = new PendingCallbacks(options.redis, options.queueId);
  }

  /** Starts sending the due callbacks, and returns the time in ms until the next callback is due. */
  async sendDue(job: JobContext): Promise<number> {
    const { buildRequest, emit, onGivenUp } = this.options;
    while (!job.signal.aborted) {
      const taken = await this.pending.take(buildRequest ? BATCH : 0);
      if (!taken.isIntact && this.lastCount > 0) emit('callbacks_lost', { count: this.lastCount });
      this.lastCount = taken.count;
      if (buildRequest)
        for (const leased of taken.leased) job.detach(this.send(leased, buildRequest, job));
      if (taken.count === 0 && taken.nextMs > 0) break;
      const { failed, hasMore } = await this.pending.trim(taken.bytes);
      for (const [recipient, problem] of failed) onGivenUp(recipient, problem);
      if (taken.nextMs > 0 && !hasMore) return taken.nextMs;
    }
    return Infinity;
  }

  /** Sends one callback. If the result cannot be recorded, the callback is resent when its lease expires. */
  private async send(
    leased: Leased,
    buildRequest: (callback: DueCallback) => Promise<CallbackRequest>,
    job: JobContext,
  ): Promise<void> {
    const callback = JSON.parse(leased[1]) as DueCallback;
    const request = await buildRequest(callback);
    const attempt = request.kind === 'request' ? await this.attempt(request, job.signal) : request;
    const verdict = judge(attempt, currentTime() - Number(callback.ended), Math.random());
    const { next, problem, pauseMs } = verdict;
    const isPauseRequested = attempt.kind === 'response' && pauseMs > 0;
    const [isDecided] = await Promise.all([
      this.pending.finish(leased, verdict),
      isPauseRequested && request.kind === 'request' && this.pause(request.url, pauseMs, problem),
    ]);
    const isGivenUp = next === 'gone' || next === 'expired';
    if (isDecided && isGivenUp) this.options.onGivenUp(callback.to, problem);
    job.request();
  }

  private async attempt(
    request: Extract<CallbackRequest, { kind: 'request' }>,
    signal: AbortSignal,
  ): Promise<CallbackAttempt> {
    // A Retry-After response pauses the callbacks from all queues to that receiver. Another queue's trigger may have
    // received such a response, so check Redis for a pause before sending.
    const [ms, problem] = await this.pause(request.url, 0, '');
    return ms > 0 ? { kind: 'paused', ms, problem } : await post(request, signal);
  }

  /**
   * Pauses callbacks to the URL's origin for at least `ms`; pass 0 to only read the current pause. Returns the pause's
   * remaining time in ms and its error message.
   */
  private async pause(url: string, ms: number, problem: string): Promise<[number, string]> {
    const { redis } = this.options;
    const pause = redis.keys.receiverPause(new URL(url).origin);
    return await pauseReceiverScript.run(redis, { pause }, { ms, problem });
  }
}

const pauseReceiverScript = luaScript(__dirname, 'pauseReceiver', {
  keys: { pause: lua.key },
  args: { ms: lua.numeral, problem: lua.text },
  reply: lua.reply<[leftMs: number, problem: string]>(),
});
