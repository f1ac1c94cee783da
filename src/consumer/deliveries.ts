import { messageOf } from '../core/errors';
import { ClosedError, sleep } from '../core/retryWhileUnavailable';
import type { EmitEvent } from '../domain/events';
import type { SettleResult, Task } from '../domain/task';
import { decode } from '../messages/decode';
import type { Delivery, DeliveryTag } from '../domain/message';
import { withoutOwnHeaders } from '../messages/signature';
import { inConsumerSpan } from '../telemetry/consumerSpan';
import { type DeliveryChannel, type DeliveryContext, processDelivery } from './processDelivery';

export interface DeliveriesContext extends DeliveryContext {
  readonly emit: EmitEvent;
  /**
   * Removes headers that untrusted publishers wrote, and the grants of moved dead letters.
   *
   * @throws ClosedError when the signal aborts first: the delivery is back in its queue
   */
  verified(delivery: Delivery, signal: AbortSignal): Promise<Delivery>;
  settled(messageId: string | undefined, result: SettleResult): void;
  /** Deliveries came or ended. */
  readonly inFlightChanged: () => void;
}

export interface SessionChannel extends DeliveryChannel {
  /** Ends the session: all unacked deliveries return to their queues, and the next session begins. */
  restart(): void;
}

/** How long a message is kept that can be neither processed nor dead-lettered, ms: its return interrupts all others. */
const RETURN_AFTER_MS = 30_000;

/**
 * What a consumer does with its deliveries. Each one ends, also when processing it fails because of a fault in this
 * package: an unsettled delivery would occupy a prefetch slot forever. No method rejects.
 */
export class Deliveries {
  readonly inFlight: InFlight;
  private readonly tags = new Set<DeliveryTag>();

  constructor(private readonly ctx: DeliveriesContext) {
    this.inFlight = new InFlight(ctx.inFlightChanged);
  }

  isInFlight(tag: DeliveryTag): boolean {
    return this.tags.has(tag);
  }

  /** To be called first. @returns undefined when the delivery has ended */
  async verify(delivery: Delivery, channel: SessionChannel): Promise<Delivery | undefined> {
    try {
      return await this.ctx.verified(delivery, channel.signal);
    } catch (error) {
      // It is unknown which of its headers an untrusted publisher wrote.
      await this.track(delivery, this.fail(error, withoutOwnHeaders(delivery), channel));
      return undefined;
    }
  }

  /** Settles a delivery without running it. @param settle resolves to undefined when nothing is to be reported */
  async handle(
    delivery: Delivery,
    channel: SessionChannel,
    settle: () => Promise<SettleResult | undefined>,
  ): Promise<void> {
    const result = settle().catch((error: unknown) => this.fail(error, delivery, channel));
    await this.track(delivery, result);
  }

  /** @returns undefined when the delivery is not settled */
  async process(delivery: Delivery, channel: SessionChannel): Promise<SettleResult | undefined> {
    const { ctx } = this;
    const result = inConsumerSpan(delivery, ctx.settings.topology.queue, (traced, span) =>
      processDelivery(traced, { ...channel, span }, ctx).catch((error: unknown) =>
        this.fail(error, traced, channel),
      ),
    );
    await this.track(delivery, result);
    return await result;
  }

  /**
   * Moves a delivery from the queue to a lane, or back. A crash on the way leaves the message in both queues with the
   * same id, and the lease lets only one of them run.
   *
   * @returns whether it was moved
   */
  async route(
    delivery: Delivery,
    channel: SessionChannel,
    choose: (task: Task) => string,
  ): Promise<boolean> {
    const { settlement, settings } = this.ctx;
    let isMoved = false;
    const move = async (): Promise<undefined> => {
      const decoded = decode(delivery, settings);
      if (decoded.kind === 'unreadable') {
        await this.process(delivery, channel);
        return;
      }
      await settlement.moveTo(decoded.task, choose(decoded.task), channel.ack);
      isMoved = true;
    };
    await this.handle(delivery, channel, move);
    return isMoved;
  }

  /** @param end undefined when nothing is to be reported */
  private async track(delivery: Delivery, end: Promise<SettleResult | undefined>): Promise<void> {
    this.inFlight.begin();
    this.tags.add(delivery.tag);
    const result = await end;
    this.tags.delete(delivery.tag);
    if (result) this.ctx.settled(delivery.properties.messageId, result);
    this.inFlight.end();
  }

  /**
   * Dead-letters a delivery whose processing failed. If that fails, too, it returns to its queue.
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

/** Work that has not ended. */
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
