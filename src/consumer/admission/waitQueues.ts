import { ClosedError } from '../../core/retryWhileUnavailable';
import type { Delivery } from '../../domain/message';

interface WaiterOptions {
  /** What it waits for, as `isInUse` knows it. */
  readonly key: string;
  /** The lowest goes first, and of equal ones the one that came first. */
  readonly rank: number;
  /** Memory that it takes. */
  readonly bytes: number;
  readonly hasSlot: boolean;
}

/** The place of one in a line. */
export class Waiter {
  private isWoken = false;
  private resolve = (): void => undefined;
  /** When it is called even if it is not the first, ms of the monotonic clock. */
  until = Infinity;

  constructor(readonly options: WaiterOptions) {}

  /**
   * Resolves when it may be possible to go on, or to wait no longer.
   *
   * @param at when to resolve without a call, ms of the monotonic clock; 0: never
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

/** Memory of those that wait, bytes. Beyond it they wait in the delay queues. */
const MAX_WAITING_BYTES = 64 * 1024 * 1024;
/** What a message takes beside its body. */
const MESSAGE_BYTES = 2048;

/** Memory that a waiting delivery takes, bytes. */
export const memoryOf = ({ body }: Delivery): number => MESSAGE_BYTES + body.length;

/**
 * Lines of those that wait for others. Whoever comes first in a line is called, and called again when what they wait
 * for may have happened.
 */
export class WaitQueues {
  private readonly queues = new Map<string, Waiter[]>();
  /** How many wait without a slot, and the memory that all take. */
  length = 0;
  bytes = 0;
  /** Called when one comes, and now and then. */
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

  /** Whether one without a slot waits before this one, which may have no place yet. */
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

  /** Calls the first of a line. */
  wake(name: string): void {
    this.queues.get(name)?.[0]?.wake();
  }

  wakeAll(): void {
    for (const queue of this.queues.values()) queue.forEach((waiter) => waiter.wake());
  }

  /**
   * Calls those whose time is over, and the first of each line, in case a call was lost.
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
   * Does nothing while it has the slot.
   *
   * @param until when to give up, ms of the monotonic clock
   * @returns whether it has the slot
   * @throws ClosedError when the signal aborts first
   */
  take(until?: number): Promise<boolean>;
  free(): void;
}

/** Lets so many tasks run at a time. Those that were sent first go first. */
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

  /** There may be more slots, or deliveries returned to their queue. */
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
