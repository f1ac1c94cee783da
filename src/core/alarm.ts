/** Lets a loop sleep until something may have changed. */
export class Alarm {
  private isWoken = false;
  private isWaiting = false;
  private resolve = (): void => undefined;

  get isAsleep(): boolean {
    return this.isWaiting && !this.isWoken;
  }

  /**
   * Resolves at the next wake-up, or at once if there has been one since the last call.
   *
   * @param at when to resolve without a wake-up, ms of the monotonic clock; 0: never
   */
  async woken(at = 0): Promise<void> {
    const timer =
      at > 0 ? setTimeout(() => this.wake(), Math.max(0, at - performance.now())) : undefined;
    this.isWaiting = true;
    if (!this.isWoken) await new Promise<void>((resolve) => (this.resolve = resolve));
    clearTimeout(timer);
    this.isWaiting = false;
    this.isWoken = false;
  }

  wake(): void {
    this.isWoken = true;
    this.resolve();
  }
}
