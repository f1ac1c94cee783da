/**
 * An operation's slot in the semaphore is freed after this many ms, so that a hung operation cannot block those
 * waiting.
 */
const LONG_MS = 5000;

/** Limits how many operations run at a time. Waiting operations start in FIFO order. */
export class Semaphore {
  private readonly waiting: (() => void)[] = [];

  constructor(private permits: number) {}

  async run<T>(operation: () => Promise<T>): Promise<T> {
    if (this.permits > 0) this.permits -= 1;
    else await new Promise<void>((resolve) => this.waiting.push(resolve));
    let isOver = false;
    const release = () => {
      if (isOver) return;
      isOver = true;
      const next = this.waiting.shift();
      if (next) next();
      else this.permits += 1;
    };
    const long = setTimeout(release, LONG_MS);
    try {
      return await operation();
    } finally {
      clearTimeout(long);
      release();
    }
  }
}
