/** Limits how many operations run at a time. Waiting operations start in FIFO order. */
export class Semaphore {
  private readonly waiting: { readonly weight: number; start(): void }[] = [];

  /** @param longMs an operation's permits are freed after this time, so that a hung operation cannot block the others */
  constructor(
    private permits: number,
    private readonly longMs = 5000,
  ) {}

  /** @param weight the number of permits that the operation needs. It must not exceed the semaphore's. */
  async run<T>(operation: () => Promise<T>, weight = 1): Promise<T> {
    if (this.waiting.length === 0 && this.permits >= weight) this.permits -= weight;
    else await new Promise<void>((start) => this.waiting.push({ weight, start }));
    let isOver = false;
    const release = () => {
      if (isOver) return;
      isOver = true;
      this.permits += weight;
      this.startWaiting();
    };
    const long = setTimeout(release, this.longMs);
    try {
      return await operation();
    } finally {
      clearTimeout(long);
      release();
    }
  }

  private startWaiting(): void {
    for (let [next] = this.waiting; next && next.weight <= this.permits; [next] = this.waiting) {
      this.waiting.shift();
      this.permits -= next.weight;
      next.start();
    }
  }
}
