import { RejectedError, UnavailableError, ValidationError, wasNotSent } from '../core/errors';
import { getOrInsert } from '../core/maps';
import type { Publisher } from '../domain/message';

/** A publisher that can also check and prepare the destination. */
export interface CheckingPublisher extends Publisher {
  /**
   * Returns the number of ready messages in a queue and its lane queues (`<queue>.lane.<n>`), excluding unacked
   * messages.
   *
   * @throws RejectedError `not_found`
   */
  depth(queue: string): Promise<number>;
  /**
   * Returns the number of ready messages in a queue and its lane queues (`<queue>.lane.0`, `<queue>.lane.1` and so on).
   * `depth` stops counting at the first gap in that numbering. This method skips gaps at indexes below `lanes`.
   */
  depthWithLanes?(queue: string, lanes: number): Promise<number>;
  /** The virtual host, which distinguishes queues with the same name when they are looked up in Redis. */
  readonly vhost?: string;
  /**
   * Declares the route from the delay queues back to `queue`. The delay queues themselves are declared when the first
   * delayed message is published.
   *
   * @throws RejectedError `not_found`, `permission_denied`
   */
  ensureDelayQueues(queue: string, delayMs: number): Promise<void>;
}

/** Remembers that a server is unavailable, so that the remaining items fail fast instead of each timing out. */
export class BrokerAvailability {
  private error: UnavailableError | undefined;

  async use<T>(operation: () => Promise<T>): Promise<T> {
    if (this.error) throw this.error;
    try {
      return await operation();
    } catch (error) {
      if (wasNotSent(error)) this.error = error;
      throw error;
    }
  }
}

/** Checks each exchange once, before the first message to it. A missing exchange fails only the messages sent to it. */
export class KnownExchanges {
  private readonly checks = new Map<string, Promise<void>>();

  constructor(private readonly publisher: CheckingPublisher) {}

  /**
   * Checks that an exchange exists.
   *
   * @param name empty for the default exchange, which always exists
   * @throws RejectedError `not_found`
   */
  async check(name: string): Promise<void> {
    if (name === '') return;
    await getOrInsert(this.checks, name, () =>
      this.publisher.checkExchange(name).catch((error: unknown) => {
        if (!(error instanceof RejectedError) || error.code !== 'not_found') throw error;
        const hint =
          'Correct Exchange, or create the exchange, for example by publishing a workflow whose trigger binds to it.';
        throw new RejectedError(error.code, `The exchange "${name}" does not exist.`, hint, {
          cause: error,
        });
      }),
    );
  }
}

/**
 * Enforces Max Queue Length for one batch of messages. It reads each queue's length once, and then counts the messages
 * that it admits. Messages from concurrent senders are not counted, so the queue may still exceed the limit.
 */
export class QueueLengthLimit {
  private readonly capacities = new Map<string, Promise<{ left: number }>>();

  /** @param max the maximum number of waiting tasks per queue, or undefined for no limit */
  constructor(
    private readonly lengths: Pick<CheckingPublisher, 'depth'>,
    private readonly max: number | undefined,
  ) {}

  /**
   * Reserves room in the queue for one message. The reservation is not released if sending fails.
   *
   * @param queue undefined when the task goes to an exchange
   * @throws UnavailableError `queue_full`
   * @throws RejectedError `not_found` when the queue does not exist
   * @throws ValidationError when a limit is set but the destination is an exchange
   */
  async check(queue: string | undefined): Promise<void> {
    const { max, lengths, capacities } = this;
    if (max === undefined) return;
    if (queue === undefined) {
      throw new ValidationError(
        'Max Queue Length',
        'cannot be used with an exchange',
        'Send to a queue, or remove this option.',
      );
    }
    const read = async () => ({ left: max - (await lengths.depth(queue)) });
    const capacity = await getOrInsert(capacities, queue, read);
    if (capacity.left <= 0) {
      throw new UnavailableError(
        'queue_full',
        `Queue "${queue}" has ${max} or more waiting tasks; this task was not sent.`,
        'Send it again later, add consumers, or raise Max Queue Length.',
      );
    }
    capacity.left -= 1;
  }
}

/** Limits the number and total size of unconfirmed messages. Only one caller may wait on it at a time. */
export class Window {
  private count = 0;
  private bytes = 0;
  private waiter: { readonly isReady: () => boolean; resolve(): void } | undefined;

  constructor(
    private readonly maxCount: number,
    private readonly maxBytes = 32 * 1024 * 1024,
  ) {}

  /** Counts a message as unconfirmed until `sending` resolves. `sending` must not reject. */
  add(bytes: number, sending: Promise<void>): void {
    this.count += 1;
    this.bytes += bytes;
    void sending.then(() => {
      this.count -= 1;
      this.bytes -= bytes;
      if (!this.waiter?.isReady()) return;
      this.waiter.resolve();
      this.waiter = undefined;
    });
  }

  /**
   * Resolves when there is room for another message. The size of that message is not considered, so it may overshoot
   * the byte limit.
   */
  async waitForSpace(): Promise<void> {
    await this.until(() => this.count < this.maxCount && this.bytes < this.maxBytes);
  }

  /** Resolves when every message has been confirmed or has failed. */
  async waitUntilEmpty(): Promise<void> {
    await this.until(() => this.count === 0);
  }

  private async until(isReady: () => boolean): Promise<void> {
    if (isReady()) return;
    await new Promise<void>((resolve) => (this.waiter = { isReady, resolve }));
  }
}
