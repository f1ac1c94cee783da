import { ClosedError, messageOf } from '../../../base/core/errors';
import { sleep } from '../../../base/core/timers';
import type { EmitEvent } from '../../../base/domain/events';
import type { SettleResult, Task } from '../../../base/domain/task';
import { decode } from '../../../base/messages/decode';
import type { Delivery, DeliveryTag } from '../../../base/domain/message';
import { withoutOwnHeaders } from '../../../base/messages/signature';
import { TASK_QUEUE } from '../../tasks/lifecycle/setAside';
import { inConsumerSpan } from '../../../base/telemetry/consumerSpan';
import type { Ticket } from '../admission/ticket';
import { type DeliveryState, deliveryState, type Stage } from './inspect';
import { type DeliveryChannel, type DeliveryContext, processDelivery } from './processDelivery';

export interface DeliveriesContext extends DeliveryContext {
  readonly emit: EmitEvent;
  /**
   * Checks a delivery's signature, and strips internal headers that an untrusted publisher set. If the message is a
   * dead letter that was moved back into the queue, also strips its permissions to read stored data.
   *
   * @throws ClosedError when the signal aborts first, in which case RabbitMQ requeues the delivery
   */
  verified(delivery: Delivery, signal: AbortSignal): Promise<Delivery>;
  settled(messageId: string | undefined, result: SettleResult): void;
  /** Called whenever the number of deliveries in flight changes. */
  readonly inFlightChanged: () => void;
}

export interface SessionChannel extends DeliveryChannel {
  /** Closes and reopens the consumer's channels, which returns all unacked deliveries to their queues. */
  restart(): void;
}

/**
 * How long to wait, in ms, before requeuing a message that can be neither processed nor dead-lettered. Requeuing is
 * delayed because it reopens the consumer's channels, which interrupts all other deliveries.
 */
const RETURN_AFTER_MS = 30_000;

/**
 * What `inspect` reports of a delivery. It has a ticket once it is processed as a task.
 *
 * An entry is emptied when it is removed. V8's discarded hash tables can still refer to the entry, and would carry the
 * whole delivery into the old generation, where collecting it costs more.
 */
interface Tracked {
  delivery: Delivery | undefined;
  ticket?: Ticket | undefined;
}

const statesOf = (entries: Iterable<Tracked>, stage: Stage): DeliveryState[] =>
  [...entries].flatMap(({ delivery, ticket }) =>
    delivery ? deliveryState(delivery, ticket ?? stage) : [],
  );

/**
 * Processes and tracks a consumer's deliveries.
 *
 * An unacked delivery would occupy a prefetch slot forever. This class therefore settles or requeues every delivery,
 * even after an unexpected exception. Its methods never return a rejected promise.
 */
export class Deliveries {
  readonly inFlight: InFlight;
  private readonly tracked = new Map<DeliveryTag, Tracked>();
  private readonly verifying = new Set<Tracked>();

  constructor(private readonly ctx: DeliveriesContext) {
    this.inFlight = new InFlight(ctx.inFlightChanged);
  }

  isInFlight(tag: DeliveryTag): boolean {
    return this.tracked.has(tag);
  }

  inspect(): DeliveryState[] {
    return [
      ...statesOf(this.tracked.values(), 'routing'),
      ...statesOf(this.verifying, 'verifying'),
    ];
  }

  /**
   * Checks a delivery's signature and strips untrusted headers. Call this before any other processing.
   *
   * @returns undefined if the check threw, in which case the delivery has been dead-lettered or requeued
   */
  async verify(delivery: Delivery, channel: SessionChannel): Promise<Delivery | undefined> {
    return await this.check(delivery, channel).catch((error: unknown) =>
      this.failUnverified(error, delivery, channel),
    );
  }

  /**
   * Like `verify`, but passes the delivery to `use` only after `previous` has resolved. This keeps a channel's
   * deliveries in order: checks can end in any order, because some of them ask Redis.
   */
  async verifyAfter(
    previous: Promise<void>,
    delivery: Delivery,
    channel: SessionChannel,
    use: (verified: Delivery) => void,
  ): Promise<void> {
    let verified: Delivery | undefined;
    try {
      verified = await this.check(delivery, channel);
    } catch (error) {
      // Do not wait for the dead letter. RabbitMQ may block its publish, which would hold up all later deliveries.
      void this.failUnverified(error, delivery, channel);
    }
    await previous;
    if (verified) use(verified);
  }

  /** Handles a delivery with the `settle` callback instead of a workflow, and reports any result that it returns. */
  async handle(
    delivery: Delivery,
    channel: SessionChannel,
    settle: () => Promise<SettleResult | undefined>,
  ): Promise<void> {
    const result = settle().catch((error: unknown) => this.fail(error, delivery, channel));
    await this.track(delivery, result);
  }

  /**
   * Processes a delivery as a task. Returns undefined if the message was moved to an overflow queue, or was left
   * unacknowledged for RabbitMQ to redeliver.
   */
  async process(delivery: Delivery, channel: SessionChannel): Promise<SettleResult | undefined> {
    const { ctx } = this;
    const tracked: Tracked = { delivery };
    const onTicket = (ticket: Ticket) => {
      tracked.ticket = ticket;
      channel.onTicket?.(ticket);
    };
    const result = inConsumerSpan(delivery, ctx.settings.topology.queue, (traced, span) =>
      processDelivery(traced, { ...channel, span, onTicket }, ctx).catch((error: unknown) =>
        this.fail(error, traced, channel),
      ),
    );
    await this.track(delivery, result, tracked);
    return await result;
  }

  /**
   * Moves a delivery from the task queue to a lane queue (`<queue>.lane.<n>`), or back. A crash during the move leaves
   * the message in both queues with the same ID, and the lease lets only one copy run.
   *
   * @returns whether the delivery was moved
   */
  async route(
    delivery: Delivery,
    channel: SessionChannel,
    choose: (task: Task) => string,
  ): Promise<boolean> {
    const { settlement, settings, setAside, ranks } = this.ctx;
    let isMoved = false;
    const move = async (): Promise<undefined> => {
      const decoded = decode(delivery, settings);
      if (decoded.kind === 'unreadable') {
        await this.process(delivery, channel);
        return;
      }
      const { task } = decoded;
      const { signal, ack } = channel;
      const rank = ranks.of(task);
      const to = choose(task);
      const lane = to === settings.topology.queue ? TASK_QUEUE : to;
      channel.moving?.(delivery.tag, rank);
      try {
        await setAside.move({ task, rank, lane, delayMs: 0, signal }, (placed) =>
          settlement.moveTo(placed, to, ack),
        );
      } catch (error) {
        channel.interrupted?.(delivery.tag, false, rank);
        throw error;
      }
      isMoved = true;
    };
    await this.handle(delivery, channel, move);
    return isMoved;
  }

  private async check(delivery: Delivery, { signal }: SessionChannel): Promise<Delivery> {
    const entry: Tracked = { delivery };
    this.verifying.add(entry);
    try {
      return await this.ctx.verified(delivery, signal);
    } finally {
      this.verifying.delete(entry);
      entry.delivery = undefined;
    }
  }

  private async failUnverified(
    error: unknown,
    delivery: Delivery,
    channel: SessionChannel,
  ): Promise<undefined> {
    // The signature could not be checked, so strip all of this package's headers: any of them could be forged.
    await this.track(delivery, this.fail(error, withoutOwnHeaders(delivery), channel));
  }

  /** Counts a delivery as in flight until `end` resolves, and then reports the result, if there is any. */
  private async track(
    delivery: Delivery,
    end: Promise<SettleResult | undefined>,
    tracked: Tracked = { delivery },
  ): Promise<void> {
    this.inFlight.begin();
    this.tracked.set(delivery.tag, tracked);
    const result = await end;
    this.tracked.delete(delivery.tag);
    tracked.delivery = tracked.ticket = undefined;
    if (result) this.ctx.settled(delivery.properties.messageId, result);
    this.inFlight.end();
  }

  /**
   * Dead-letters a delivery whose processing threw. If that also fails, restarts the session to requeue the delivery.
   *
   * @returns undefined when the delivery is back in its queue
   */
  private async fail(
    error: unknown,
    delivery: Delivery,
    { ack, signal, restart }: SessionChannel,
  ): Promise<SettleResult | undefined> {
    if (error instanceof ClosedError) return undefined;
    const { settlement, emit } = this.ctx;
    const { messageId } = delivery.properties;
    const message = messageOf(error);
    emit('internal_error', { messageId, error: message });
    try {
      const cause = { reason: 'internal_error', message } as const;
      return await settlement.deadLetterUnrecorded(delivery, cause, ack);
    } catch (failure) {
      const why = `the message could not be dead-lettered, so it is requeued: ${messageOf(failure)}`;
      emit('internal_error', { messageId, error: why });
      await sleep(RETURN_AFTER_MS, signal);
      if (!signal.aborted) restart();
      return undefined;
    }
  }
}

/** Counts operations in flight, and lets callers wait until all have finished. */
export class InFlight {
  private count = 0;
  private waiting: (() => void)[] = [];

  constructor(private readonly changed: () => void = () => undefined) {}

  get size(): number {
    return this.count;
  }

  begin(): void {
    this.count += 1;
    this.changed();
  }

  end(): void {
    this.count -= 1;
    this.changed();
    if (this.count === 0) for (const resolve of this.waiting.splice(0)) resolve();
  }

  /** Resolves when all work has ended, or after `limitMs`. */
  async empty(limitMs?: number): Promise<void> {
    if (this.count === 0) return;
    const ended = new Promise<void>((resolve) => this.waiting.push(resolve));
    if (limitMs === undefined) return await ended;
    const limit = new AbortController();
    await Promise.race([ended.then(() => limit.abort()), sleep(limitMs, limit.signal)]);
  }
}
