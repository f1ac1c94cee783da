import { type Attempt, attemptsOf } from '../domain/task';
import type { TaskRecord } from '../redis/taskRecord';

/** See `with_run` in `shared/history.lua`. The last three are the task's totals at that moment. */
export type RunMark = readonly [
  leasedAt: number,
  beganAt: number,
  calls: number,
  cost: number,
  unpriced: number,
];

/** An entry of a task's history. Versions up to 1.1 stored only the fields of `Attempt`. */
export interface HistoryEntry extends Attempt {
  readonly node?: string | undefined;
  /** The HTTP status of the error. */
  readonly status?: number | undefined;
  readonly run?: RunMark | undefined;
  /** In the last entry before a replay: how many attempts had failed before this one. */
  readonly failed?: number | undefined;
  /** In the first entry before a replay: the entries of still earlier replays were deleted. */
  readonly cut?: boolean | undefined;
}

/** n8n's messages often omit the HTTP status, which is what people search for. */
export const withStatus = (error: string, status: number | undefined): string =>
  status && !error.split(/\D+/).includes(String(status)) ? `HTTP ${status}: ${error}` : error;

/** Entries that are not failures are told apart by their text, which is part of the stored format. */
export const isWait = (entry: Attempt | undefined): boolean =>
  entry?.counts === false && entry.error === 'waits at a Wait node';
export const isCrash = ({ counts, error }: Attempt): boolean =>
  counts === false && error === 'its process vanished';
export const isCut = ({ counts, error }: Attempt): boolean =>
  counts === false && error === 'earlier entries were deleted';
/** A dead letter whose execution succeeded after all. */
export const isOverturned = ({ counts, delay_ms, error }: Attempt): boolean =>
  counts === true && delay_ms === undefined && error.startsWith('dead-lettered: ');

export interface NumberedEntry extends HistoryEntry {
  /** The attempt that the entry belongs to. */
  readonly number: number | undefined;
}

/**
 * @param failed attempts that have failed in all. Entries are numbered back from it, because the first ones may be missing
 */
export function numbered(
  entries: readonly HistoryEntry[],
  failed: number | undefined,
): NumberedEntry[] {
  const usesAttempt = (entry: Attempt) => entry.counts === true && !isOverturned(entry);
  const isKnown = failed !== undefined || !entries.some(isCut);
  let next = 1 + Math.max(0, (failed ?? 0) - entries.filter(usesAttempt).length);
  return entries.map((entry) => {
    const number = isKnown ? next : undefined;
    if (usesAttempt(entry)) next += 1;
    return { ...entry, number };
  });
}

/** The history from a first delivery to the dead letter that was replayed, or to now. */
export interface Series {
  readonly firstSeenAt: number | undefined;
  readonly entries: readonly NumberedEntry[];
  /** Earlier series were deleted. */
  readonly followsCut?: boolean | undefined;
}

export function currentSeries(
  record: TaskRecord<'history' | 'failedAttempts' | 'firstSeenAt'>,
): Series {
  const entries = numbered(attemptsOf(record.history), record.failedAttempts);
  return { firstSeenAt: record.firstSeenAt, entries };
}

/** Oldest first. The last entry of each series is its dead letter. */
export function replayedSeries(record: TaskRecord<'historyBeforeReplay'>): Series[] {
  const all: HistoryEntry[] = attemptsOf(record.historyBeforeReplay);
  return all.flatMap((first, from) => {
    if (first.attempt === undefined) return [];
    const to = all.findIndex((entry, at) => at > from && entry.attempt !== undefined);
    const entries = all.slice(from + 1, to < 0 ? undefined : to);
    return {
      firstSeenAt: Date.parse(first.at),
      entries: numbered(entries, entries.at(-1)?.failed),
      followsCut: first.cut,
    };
  });
}
