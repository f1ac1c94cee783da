import { RejectedError } from '../core/errors';
import { SlotMigratingError } from './errors';

interface Waiting<Entry, Result> {
  readonly entry: Entry;
  resolve(result: Result): void;
  reject(error: unknown): void;
}

/**
 * Makes one call for all entries. If Redis refuses it, or the keys are on two nodes of a Cluster, it makes one call for
 * each entry, so that only those fail that cannot work.
 */
export async function batchWithFallback<Entry>(
  entries: readonly Entry[],
  handle: (entries: readonly Entry[]) => Promise<void>,
): Promise<void> {
  try {
    await handle(entries);
  } catch (error) {
    if (!isWorthSplitting(entries, error)) throw error;
    await Promise.all(entries.map((entry) => handle([entry])));
  }
}

function isWorthSplitting(entries: readonly unknown[], error: unknown): boolean {
  return (
    entries.length > 1 && (error instanceof RejectedError || error instanceof SlotMigratingError)
  );
}

/**
 * Collects the calls of one turn of the event loop and makes them together, like {@link batchWithFallback}: one script
 * for many tasks.
 */
export class Batcher<Entry, Result> {
  private waiting: Waiting<Entry, Result>[] = [];

  /**
   * @param handle returns answers in the order of its entries
   * @param max entries of one call: a script blocks Redis while it runs, so it stays short. With 50 instead of 100,
   *   this process works on one reply while Redis runs the next call, which gains about 6 % at a prefetch of 100 (measured)
   */
  constructor(
    private readonly handle: (entries: readonly Entry[]) => Promise<readonly Result[]>,
    private readonly max = 50,
  ) {}

  async call(entry: Entry): Promise<Result> {
    return await new Promise<Result>((resolve, reject) => {
      this.waiting.push({ entry, resolve, reject });
      if (this.waiting.length === 1) setImmediate(() => this.flush());
    });
  }

  private flush(): void {
    const all = this.waiting;
    this.waiting = [];
    for (let start = 0; start < all.length; start += this.max) {
      void this.send(all.slice(start, start + this.max));
    }
  }

  private async send(part: readonly Waiting<Entry, Result>[]): Promise<void> {
    try {
      const results = await this.handle(part.map(({ entry }) => entry));
      part.forEach((waiting, index) => waiting.resolve(results[index] as Result));
    } catch (error) {
      if (isWorthSplitting(part, error)) for (const waiting of part) void this.send([waiting]);
      else for (const waiting of part) waiting.reject(error);
    }
  }
}
