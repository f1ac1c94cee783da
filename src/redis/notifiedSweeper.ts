import { ClosedError } from '../core/retryWhileUnavailable';
import { Sweeper } from '../core/sweeper';
import type { RedisClient } from './client';

export interface NotifiedSweeperOptions {
  readonly redis: RedisClient;
  /** Each message on it requests a sweep. */
  readonly channel: string;
  onUnavailable(error: unknown): void;
}

/** Sweeps when Redis announces work, and also at an interval, because a notification may be lost and a process may die. */
export class NotifiedSweeper extends Sweeper {
  protected readonly stopping = new AbortController();
  private readonly stopListening: () => void;

  constructor(
    everyMs: number,
    sweep: () => Promise<number>,
    private readonly notifications: NotifiedSweeperOptions,
  ) {
    super(everyMs, sweep, (error) => this.reportError(error));
    this.stopListening = notifications.redis.listen(notifications.channel, () => this.request());
  }

  /** Aborts `stopping`. Later requests are ignored. */
  override stop(): void {
    this.stopping.abort();
    this.stopListening();
    super.stop();
  }

  override request(): void {
    if (!this.stopping.signal.aborted) super.request();
  }

  protected reportError(error: unknown): void {
    if (!(error instanceof ClosedError)) this.notifications.onUnavailable(error);
  }
}
