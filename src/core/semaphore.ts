/** After this time an act no longer counts, ms: one that hangs must not hold up the others. */
const LONG_MS = 5000;

/** Lets a few callers act at a time, in the order in which they came. */
export class Turns {
  private readonly waiting: (() => void)[] = [];

  /** @param free how many may act at a time */
  constructor(private free: number) {}

  async take<T>(act: () => Promise<T>): Promise<T> {
    if (this.free > 0) this.free -= 1;
    else await new Promise<void>((resolve) => this.waiting.push(resolve));
    let isOver = false;
    const end = () => {
      if (isOver) return;
      isOver = true;
      const next = this.waiting.shift();
      if (next) next();
      else this.free += 1;
    };
    const long = setTimeout(end, LONG_MS);
    try {
      return await act();
    } finally {
      clearTimeout(long);
      end();
    }
  }
}
