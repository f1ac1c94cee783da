/**
 * Runs a job (a sweep) periodically and on demand, never concurrently. If `request` is called during a sweep, one more
 * sweep follows it.
 */
export class Sweeper {
  private timer: NodeJS.Timeout | undefined;
  /** When the next sweep starts (`performance.now()`). */
  private dueAt = Infinity;
  private sweeping = false;
  private requested = false;
  private stopped = false;
  private finished: Promise<void> = Promise.resolve();

  /**
   * @param everyMs the maximum interval between sweeps; with `Infinity`, a sweep runs only on request
   * @param sweep the job; it may return a shorter delay until the next sweep, in ms
   * @param onError called when a sweep fails; the next sweep is still scheduled
   */
  constructor(
    private readonly everyMs: number,
    private readonly sweep: () => Promise<number> | Promise<void>,
    private readonly onError?: (error: unknown) => void,
  ) {
    this.requestIn(everyMs);
  }

  get isSweeping(): boolean {
    return this.sweeping;
  }

  request(): void {
    if (this.sweeping) this.requested = true;
    else this.finished = this.run();
  }

  /** Like `request`, but resolves when the sweep has ended. Never rejects. */
  async runOnce(): Promise<void> {
    this.request();
    await this.finished;
  }

  /** Requests a sweep that starts in `ms` at the latest, or as soon afterwards as the current sweep has ended. */
  requestIn(ms: number): void {
    const at = performance.now() + ms;
    if (at >= this.dueAt) return;
    clearTimeout(this.timer);
    this.dueAt = at;
    this.timer = setTimeout(() => this.request(), ms).unref();
  }

  /** Stops the periodic sweeps. A later request still triggers a sweep. */
  stop(): void {
    this.stopped = true;
    this.clearTimer();
  }

  private clearTimer(): void {
    clearTimeout(this.timer);
    this.dueAt = Infinity;
  }

  private async run(): Promise<void> {
    this.sweeping = true;
    let nextMs = this.everyMs;
    do {
      this.requested = false;
      this.clearTimer();
      try {
        nextMs = Math.min((await this.sweep()) ?? this.everyMs, this.everyMs);
      } catch (error) {
        this.onError?.(error);
      }
    } while (this.requested);
    this.sweeping = false;
    if (!this.stopped) this.requestIn(nextMs);
  }
}
