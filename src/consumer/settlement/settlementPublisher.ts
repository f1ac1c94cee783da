import type { AgentSwarmError } from '../../core/errors';
import {
  deadLetterMessage,
  type Keep,
  requeuedMessage,
  retryMessage,
  type Unrouted,
} from '../../messages/encode';
import type { Delivery, Outgoing, Publisher } from '../../domain/message';
import { retryWhileUnavailable } from '../../core/retryWhileUnavailable';
import type { DeadLetterRecord, RetryMessage, Task } from '../../domain/task';
import type { TaskPayloads } from '../../payloads/taskPayloads';

export interface SettlementPublisherOptions {
  readonly publisher: Publisher;
  readonly queue: string;
  readonly deadExchange: string;
  /** Where to publish a message that must return to the queue. */
  delayRoute(
    delayMs: number,
    priority: number | undefined,
  ): Pick<Outgoing, 'exchange' | 'routingKey'>;
  onUnavailable(error: AgentSwarmError): void;
  /** Adds a dead letter that was published to the index of its queue. Must not reject. */
  indexDeadLetter(message: Outgoing): Promise<void>;
  readonly payloads: TaskPayloads;
}

/**
 * Publishes the next message of a delivery: its retry, itself again, or its dead letter. Keeps trying while RabbitMQ is
 * unavailable or a queue is missing or full: acking the delivery without it would lose the task.
 */
export class SettlementPublisher {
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

  /** The same message to another queue. */
  async move(task: Task, to: string): Promise<void> {
    const { queue } = this.options;
    const route = { exchange: '', routingKey: to };
    await this.publish((keep) => ({ ...requeuedMessage(task, queue, keep), ...route }));
  }

  /** A new task, such as a join. @throws ClosedError when the signal aborts first */
  async newTask(message: Outgoing, signal: AbortSignal): Promise<void> {
    await this.publish(() => message, undefined, signal);
  }

  async deadLetter(delivery: Delivery, deadLetterRecord: DeadLetterRecord): Promise<void> {
    const { deadExchange, queue, publisher } = this.options;
    const to = { exchange: deadExchange, queue };
    await this.options.payloads.deadLettered(delivery);
    const message = await this.publish(
      (keep) => deadLetterMessage(delivery, deadLetterRecord, to, keep),
      async (again) => {
        if (again) await publisher.checkExchange(deadExchange);
      },
    );
    await this.options.indexDeadLetter(message);
  }

  private async publishDelayed(make: (keep: Keep) => Unrouted, delayMs: number): Promise<void> {
    await this.publish((keep) => {
      const message = make(keep);
      return { ...message, ...this.options.delayRoute(delayMs, message.properties.priority) };
    });
  }

  /**
   * @param prepare called before each try; `again` after a failure, when an exchange or a queue may be missing
   * @returns what was published
   * @throws RejectedError `too_large` when the message cannot be encoded even with few headers: waiting would not help
   */
  private async publish(
    make: (keep: Keep) => Outgoing,
    prepare?: (again: boolean) => Promise<void>,
    signal?: AbortSignal,
  ): Promise<Outgoing> {
    let message = make('all headers');
    let isShort = false;
    let failed = false;
    const send = async () => {
      await prepare?.(failed);
      await this.options.publisher.publish(message);
    };
    await retryWhileUnavailable(send, {
      refused: 'wait',
      signal,
      onUnavailable: (error) => {
        failed = true;
        if (error.code !== 'too_large') return this.options.onUnavailable(error);
        if (isShort) throw error;
        isShort = true;
        message = make('own headers');
      },
    });
    return message;
  }
}
