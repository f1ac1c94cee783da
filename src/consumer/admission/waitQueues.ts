import { ClosedError } from '../../core/retryWhileUnavailable';
import type { Delivery } from '../../domain/message';

interface Waiter {
  /** What it waits for, as `isHere` knows it. */
  readonly key: string;
  /** The lowest goes first, and of equal ones the one that came first. */
  readonly rank: number;
  /** Memory that it takes. */
  readonly bytes: number;
  readonly hasSlot: boolean;
}

/** The place of one in a line. */
export class Place {
  private isCalled = false;
  private wake = (): void => undefined;
  /** When it is called even if it is not the first, ms of the monotonic clock. */
  until = Infinity;

  constructor(readonly waiting: Waiter) {}

  /**
   * Resolves when it may be possible to go on, or to wait no longer.
   *
   * @param at when to resolve without a call, ms of the monotonic clock; 0: never
   */
  async called(at = 0): Promise<void> {
    const timer =
      at > 0 ? setTimeout(() => this.call(), Math.max(0, at - performance.now())) : undefined;
    if (!this.isCalled) await new Promise<void>((resolve) => (this.wake = resolve));
    clearTimeout(timer);
    this.isCalled = false;
  }

  call(): void {
    this.isCalled = true;
    this.wake();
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
export class Lines {
  private readonly lines = new Map<string, Place[]>();
  /** How many wait without a slot, and the memory that all take. */
  length = 0;
  bytes = 0;
  /** Called when one comes, and now and then. */
  changed: () => void = () => undefined;

  join(name: string, waiting: Waiter): Place {
    const line = this.lines.get(name) ?? [];
    this.lines.set(name, line);
    const place = new Place(waiting);
    let at = line.length;
    while (at > 0 && (line[at - 1] as Place).waiting.rank > waiting.rank) at -= 1;
    line.splice(at, 0, place);
    if (at === 0) place.call();
    if (!waiting.hasSlot) this.length += 1;
    this.bytes += waiting.bytes;
    this.changed();
    return place;
  }

  leave(name: string, place: Place): void {
    const line = this.lines.get(name) ?? [];
    line.splice(line.indexOf(place), 1);
    if (line.length === 0) this.lines.delete(name);
    this.call(name);
    if (!place.waiting.hasSlot) this.length -= 1;
    this.bytes -= place.waiting.bytes;
  }

  /** Whether one without a slot waits before this one, which may have no place yet. */
  isBehind(name: string, rank: number, place?: Place): boolean {
    const first = this.lines.get(name)?.find(({ waiting }) => waiting.rank > -Infinity);
    return (
      first !== undefined && first !== place && (place !== undefined || first.waiting.rank <= rank)
    );
  }

  isAmongFirst(count: number, name: string, place: Place): boolean {
    return (this.lines.get(name) ?? []).slice(0, count).includes(place);
  }

  get isFull(): boolean {
    return this.bytes > MAX_WAITING_BYTES;
  }

  /** Calls the first of a line. */
  call(name: string): void {
    this.lines.get(name)?.[0]?.call();
  }

  callAll(): void {
    for (const line of this.lines.values()) line.forEach((place) => place.call());
  }

  /**
   * Calls those whose time is over, and the first of each line, in case a call was lost.
   *
   * @param isHere whether this process knows that the key is still in use
   */
  callDue(isHere: (key: string) => boolean): void {
    const now = performance.now();
    for (const line of this.lines.values()) {
      line.forEach((place, at) => {
        if (place.until <= now || (at === 0 && !isHere(place.waiting.key))) place.call();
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
  private readonly lines = new Lines();
  private count = 0;

  constructor(private readonly most: () => number) {}

  get taken(): number {
    return this.count;
  }

  /** @param sentAt ms since 1970 */
  slotOf(sentAt: number, signal: AbortSignal): Slot {
    let isTaken = false;
    return {
      take: async (until = Infinity) => {
        if (isTaken) return true;
        if (this.lines.length > 0 || this.count >= this.most()) {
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
        this.lines.call('');
      },
    };
  }

  /** There may be more slots, or deliveries returned to their queue. */
  callAll(): void {
    this.lines.callAll();
  }

  private async wait(sentAt: number, until: number, signal: AbortSignal): Promise<boolean> {
    const place = this.lines.join('', { key: '', rank: sentAt, bytes: 0, hasSlot: false });
    try {
      do {
        await place.called();
        if (signal.aborted) throw new ClosedError('closed');
        if (performance.now() >= until) return false;
      } while (this.count >= this.most());
      this.count += 1;
      return true;
    } finally {
      this.lines.leave('', place);
    }
  }
}
