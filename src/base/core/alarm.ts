/** Lets a loop sleep until other code calls `wake`. A wake-up that arrives while the loop is busy is not lost. */
export class Alarm {
  private isWoken = false;
  private resolve = (): void => undefined;

  /**
   * Resolves at the next `wake`, or immediately if `wake` has been called since the previous wait ended.
   *
   * @param at when to resolve even without a wake-up, as a `performance.now()` time in ms; 0 waits indefinitely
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
