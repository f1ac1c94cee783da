import { currentTime } from '../../../base/core/time';
import { type Attempt, attemptsOf } from '../../../base/domain/task';
import type { Obstacle } from '../../../base/failures/classify';
import type {
  EarlierAttempt,
  RejectedLogin,
  StartingPoint,
} from '../../../base/failures/startingPoint';
import type { TaskRecord } from '../../../base/redis/taskRecord';

/**
 * Records when a run got its lease and when its execution began. The last three values are the task's total LLM usage
 * after that run. Written by `with_run` in `history.lua`.
 */
export type RunMark = readonly [
  leasedAt: number,
  beganAt: number,
  calls: number,
  cost: number,
  unpriced: number,
];

/**
 * An entry of a task's history. Versions up to 1.1 stored only the fields of `Attempt`.
 *
 * @compat 1.1.0 data
 */
export interface HistoryEntry extends Attempt {
  readonly node?: string | undefined;
  /** The HTTP status of the error. */
  readonly status?: number | undefined;
  readonly login?: RejectedLogin | undefined;
  readonly obstacle?: Obstacle | undefined;
  readonly asked?: true | undefined;
  /** Set if this failure was retried within seconds, without using an attempt. See `settlement/quickRetries.ts`. */
  readonly quick?: true | undefined;
  readonly start?: StartingPoint | undefined;
  readonly run?: RunMark | undefined;
  /**
   * The number of failed attempts before this entry. Set only on the last history entry before a dead-letter replay.
   */
  readonly failed?: number | undefined;
  /** True if older entries were deleted. Set only on the first entry of `historyBeforeReplay`. */
  readonly cut?: boolean | undefined;
}

/**
 * Prefixes an error message with its HTTP status, unless the message already contains the status. n8n often omits
 * status codes, but users search for them.
 */
export const withStatus = (error: string, status: number | undefined): string =>
  status && !error.split(/\D+/).includes(String(status)) ? `HTTP ${status}: ${error}` : error;

/** These predicates recognise special history entries by their `error` text, which is part of the stored format. */
export const isWait = (entry: Attempt | undefined): boolean =>
  entry?.counts === false && entry.error === 'waits at a Wait node';
export const isCrash = ({ counts, error }: Attempt): boolean =>
  counts === false && error === 'its process vanished';
export const isTimeout = ({ error }: Attempt): boolean =>
  /^the execution (?:neither ended nor reported an outcome|did not end) within /.test(error);
export const isCut = ({ counts, error }: Attempt): boolean =>
  counts === false && error === 'earlier entries were deleted';
/** Recognises the entry that is written when a dead-lettered task's execution succeeds after all. */
export const isOverturned = ({ counts, delay_ms, error }: Attempt): boolean =>
  counts === true && delay_ms === undefined && error.startsWith('dead-lettered: ');

/** The reasons of a dead letter whose execution was ended from outside, or may still be running. */
const CUT_OFF: Readonly<Record<string, EarlierAttempt['cutOffBy']>> = {
  canceled_by_user: 'crash',
  crash_loop: 'crash',
  wait_timeout: 'timeout',
};

/** Reads how each attempt in a stored history has ended, oldest first. */
export const earlierAttemptsIn = (history: string | undefined): EarlierAttempt[] =>
  attemptsOf(history)
    .filter((entry) => !isWait(entry) && !isCut(entry))
    .map((entry: HistoryEntry) => ({
      ...entry,
      ageMs: currentTime() - Date.parse(entry.at),
      leasedAt: entry.run?.[0],
      cutOffBy: isCrash(entry)
        ? 'crash'
        : isTimeout(entry)
          ? 'timeout'
          : CUT_OFF[entry.reason ?? ''],
    }));

export interface NumberedEntry extends HistoryEntry {
  /** The attempt that the entry belongs to. */
  readonly number: number | undefined;
}

/**
 * Assigns an attempt number to each history entry.
 *
 * @param failed the total number of failed attempts. Entries are numbered backwards from it, because the oldest may
 *   have been deleted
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

/**
 * A series of attempts in a task's history. The first series starts when the task is first delivered. A new series
 * starts each time the task is replayed from the dead-letter queue.
 */
export interface Series {
  readonly firstSeenAt: number | undefined;
  readonly entries: readonly NumberedEntry[];
  /** True if the history before this series was deleted. */
  readonly followsCut?: boolean | undefined;
}

export function currentSeries(
  record: TaskRecord<'history' | 'failedAttempts' | 'firstSeenAt' | 'canceledAt' | 'endedAt'>,
): Series {
  const { firstSeenAt = 0, canceledAt = Infinity, endedAt } = record;
  const entries = numbered(attemptsOf(record.history), record.failedAttempts);
  // A task that was canceled while it was queued ends on arrival, without an attempt.
  const hasBegun = canceledAt >= firstSeenAt || endedAt !== firstSeenAt;
  return { firstSeenAt: hasBegun ? record.firstSeenAt : undefined, entries };
}

/** Returns the history before the latest replay, oldest first, split into series that each end in a dead letter. */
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
