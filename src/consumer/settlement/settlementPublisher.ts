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
import { isMissing } from '../../rabbitmq/errors';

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

interface Attempts {
  /** Called before each attempt; `again` after a failure, when an exchange or a queue may be missing. */
  prepare?(again: boolean): Promise<void>;
  /** Whether an error is thrown instead of retried. */
  givesUp?(error: AgentSwarmError): boolean;
  readonly signal?: AbortSignal;
}

/** How long a task is delayed when its lane is missing, ms. This value passes through only one delay queue. */
const MISSING_LANE_DELAY_MS = 1600;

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

  /**
   * The same message to another queue. If that is a lane which no longer exists, the message returns to the queue after a
   * delay instead: under Verify Only the lane may never come back.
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

  /** A new task, such as a join. @throws ClosedError when the signal aborts first */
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
  }

  private async publishDelayed(make: (keep: Keep) => Unrouted, delayMs: number): Promise<void> {
    await this.publish((keep) => {
      const message = make(keep);
      return { ...message, ...this.options.delayRoute(delayMs, message.properties.priority) };
    });
  }

  /**
   * @returns what was published
   * @throws RejectedError `too_large` when the message cannot be encoded even with few headers: waiting would not help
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
    });
    return message;
  }
}
