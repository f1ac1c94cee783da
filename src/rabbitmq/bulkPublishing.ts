import { RejectedError, UnavailableError, ValidationError, wasNotSent } from '../core/errors';
import type { Publisher } from '../domain/message';

/** A publisher that can also check and prepare the destination. */
export interface CheckingPublisher extends Publisher {
  /**
   * Messages that wait in a queue and in its lanes. Messages that a consumer has received are not counted.
   *
   * @throws RejectedError `not_found`
   */
  depth(queue: string): Promise<number>;
  /** The same for a caller that knows the number of lanes, so that a missing lane does not hide those behind it. */
  depthWithLanes?(queue: string, lanes: number): Promise<number>;
  /** Tells queues with the same name apart in Redis. */
  readonly vhost?: string;
  /**
   * Declares what returns delayed messages to a queue. The delay queues themselves follow with the first message.
   *
   * @throws RejectedError `not_found`, `permission_denied`
   */
  ensureDelayQueues(queue: string, delayMs: number): Promise<void>;
}

/**
 * Remembers that a server is unavailable, so that the remaining items fail at once instead of waiting for it one by
 * one.
 */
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
   * @param name empty for the default exchange, which always exists
   * @throws RejectedError `not_found`
   */
  async check(name: string): Promise<void> {
    if (name === '') return;
    let check = this.checks.get(name);
    if (!check) {
      check = this.publisher.checkExchange(name).catch((error: unknown) => {
        if (!(error instanceof RejectedError) || error.code !== 'not_found') throw error;
        const hint =
          'Correct Exchange, or create the exchange, for example by publishing a workflow whose trigger binds to it.';
        throw new RejectedError(error.code, `The exchange "${name}" does not exist.`, hint, {
          cause: error,
        });
      });
      this.checks.set(name, check);
    }
    await check;
  }
}

/**
 * Keeps a queue from growing past a limit. Reads the length of each queue once, before the first message to it, and
 * then counts the messages of this call. Messages that others send in the meantime are not counted, so the queue may
 * grow past the limit by those.
 */
export class QueueLengthLimit {
  private readonly capacities = new Map<string, Promise<{ left: number }>>();

  /** @param max tasks that may wait in a queue; undefined: no limit */
  constructor(
    private readonly lengths: Pick<CheckingPublisher, 'depth'>,
    private readonly max: number | undefined,
  ) {}

  /**
   * Counts one message, even if sending it fails later.
   *
   * @param queue undefined when the task goes to an exchange
   * @throws UnavailableError `queue_full`
   * @throws RejectedError `not_found` when the queue does not exist
   * @throws ValidationError when there is a limit and no queue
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
    let reading = capacities.get(queue);
    if (!reading) {
      reading = lengths.depth(queue).then((depth) => ({ left: max - depth }));
      capacities.set(queue, reading);
    }
    const capacity = await reading;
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

/** Limits how many messages wait for their confirms, by count and by size. One caller may wait at a time. */
export class Window {
  private count = 0;
  private bytes = 0;
  private waiter: { readonly isReady: () => boolean; resolve(): void } | undefined;

  constructor(
    private readonly maxCount: number,
    private readonly maxBytes = 32 * 1024 * 1024,
  ) {}

  /** Counts a message until `sending` resolves, which must not reject. */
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
   * Resolves when another message may be added. A message larger than the whole window may be added too, but no other
   * after it.
   */
  async waitForSpace(): Promise<void> {
    await this.until(() => this.count < this.maxCount && this.bytes < this.maxBytes);
  }

  /** Resolves when no message is left. */
  async waitUntilEmpty(): Promise<void> {
    await this.until(() => this.count === 0);
  }

  private async until(isReady: () => boolean): Promise<void> {
    if (isReady()) return;
    await new Promise<void>((resolve) => (this.waiter = { isReady, resolve }));
  }
}
