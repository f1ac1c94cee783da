import type { Bar } from '../barChart';
import { table as markdownTable } from '../markdown';
import type { Results } from './measured';

/** One section of the benchmarks page. */
export interface Section {
  readonly title: string;
  /** The names of the benchmarks in this section. The chart's image file is named after the first benchmark. */
  readonly sources: readonly [keyof Results, ...(keyof Results)[]];
  readonly paragraphs: readonly string[];
  readonly chart?: { readonly title: string; readonly bars: readonly Bar[] };
}

type Row = readonly (number | string)[];

export const formatted = (value: number | string): string => value.toLocaleString('en');

export const percent = (share: number): string => `${(share * 100).toFixed(1)} %`;

export const table = (header: Row, ...rows: Row[]): string =>
  markdownTable(
    header.map(formatted),
    rows.map((row) => row.map(formatted)),
  );

export const missedTargets = (misses: readonly string[]): string[] =>
  misses.map((miss) => `**Missed target:** ${miss}.`);
