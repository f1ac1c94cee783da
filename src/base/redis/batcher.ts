import { RejectedError } from '../core/errors';
import { SlotMigratingError } from './errors';

interface Waiting<Entry, Result> {
  readonly entry: Entry;
  resolve(result: Result): void;
  reject(error: unknown): void;
}

/**
 * Handles all entries in one call. If Redis rejects the call, or a slot migration has split the keys across Cluster
 * nodes, it falls back to one call per entry, so that a bad entry does not block the others.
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
 * Collects the calls made in one turn of the event loop and sends them as a batch, so that one script call serves many
 * tasks. A rejected batch is split as in {@link batchWithFallback}.
 */
export class Batcher<Entry, Result> {
  private waiting: Waiting<Entry, Result>[] = [];

  /**
   * @param handle returns one result per entry, in the same order
   * @param max the maximum batch size. It is small because a script blocks Redis while it runs. Small batches also let
   *   this process handle one reply while Redis runs the next batch. At a prefetch of 100, batches of 50 were about 6 %
   *   faster than batches of 100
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
