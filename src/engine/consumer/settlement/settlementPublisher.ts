import type { AgentSwarmError } from '../../../base/core/errors';
import {
  deadLetterMessage,
  type Keep,
  requeuedMessage,
  retryMessage,
  type Unrouted,
} from '../../../base/messages/encode';
import type { Delivery, Outgoing, Publisher } from '../../../base/domain/message';
import { retryWhileUnavailable } from '../../../base/core/retryWhileUnavailable';
import type { DeadLetterRecord, RetryMessage, Task } from '../../../base/domain/task';
import type { TaskPayloads } from '../../payloads/taskPayloads';
import { isMissing } from '../../../base/rabbitmq/errors';

export interface SettlementPublisherOptions {
  readonly publisher: Publisher;
  readonly queue: string;
  readonly deadExchange: string;
  /** Returns the exchange and routing key that bring a message back to the task queue after `delayMs`. */
  delayRoute(
    delayMs: number,
    priority: number | undefined,
  ): Pick<Outgoing, 'exchange' | 'routingKey'>;
  onUnavailable(error: AgentSwarmError): void;
  /** Adds a published dead letter to the dead-letter queue's index in Redis. Must not reject. */
  indexDeadLetter(message: Outgoing): Promise<void>;
  /** Tells the host of a published dead letter. Must not reject. */
  announce?(message: Outgoing, delivery: Delivery): Promise<void>;
  readonly payloads: TaskPayloads;
}

interface Attempts {
  /** Called before each publish attempt. `again` is true after a failure, when an exchange or queue may be missing. */
  prepare?(again: boolean): Promise<void>;
  /** Returns true to rethrow `error` instead of retrying the publish. */
  givesUp?(error: AgentSwarmError): boolean;
  readonly signal?: AbortSignal;
}

/**
 * Requeue delay for a task whose destination queue is missing. The value equals the delay of a single delay queue, so
 * the message needs only one hop.
 */
const MISSING_LANE_DELAY_MS = 1600;

/**
 * Publishes the message that replaces a delivery: a retry, a requeued copy or a dead letter. Keeps retrying while
 * RabbitMQ is unavailable or a queue is missing or full, because acking without a replacement would lose the task.
 */
export class SettlementPublisher {
  /** The number of messages that are being published, and that RabbitMQ has not confirmed yet. */
  unconfirmed = 0;

  constructor(private readonly options: SettlementPublisherOptions) {}

  async retry(task: Task, retry: RetryMessage): Promise<void> {
    const { queue } = this.options;
    await this.options.payloads.extendForRetry(task.delivery, retry.delayMs);
    await this.publishDelayed((keep) => retryMessage(task, retry, queue, keep), retry.delayMs);
  }

  async publishRequeued(task: Task, delayMs: number): Promise<void> {
    const { queue } = this.options;
    await this.options.payloads.extendForRetry(task.delivery, delayMs);
    await this.publishDelayed((keep) => requeuedMessage(task, queue, keep), delayMs);
  }

  /**
   * Republishes a task's message to the queue `to`. If `to` is a lane queue (`<queue>.lane.<n>`) that has been deleted,
   * the message returns to the task queue after a delay. This method does not wait for `to` to be recreated, because in
   * Verify Only mode that may never happen.
   */
  async move(task: Task, to: string): Promise<void> {
    const { queue } = this.options;
    const route = { exchange: '', routingKey: to };
    const make = (keep: Keep) => ({ ...requeuedMessage(task, queue, keep), ...route });
    try {
      await this.publish(make, { givesUp: (error) => to !== queue && error.code === 'unroutable' });
    } catch (error) {
      if (!isMissing(error)) throw error;
      await this.publishRequeued(task, MISSING_LANE_DELAY_MS);
    }
  }

  /**
   * Publishes a new task, such as the follow-up task of a fan-out.
   *
   * @throws ClosedError when the signal aborts first
   */
  async newTask(message: Outgoing, signal: AbortSignal): Promise<void> {
    await this.publish(() => message, { signal });
  }

  async deadLetter(delivery: Delivery, deadLetterRecord: DeadLetterRecord): Promise<void> {
    const { deadExchange, queue, publisher } = this.options;
    const to = { exchange: deadExchange, queue };
    await this.options.payloads.deadLettered(delivery);
    const message = await this.publish(
      (keep) => deadLetterMessage(delivery, deadLetterRecord, to, keep),
      {
        async prepare(again) {
          if (again) await publisher.checkExchange(deadExchange);
        },
      },
    );
    await this.options.indexDeadLetter(message);
    await this.options.announce?.(message, delivery);
  }

  private async publishDelayed(make: (keep: Keep) => Unrouted, delayMs: number): Promise<void> {
    await this.publish((keep) => {
      const message = make(keep);
      return { ...message, ...this.options.delayRoute(delayMs, message.properties.priority) };
    });
  }

  /**
   * Publishes with retries. If the headers are too large, falls back to only this package's own headers.
   *
   * @returns the message that was published
   * @throws RejectedError `too_large` when even the reduced message cannot be encoded, since retrying would not help
   */
  private async publish(
    make: (keep: Keep) => Outgoing,
    { prepare, signal, givesUp }: Attempts = {},
  ): Promise<Outgoing> {
    let message = make('all headers');
    let isShort = false;
    let failed = false;
    const send = async () => {
      await prepare?.(failed);
      await this.options.publisher.publish(message);
    };
    this.unconfirmed += 1;
    await retryWhileUnavailable(send, {
      refused: 'wait',
      signal,
      onUnavailable: (error) => {
        failed = true;
        if (error.code !== 'too_large') {
          this.options.onUnavailable(error);
          if (givesUp?.(error)) throw error;
          return;
        }
        if (isShort) throw error;
        isShort = true;
        message = make('own headers');
      },
    }).finally(() => (this.unconfirmed -= 1));
    return message;
  }
}
