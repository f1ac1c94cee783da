import { once, setMaxListeners } from 'node:events';

import { messageOf } from '../core/errors';
import { ClosedError, closeWithTimeout } from '../core/retryWhileUnavailable';
import type { Model } from '../rabbitmq/connection';
import { ConsumerChannel } from '../rabbitmq/consumerChannel';
import type { SessionChannel } from './deliveries';
import type { TenantRouter } from './prefetch/fairQueues';
import {
  createSpillLanes,
  type Open,
  openLanes,
  openQueue,
  openTaskLane,
  type SessionContext,
} from './sources';
import type { SpillLanesOptions } from './spillLanes';

export interface SessionOptions {
  readonly ctx: SessionContext;
  readonly consumerTimeoutMs: number | undefined;
  readonly router: TenantRouter;
  readonly spillLanes: Pick<SpillLanesOptions, 'access' | 'count'> & {
    /** Numbers of those that exist. */
    readonly existing: readonly number[];
  };
  /** The tasks of a queue with conversations wait in its first lane. */
  readonly hasTaskLane: boolean;
  onCanceled(queue: string): void;
}

/** Consuming on one connection, until its channels end. */
export interface ConsumerSession {
  readonly epoch: number;
  /**
   * Resolves when a channel ended or RabbitMQ canceled a consumer, with the reason; with an empty text when the
   * consumer closes, the queue is paused or resumed, or a delivery has restarted the session.
   */
  readonly ended: Promise<string>;
  /** No more deliveries come. The messages of conversations that have arrived are collected first. */
  cancel(): Promise<void>;
  /** Unacked deliveries return to their queues. */
  close(): Promise<void>;
}

/**
 * Consumes the queue. With lanes it takes tasks from them instead, and distributes what comes into the queue over them.
 * Spill lanes are read in either case. While the queue is paused, the session consumes nothing.
 *
 * @param closing aborts when the consumer closes
 * @throws ClosedError when the consumer closed meanwhile; nothing is consumed then
 */
export async function openSession(
  model: Model,
  options: SessionOptions,
  closing: AbortSignal,
): Promise<ConsumerSession> {
  const { ctx, router, consumerTimeoutMs } = options;
  const { autoPrefetch, waitingRoom, deliveries, controls, handBack } = ctx;
  if (!controls.isPaused) await handBack.prepare();
  if (controls.isPaused) return pausedSession(ctx, closing);
  const stopped = new AbortController();
  let end: (reason: string) => void = () => undefined;
  const ended = new Promise<string>((resolve) => (end = resolve));
  // Not `AbortSignal.any`: each delivery asks several times whether it has aborted, which is slow for such a signal.
  const { signal } = stopped;
  // Each waiting delivery adds a listener.
  setMaxListeners(0, signal);
  // One listener for all that wait there.
  signal.addEventListener('abort', () => waitingRoom.wakeAll());
  const closed = () => {
    stopped.abort();
    end('');
  };
  closing.addEventListener('abort', closed, { signal });
  if (closing.aborted) closed();
  // Aborts later than `signal`: a message that a closing trigger left unacked would return to the queue only after the
  // drain time, when another trigger has answered the later messages of its conversation.
  const collecting = new AbortController();
  setMaxListeners(0, collecting.signal);
  const opened: ConsumerChannel[] = [];
  const close = async () => {
    collecting.abort();
    await Promise.all(opened.map((one) => one.close()));
  };
  /** The end of one channel ends the others: left open, they would consume beside the next session. */
  const lost = async (reason: string) => {
    if (stopped.signal.aborted) return;
    stopped.abort();
    collecting.abort();
    // When the connection is lost, all channels end in the same turn of the event loop, and closing them needs no
    // answer.
    await Promise.resolve();
    await close();
    end(reason);
  };
  const open: Open = async (from, prefetch, onDelivery, priority) => {
    const channel: SessionChannel = {
      ack: (tag) => consumerChannel.ack(tag),
      // Only the consumer that collects messages has a priority.
      signal: priority === undefined ? signal : collecting.signal,
      restart: () => void lost(''),
      interrupted: (tag, hadLease) => handBack.interrupted(tag, hadLease),
    };
    const consumerChannel: ConsumerChannel = await ConsumerChannel.start(model, {
      queue: from,
      prefetch,
      consumerTimeoutMs,
      priority,
      onDelivery: (delivery) =>
        void deliveries
          .verify(delivery, channel)
          .then((known) => known && onDelivery(known, channel)),
      restore: (delivery) => handBack.restore(delivery),
      onCanceled: (reason) => {
        options.onCanceled(from);
        void lost(reason);
      },
      onLost: (error) => void lost(error?.message ?? 'the connection was lost'),
    });
    opened.push(consumerChannel);
    // The channel of the spill lanes is opened late, perhaps while the session ends.
    if (collecting.signal.aborted) await consumerChannel.close();
    return { consumerChannel, channel };
  };
  const first = options.hasTaskLane ? 1 : router.lanes;
  const onLost = (error: unknown) => void lost(messageOf(error));
  const { existing, ...lending } = options.spillLanes;
  const spillLanes = createSpillLanes(open, ctx, { ...lending, first, onLost }, signal);
  const cancel = async () => {
    const canceling = Promise.all(opened.map((one) => one.cancel()));
    await closeWithTimeout(canceling.then(() => ctx.conversations?.finish()));
    collecting.abort();
  };
  const opening = (async () => {
    await autoPrefetch.prepare();
    await spillLanes.prepare(existing);
    if (router.lanes > 0) await openLanes(open, ctx, router, signal);
    else if (options.hasTaskLane) await openTaskLane(open, ctx, signal);
    else await openQueue(open, ctx, signal);
    spillLanes.start();
  })();
  let isPausing = false;
  controls.onChange(async () => {
    isPausing = true;
    stopped.abort();
    const canceled = opening.then(() => handBack.beforeCancel()).then(cancel, () => undefined);
    void canceled.then(() => handBack.drain(opened)).then(() => end(''));
    await closeWithTimeout(canceled);
  }, signal);
  try {
    await opening;
  } catch (error) {
    stopped.abort();
    await close();
    throw error;
  }
  if (closing.aborted) {
    await close();
    throw new ClosedError('closed');
  }
  // A channel ended while others were being opened.
  if (stopped.signal.aborted && !isPausing) await close();
  return {
    epoch: Math.max(...opened.map(({ epoch }) => epoch)),
    ended,
    cancel,
    close,
  };
}

function pausedSession({ controls }: SessionContext, closing: AbortSignal): ConsumerSession {
  if (closing.aborted) throw new ClosedError('closed');
  const over = new AbortController();
  const { signal } = over;
  closing.addEventListener('abort', () => over.abort(), { signal });
  controls.onChange(() => over.abort(), signal);
  const nothing = () => Promise.resolve();
  return { epoch: 0, ended: once(signal, 'abort').then(() => ''), cancel: nothing, close: nothing };
}
