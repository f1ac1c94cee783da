/** After this time an act no longer counts, ms: one that hangs must not hold up the others. */
const LONG_MS = 5000;

/** Lets a few callers act at a time, in the order in which they came. */
export class Semaphore {
  private readonly waiting: (() => void)[] = [];

  /** @param permits how many may act at a time */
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
