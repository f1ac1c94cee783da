import type { WriteStream } from 'node:tty';

/** Minimum time between two lines when the output is not a terminal. */
const EVERY_MS = 3_000;

/**
 * Shows the progress in one line that is updated in place. When the output is not a terminal, updates are written as
 * new lines, at most one every few seconds.
 */
export class Progress {
  private shown = '';
  private shownAt = -Infinity;

  constructor(
    private readonly out: Pick<WriteStream, 'write'> & { isTTY?: boolean; columns?: number },
    private readonly now: () => number = () => performance.now(),
  ) {}

  show(line: string): void {
    if (line === this.shown) return;
    if (this.out.isTTY) {
      // Truncate to the terminal width: if the line wrapped, the next update would overwrite only its last row.
      this.out.write(`\r\x1b[2K${line.slice(0, (this.out.columns || 80) - 1)}`);
    } else {
      if (this.now() - this.shownAt < EVERY_MS) return;
      this.out.write(`${line}\n`);
    }
    this.shown = line;
    this.shownAt = this.now();
  }

  /** Writes a message above the progress line. */
  say(text: string): void {
    this.out.write(`${this.out.isTTY ? '\r\x1b[2K' : ''}${text}\n`);
    this.shown = '';
    this.shownAt = -Infinity;
  }

  /** Writes the final state. */
  end(line: string): void {
    if (this.out.isTTY) this.out.write(`\r\x1b[2K${line}\n`);
    else if (line !== this.shown) this.out.write(`${line}\n`);
    this.shown = line;
  }
}
