import type { Job } from '../core/jobs';
import { batchWithFallback } from './batcher';

/** Maximum number of entries per script call. A script blocks Redis while it runs, so it must be short. */
const MAX_AT_ONCE = 100;

/** The entries that this process holds in Redis, such as leases, and must renew until they are released. */
export class Renewals<Held> {
  private readonly held = new Map<string, Held>();
  private renewing: Promise<void> | undefined;

  constructor(private readonly renewSome: (some: readonly Held[]) => Promise<void>) {}

  /** Keeps renewing an entry until the returned function is called. */
  hold(name: string, one: Held): () => void {
    this.held.set(name, one);
    return () => this.letGo(name, one);
  }

  find(name: string): Held | undefined {
    return this.held.get(name);
  }

  /** Stops renewing an entry. Does nothing if a newer entry has replaced it under the same name. */
  letGo(name: string, one: Held): void {
    if (this.held.get(name) === one) this.held.delete(name);
  }

  /** Renews all entries. Concurrent calls share one renewal, so that renewals do not pile up while Redis is slow. */
  async renew(): Promise<void> {
    this.renewing ??= this.forEachPart(this.renewSome).finally(() => (this.renewing = undefined));
    await this.renewing;
  }

  async forEachPart(act: (some: readonly Held[]) => Promise<void>): Promise<void> {
    const all = [...this.held.values()];
    for (let start = 0; start < all.length; start += MAX_AT_ONCE) {
      await batchWithFallback(all.slice(start, start + MAX_AT_ONCE), act);
    }
  }
}

/** Returns a job that renews at a fixed rate. A slow renewal must not delay the next, or the entries would expire. */
export function renewalJob(renewals: Pick<Renewals<never>, 'renew'>, everyMs: number): Job {
  return { everyMs, run: async ({ detach }) => detach(renewals.renew()) };
}

/** `Renewals` with their own timer, for a process that has no trigger to run them as a job. */
export class Renewer<Held> extends Renewals<Held> {
  private readonly timer: NodeJS.Timeout;

  /** @param onUnavailable called when a renewal fails */
  constructor(
    everyMs: number,
    renewSome: (some: readonly Held[]) => Promise<void>,
    private readonly onUnavailable: (error: Error) => void,
  ) {
    super(renewSome);
    this.timer = setInterval(() => void this.renew(), everyMs).unref();
  }

  override async renew(): Promise<void> {
    await super.renew().catch((error: unknown) => this.onUnavailable(error as Error));
  }

  stop(): void {
    clearInterval(this.timer);
  }
}
