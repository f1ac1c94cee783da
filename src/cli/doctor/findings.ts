import type { Wording } from '../../base/domain/wording';
import { datedTextOf } from '../../operations/monitoring/problems/catalog';

export const LEVELS = ['problem', 'warning', 'unknown', 'ok'] as const;

/**
 * Severity of a finding. A `problem` breaks a guarantee, now or at the next restart. A `warning` may break a guarantee.
 * `unknown` means that the setting could not be read.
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
  /** The queue named in `message`. If set, the text report merges findings that differ only in this queue name. */
  readonly queue?: string;
}

/** Collects findings, with a default value for their `source`. */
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

  /** Adds a problem of the catalogue, with its text and remedy. */
  addProblem(
    wording: Wording,
    { level, check, ...more }: Pick<Finding, 'level' | 'check'> & { readonly source?: string },
  ): void {
    this.add(level, check, datedTextOf(wording), { hint: wording.hint, ...more });
  }
}
