import { randomInt } from 'node:crypto';

import type { Delivery } from '../domain/message';
import { laneOf } from '../domain/names';
import type { ConsumerSettings } from '../domain/settings';
import type { Task } from '../domain/task';
import type { ConsumerChannel } from '../rabbitmq/consumerChannel';
import type { WaitingRoom } from './admission/waitingRoom';
import type { ConversationCollector } from './collector';
import type { Deliveries, SessionChannel } from './deliveries';
import type { AutoPrefetch } from './prefetch/autoPrefetch';
import { LanePoller, type TenantRouter } from './prefetch/fairQueues';

/* Where a session takes its tasks from: the queue itself, the one lane of a queue with conversations, or several lanes. */

/** Deliveries that are moved at once from the queue to its lanes and mailboxes. */
const PREFETCH_TO_LANES = 200;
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

type OnDelivery = (delivery: Delivery, channel: SessionChannel) => void;
export type Open = (
  from: string,
  prefetch: number,
  onDelivery: OnDelivery,
  priority?: number,
) => Promise<{ readonly consumerChannel: ConsumerChannel; readonly channel: SessionChannel }>;

/** Runs the tasks of the queue as they are delivered. */
export async function openQueue(
  open: Open,
  ctx: SessionContext,
  signal: AbortSignal,
): Promise<void> {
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
export async function openTaskLane(
  open: Open,
  ctx: SessionContext,
  signal: AbortSignal,
): Promise<void> {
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

export async function openLanes(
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
