import { randomInt } from 'node:crypto';
import { setMaxListeners } from 'node:events';

import type { Delivery } from '../domain/message';
import { laneOf } from '../domain/names';
import { ClosedError, closeWithTimeout } from '../core/retryWhileUnavailable';
import type { ConsumerSettings } from '../domain/settings';
import type { Task } from '../domain/task';
import type { Model } from '../rabbitmq/connection';
import { ConsumerChannel } from '../rabbitmq/consumerChannel';
import type { AutoPrefetch } from './prefetch/autoPrefetch';
import type { ConversationCollector } from './conversations/collector';
import type { Deliveries, SessionChannel } from './deliveries';
import { LanePoller, type TenantRouter } from './prefetch/fairQueues';
import type { WaitingRoom } from './admission/waitingRoom';

/** Deliveries that are moved at once: from the queue to its lanes, and back from a lane that is no longer used. */
const PREFETCH_TO_LANES = 200;
const PREFETCH_FROM_OLD_LANE = 20;
/** Deliveries beyond the prefetch in a queue with conversations and no lane, so that messages arrive while slots are busy. */
const CONVERSATION_HEADROOM = 10;

/** The parts of a consumer that its sessions need. */
export interface SessionContext {
  readonly settings: ConsumerSettings;
  readonly autoPrefetch: AutoPrefetch;
  readonly waitingRoom: WaitingRoom;
  readonly deliveries: Deliveries;
  /** Undefined when each message is a task of its own. */
  readonly conversations: ConversationCollector | undefined;
}

export interface SessionOptions {
  readonly ctx: SessionContext;
  readonly consumerTimeoutMs: number | undefined;
  readonly router: TenantRouter;
  /** Lanes beyond those of the router, which may hold tasks of before. */
  readonly oldLanes: readonly string[];
  /** The tasks of a queue with conversations wait in its first lane. */
  readonly hasTaskLane: boolean;
  onCanceled(queue: string): void;
}

/** Consuming on one connection, until its channels end. */
export interface ConsumerSession {
  readonly epoch: number;
  /**
   * Resolves when a channel ended or RabbitMQ canceled a consumer, with the reason; with an empty text when the
   * consumer closes, or a delivery has restarted the session.
   */
  readonly ended: Promise<string>;
  /** No more deliveries come. The messages of conversations that have arrived are collected first. */
  cancel(): Promise<void>;
  /** Unacked deliveries return to their queues. */
  close(): Promise<void>;
}

/**
 * Consumes the queue. With lanes it takes tasks from them instead, and distributes what comes into the queue over them.
 * Lanes beyond a number that was lowered are emptied back into the queue.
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
  const { autoPrefetch, waitingRoom, deliveries } = ctx;
  const { queue } = ctx.settings.topology;
  const stopped = new AbortController();
  let end: (reason: string) => void = () => undefined;
  const ended = new Promise<string>((resolve) => (end = resolve));
  const signal = AbortSignal.any([closing, stopped.signal]);
  // Each waiting delivery adds a listener.
  setMaxListeners(0, signal);
  // One listener for all that wait there.
  signal.addEventListener('abort', () => waitingRoom.wakeAll());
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
      onCanceled: (reason) => {
        options.onCanceled(from);
        void lost(reason);
      },
      onLost: (error) => void lost(error?.message ?? 'the connection was lost'),
    });
    opened.push(consumerChannel);
    return { consumerChannel, channel };
  };
  try {
    await autoPrefetch.prepare();
    if (router.lanes > 0) await openLanes(open, ctx, router, signal);
    else if (options.hasTaskLane) await openTaskLane(open, ctx, signal);
    else await openQueue(open, ctx, signal);
    for (const lane of options.oldLanes) {
      await open(
        lane,
        PREFETCH_FROM_OLD_LANE,
        (delivery, channel) => void deliveries.route(delivery, channel, () => queue),
      );
    }
  } catch (error) {
    await close();
    throw error;
  }
  const closed = () => {
    stopped.abort();
    end('');
  };
  closing.addEventListener('abort', closed, { signal: stopped.signal });
  if (closing.aborted) {
    await close();
    throw new ClosedError('closed');
  }
  // A channel ended while others were being opened.
  if (stopped.signal.aborted) await close();
  return {
    epoch: Math.max(...opened.map(({ epoch }) => epoch)),
    ended,
    cancel: async () => {
      const canceling = Promise.all(opened.map((one) => one.cancel()));
      await closeWithTimeout(canceling.then(() => ctx.conversations?.finish()));
      collecting.abort();
    },
    close,
  };
}

/** A change of what is read ahead adds or cancels a consumer, so it comes in steps. */
const STEP = 2;
const MUCH = 4;
/** The next step is asked for before this part of one waits, so that reading does not stop meanwhile. */
const SOON = 0.75;

/** Tasks that wait for their key are unacked and use no slot. So RabbitMQ may deliver more than the prefetch while some wait. */
class ReadAhead {
  private prefetch: number;
  private more = 0;
  private last: Promise<void> = Promise.resolve();

  /** @param headroom deliveries that are always read ahead */
  constructor(
    private readonly consumerChannel: ConsumerChannel,
    private readonly ctx: SessionContext,
    private readonly headroom = 0,
  ) {
    this.prefetch = ctx.autoPrefetch.prefetch;
    const { keyQueues } = ctx.waitingRoom;
    keyQueues.changed = () => this.follow(keyQueues.length);
  }

  /** @param prefetch for the tasks that run */
  async resize(prefetch: number): Promise<void> {
    this.prefetch = prefetch;
    await this.apply(prefetch === 0 ? 0 : prefetch + this.headroom + this.more);
  }

  private follow(waiting: number): void {
    const grows = waiting > this.more * SOON;
    if (!grows && waiting * MUCH >= this.more) return;
    this.more = Math.ceil(waiting * STEP);
    const { mode } = this.ctx.settings.topology;
    // A queue that was declared by others may have a single active consumer.
    const ready = grows && mode !== 'declare' ? this.apply(0) : Promise.resolve();
    // The next session starts anew.
    ready.then(() => this.resize(this.prefetch)).catch(() => undefined);
  }

  private async apply(prefetch: number): Promise<void> {
    this.last = this.last.then(() => this.consumerChannel.resize(prefetch));
    await this.last;
  }
}

type OnDelivery = (delivery: Delivery, channel: SessionChannel) => void;
type Open = (
  from: string,
  prefetch: number,
  onDelivery: OnDelivery,
  priority?: number,
) => Promise<{ readonly consumerChannel: ConsumerChannel; readonly channel: SessionChannel }>;

/** Runs the tasks of the queue as they are delivered. */
async function openQueue(open: Open, ctx: SessionContext, signal: AbortSignal): Promise<void> {
  const { settings, autoPrefetch, deliveries, conversations } = ctx;
  const { prefetch } = autoPrefetch;
  const headroom = conversations ? CONVERSATION_HEADROOM : 0;
  const { consumerChannel } = await open(
    settings.topology.queue,
    prefetch + headroom,
    (delivery, channel) => {
      if (!conversations) return void deliveries.process(delivery, channel);
      void conversations.receive(delivery, channel, (task) => deliveries.process(task, channel));
    },
  );
  void autoPrefetch.adjust(new ReadAhead(consumerChannel, ctx, headroom), prefetch, signal);
}

/** Tasks wait in a lane, so that the messages behind them reach their mailboxes while all slots are busy. */
async function openTaskLane(open: Open, ctx: SessionContext, signal: AbortSignal): Promise<void> {
  const { settings, autoPrefetch, deliveries } = ctx;
  const { prefetch } = autoPrefetch;
  const lane = laneOf(settings.topology.queue, 0);
  const { consumerChannel } = await open(
    lane,
    prefetch,
    (delivery, channel) => void deliveries.process(delivery, channel),
  );
  await emptyQueue(open, ctx, (delivery, channel) =>
    deliveries.route(delivery, channel, () => lane),
  );
  void autoPrefetch.adjust(new ReadAhead(consumerChannel, ctx), prefetch, signal);
}

/**
 * Empties the queue into mailboxes and lanes. With conversations each trigger has another consumer priority, so that one
 * of them gets all messages, in order. It is below that of version 1.1, which keeps a conversation in its own memory.
 */
async function emptyQueue(
  open: Open,
  { settings, conversations }: SessionContext,
  move: (delivery: Delivery, channel: SessionChannel) => Promise<unknown>,
): Promise<void> {
  const onDelivery: OnDelivery = (delivery, channel) => {
    if (!conversations) return void move(delivery, channel);
    void conversations.receive(delivery, channel, (task) => move(task, channel));
  };
  const priority = conversations && -randomInt(1, 2 ** 31);
  await open(settings.topology.queue, PREFETCH_TO_LANES, onDelivery, priority);
}

async function openLanes(
  open: Open,
  ctx: SessionContext,
  router: TenantRouter,
  signal: AbortSignal,
): Promise<void> {
  const { settings, autoPrefetch, waitingRoom, deliveries } = ctx;
  const { queue } = settings.topology;
  const { keyQueues } = waitingRoom;
  const { consumerChannel: pulled, channel } = await open(queue, 0, () => undefined);
  const poller = new LanePoller({
    router,
    settings,
    slots: () => autoPrefetch.prefetch + keyQueues.length,
    async pull(lane) {
      const delivery = await pulled.pull(laneOf(queue, lane));
      return delivery && (await deliveries.verify(delivery, channel));
    },
    async take(delivery) {
      await deliveries.process(delivery, channel);
    },
  });
  await emptyQueue(open, ctx, async (delivery, sourceChannel) => {
    let lane = 0;
    const choose = (task: Task) => {
      lane = router.laneOf(task);
      return laneOf(queue, lane);
    };
    if (await deliveries.route(delivery, sourceChannel, choose)) poller.filled(lane);
  });
  const slots = { resize: () => Promise.resolve(poller.filled()) };
  keyQueues.changed = () => poller.filled();
  void autoPrefetch.adjust(slots, autoPrefetch.prefetch, signal);
  // Rejects when the channel ends, which ends the session anyway.
  poller.work(signal).catch(() => undefined);
}
