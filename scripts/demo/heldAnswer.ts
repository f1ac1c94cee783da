/**
 * Delays one HTTP response, so that the demo can kill n8n in the middle of a request. The server has already stored the
 * task's summary, but n8n never receives the confirmation. The task therefore has to run again.
 */
export class HeldAnswer {
  /** Key of the request whose response was held back. */
  caught: string | undefined;
  private onCaught: (() => void) | undefined;
  private answerHeld = () => {};

  /**
   * Returns the HTTP status for a request, which is always 200. After a call to `next()`, one response is delayed until
   * `release()` is called.
   */
  readonly answer = (key: string): number | Promise<number> => {
    if (!this.onCaught) return 200;
    this.caught = key;
    this.onCaught();
    this.onCaught = undefined;
    return new Promise((resolve) => (this.answerHeld = () => resolve(200)));
  };

  /** Resolves when the next request has arrived; its response waits for `release`. */
  next(): Promise<void> {
    return new Promise((resolve) => (this.onCaught = resolve));
  }

  release(): void {
    this.answerHeld();
  }
}
