import { ClosedError } from '../../core/retryWhileUnavailable';
import type { Delivery } from '../../domain/message';

interface WaiterOptions {
  /** The task key that the waiter needs, as passed to `isInUse`. */
  readonly key: string;
  /** The lowest rank goes first. Equal ranks are FIFO. */
  readonly rank: number;
  /** Memory that the waiting delivery uses. */
  readonly bytes: number;
  readonly hasSlot: boolean;
}

/** An entry in a wait queue. */
export class Waiter {
  private isWoken = false;
  private resolve = (): void => undefined;
  /** When the waiter is woken even if it is not the head, ms of the monotonic clock. */
  until = Infinity;

  constructor(readonly options: WaiterOptions) {}

  /**
   * Resolves when the waiter should check its condition and its deadline again.
   *
   * @param at when to resolve without a wake-up, ms of the monotonic clock; 0: never
   */
  async woken(at = 0): Promise<void> {
    const timer =
      at > 0 ? setTimeout(() => this.wake(), Math.max(0, at - performance.now())) : undefined;
    if (!this.isWoken) await new Promise<void>((resolve) => (this.resolve = resolve));
    clearTimeout(timer);
    this.isWoken = false;
  }

  wake(): void {
    this.isWoken = true;
    this.resolve();
  }
}

/** Memory limit of all waiters, bytes. Further deliveries wait in the delay queues instead. */
const MAX_WAITING_BYTES = 64 * 1024 * 1024;
/** Memory overhead of a message, in addition to its body. */
const MESSAGE_BYTES = 2048;

/** Memory that a waiting delivery takes, bytes. */
export const memoryOf = ({ body }: Delivery): number => MESSAGE_BYTES + body.length;

/**
 * Named in-process wait queues, ordered by rank. A waiter is woken when it becomes the head of its queue, and again
 * whenever its condition may have changed. Wake-ups can be spurious, so waiters check in a loop.
 */
export class WaitQueues {
  private readonly queues = new Map<string, Waiter[]>();
  /** The number of waiters without a slot, and the memory of all waiters. */
  length = 0;
  bytes = 0;
  /** Called when a waiter joins, and on each periodic `wakeDue`. */
  changed: () => void = () => undefined;

  join(name: string, options: WaiterOptions): Waiter {
    const queue = this.queues.get(name) ?? [];
    this.queues.set(name, queue);
    const waiter = new Waiter(options);
    let at = queue.length;
    while (at > 0 && (queue[at - 1] as Waiter).options.rank > options.rank) at -= 1;
    queue.splice(at, 0, waiter);
    if (at === 0) waiter.wake();
    if (!options.hasSlot) this.length += 1;
    this.bytes += options.bytes;
    this.changed();
    return waiter;
  }

  leave(name: string, waiter: Waiter): void {
    const queue = this.queues.get(name) ?? [];
    queue.splice(queue.indexOf(waiter), 1);
    if (queue.length === 0) this.queues.delete(name);
    this.wake(name);
    if (!waiter.options.hasSlot) this.length -= 1;
    this.bytes -= waiter.options.bytes;
  }

  /** Whether a waiter without a slot is ahead of this delivery, which may not have joined the queue yet. */
  isBehind(name: string, rank: number, waiter?: Waiter): boolean {
    const first = this.queues.get(name)?.find(({ options }) => options.rank > -Infinity);
    return (
      first !== undefined &&
      first !== waiter &&
      (waiter !== undefined || first.options.rank <= rank)
    );
  }

  isAmongFirst(count: number, name: string, waiter: Waiter): boolean {
    return (this.queues.get(name) ?? []).slice(0, count).includes(waiter);
  }

  get isFull(): boolean {
    return this.bytes > MAX_WAITING_BYTES;
  }

  /** Wakes the head of a queue. */
  wake(name: string): void {
    this.queues.get(name)?.[0]?.wake();
  }

  wakeAll(): void {
    for (const queue of this.queues.values()) queue.forEach((waiter) => waiter.wake());
  }

  /**
   * Wakes waiters whose deadline has passed, and the head of each queue in case a notification was lost.
   *
   * @param isInUse whether this process knows that the key is still in use
   */
  wakeDue(isInUse: (key: string) => boolean): void {
    const now = performance.now();
    for (const queue of this.queues.values()) {
      queue.forEach((waiter, at) => {
        if (waiter.until <= now || (at === 0 && !isInUse(waiter.options.key))) waiter.wake();
      });
    }
    this.changed();
  }
}

/** The right of a delivery to run its task. */
export interface Slot {
  /**
   * Does nothing if the delivery already holds the slot.
   *
   * @param until when to give up, ms of the monotonic clock
   * @returns whether it has the slot
   * @throws ClosedError when the signal aborts first
   */
  take(until?: number): Promise<boolean>;
  free(): void;
}

/** A semaphore for running tasks, with a limit that can change. Tasks are admitted in the order in which they were sent. */
export class Slots {
  private readonly queues = new WaitQueues();
  private count = 0;

  constructor(private readonly limit: () => number) {}

  get taken(): number {
    return this.count;
  }

  /** @param sentAt ms since 1970 */
  slotOf(sentAt: number, signal: AbortSignal): Slot {
    let isTaken = false;
    return {
      take: async (until = Infinity) => {
        if (isTaken) return true;
        if (this.queues.length > 0 || this.count >= this.limit()) {
          isTaken = await this.wait(sentAt, until, signal);
        } else {
          this.count += 1;
          isTaken = true;
        }
        return isTaken;
      },
      free: () => {
        if (!isTaken) return;
        isTaken = false;
        this.count -= 1;
        this.queues.wake('');
      },
    };
  }

  /** Call it when the limit has grown, or when deliveries have returned to RabbitMQ. */
  wakeAll(): void {
    this.queues.wakeAll();
  }

  private async wait(sentAt: number, until: number, signal: AbortSignal): Promise<boolean> {
    const waiter = this.queues.join('', { key: '', rank: sentAt, bytes: 0, hasSlot: false });
    try {
      do {
        await waiter.woken();
        if (signal.aborted) throw new ClosedError('closed');
        if (performance.now() >= until) return false;
      } while (this.count >= this.limit());
      this.count += 1;
      return true;
    } finally {
      this.queues.leave('', waiter);
    }
  }
}
