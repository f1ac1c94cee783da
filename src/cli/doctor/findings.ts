export const LEVELS = ['problem', 'warning', 'unknown', 'ok'] as const;

/**
 * `problem`: breaks a guarantee, now or at the next restart. `warning`: may break one. `unknown`: the setting could not
 * be read.
 */
export type Level = (typeof LEVELS)[number];

export interface Finding {
  readonly level: Level;
  /** Name of the check, such as `redis_eviction`. */
  readonly check: string;
  readonly message: string;
  readonly hint?: string | undefined;
  /** Where the setting was read. */
  readonly source: string;
  /** The queue that the message quotes, if the text output may list several queues in its place. */
  readonly queue?: string;
}

/** Collects the findings of one source. */
export class Findings {
  readonly all: Finding[] = [];

  constructor(private readonly source: string) {}

  add(
    level: Level,
    check: string,
    text: string,
    { source = this.source, ...more }: Partial<Pick<Finding, 'hint' | 'source' | 'queue'>> = {},
  ): void {
    this.all.push({ level, check, message: text, ...more, source });
  }
}
