import type { Attempt } from '../../../base/domain/task';
import { DOLLAR, type UsageReport } from '../../../base/domain/usage';
import type { StartingPoint } from '../../../base/failures/startingPoint';
import type { TaskRecord } from '../../../base/redis/taskRecord';
import {
  currentSeries,
  isCrash,
  isCut,
  isOverturned,
  isWait,
  numbered,
  type NumberedEntry,
  replayedSeries,
  type Series,
  withStatus,
} from '../records/historyEntries';
import { isRequeued } from '../records/status';

/*
 * Reconstructs a task's list of attempts for display. The task record stores a history of earlier attempts and of
 * pauses at Wait nodes. The last attempt is not in that history: it is derived from the record's other fields. So a
 * task that succeeds on its first attempt stores no history.
 */

/** `snoozed` and `crashed` do not use up an attempt. */
export type AttemptOutcome =
  'succeeded' | 'failed' | 'snoozed' | 'crashed' | 'waiting' | 'running' | 'canceled';

/** One run of a task. Timestamps are Unix time in ms. Undefined means unknown or not applicable. */
export interface TaskAttempt {
  /** The attempt number, as in `swarm.attempt`. It repeats after a snooze or crash, and restarts after a replay. */
  readonly number: number | undefined;
  readonly outcome: AttemptOutcome;
  readonly isBeforeReplay: boolean;
  readonly start?: StartingPoint | undefined;
  /** When the execution began or, if that is unknown, when the lease was acquired. */
  readonly startedAt?: number | undefined;
  /** When the execution was first suspended, at a Wait node or Run in Parallel. */
  readonly suspendedAt?: number | undefined;
  /** When the attempt ended or, for a crash, when the crash was detected. */
  readonly endedAt?: number | undefined;
  /** The error message. An attempt that timed out but succeeded later still has its timeout error. */
  readonly error?: string | undefined;
  readonly node?: string | undefined;
  /** Why the task became a dead letter after this attempt. */
  readonly reason?: string | undefined;
  /**
   * The scheduled delay before the next attempt. Retry Now can shorten the actual wait, and a backlog can extend it.
   */
  readonly retryDelayMs?: number | undefined;
  readonly execution?: string | undefined;
  /** The LLM usage recorded since the previous attempt ended. */
  readonly usage?: Pick<UsageReport, 'calls' | 'cost_usd' | 'unpriced_calls'> | undefined;
}

export interface TaskAttempts {
  /** The task's attempts, oldest first. */
  readonly attempts: readonly TaskAttempt[];
  /** True if the history was truncated, so that earlier attempts may be missing. */
  readonly isCut: boolean;
}

export const ATTEMPT_FIELDS = [
  'state',
  'history',
  'historyBeforeReplay',
  'failedAttempts',
  'firstSeenAt',
  'lastStartedAt',
  'beganAt',
  'start',
  'canceledAt',
  'endedAt',
  'retryId',
  'execution',
  'reason',
  'error',
  'errorNode',
  'errorStatus',
  'isReleased',
  'usage',
] as const;

export type AttemptsRecord = TaskRecord<(typeof ATTEMPT_FIELDS)[number]>;

/** A snapshot of a task's cumulative LLM usage. The cost is in billionths of a dollar. */
type Totals = readonly [calls: number, cost: number, unpriced: number];

interface Run extends Omit<TaskAttempt, 'usage'> {
  readonly totals?: Totals | undefined;
  /** True if earlier history was truncated, so this attempt's LLM usage cannot be separated from earlier usage. */
  readonly followsCut?: boolean | undefined;
}

const LAST_OUTCOMES = {
  running: 'running',
  waiting: 'waiting',
  retrying: 'failed',
  done: 'succeeded',
  dead_lettered: 'failed',
  canceled: 'canceled',
} as const;

export function attemptsOfRecord(record: AttemptsRecord): TaskAttempts {
  const earlier = replayedSeries(record).flatMap((series) => endedRuns(series, true));
  return withUsage([...earlier, ...currentRuns(record)], record.usage);
}

function currentRuns(record: AttemptsRecord): Run[] {
  const { state, lastStartedAt, endedAt, reason } = record;
  const series = currentSeries(record);
  const { entries, firstSeenAt } = series;
  if (state === undefined || firstSeenAt === undefined) return [];
  const runs = endedRuns(series, false);
  if (isRequeued(record)) return runs;
  const startedAt = Math.max(lastStartedAt ?? firstSeenAt, record.beganAt ?? 0);
  const isBetweenRuns =
    record.retryId !== undefined && !isWait(entries.findLast((entry) => !isOverturned(entry)));
  const last = runs.at(-1);
  if (last && (isBetweenRuns || reason === 'crash_loop')) {
    const lateSuccess = { outcome: 'succeeded', endedAt, retryDelayMs: undefined } as const;
    return runs.with(-1, { ...last, startedAt, reason, ...(state === 'done' && lateSuccess) });
  }
  const sinceLastRun = entries.slice(entries.findLastIndex(endsRun) + 1);
  const wait = sinceLastRun.find(isWait);
  return [
    ...runs,
    {
      number: record.failedAttempts + 1,
      outcome: LAST_OUTCOMES[state],
      isBeforeReplay: false,
      startedAt,
      suspendedAt: wait && Date.parse(wait.at),
      endedAt,
      execution: record.execution,
      start: record.start,
      followsCut: sinceLastRun.some(isCut) && lastStartedAt !== undefined,
      ...(state === 'dead_lettered' && {
        reason,
        error: record.error && withStatus(record.error, record.errorStatus),
        node: record.errorNode,
      }),
    },
  ];
}

const endsRun = (entry: Attempt): boolean =>
  !isWait(entry) && !isCut(entry) && !isOverturned(entry);

function endedRuns({ firstSeenAt, entries, followsCut }: Series, isBeforeReplay: boolean): Run[] {
  const runs: Run[] = [];
  let next: Partial<Run> = { startedAt: firstSeenAt, followsCut };
  let previous: NumberedEntry | undefined;
  for (const entry of entries) {
    const { number, node, reason, execution, start, run } = entry;
    const error = entry.error && withStatus(entry.error, entry.status);
    const at = Date.parse(entry.at);
    if (isCut(entry)) next = { followsCut: true };
    if (isWait(entry)) next = { suspendedAt: at, ...next };
    if (!endsRun(entry)) continue;
    // Some history entries only note a crash loop or a lost retry message. Merge them into the previous attempt.
    const isLostRetry = isCrash(entry) && run !== undefined && run[0] === previous?.run?.[0];
    const last = reason === 'crash_loop' || isLostRetry ? runs.pop() : undefined;
    runs.push(
      last
        ? { ...last, reason }
        : {
            ...next,
            ...(run && {
              startedAt: Math.max(run[0], run[1]) || undefined,
              totals: [run[2], run[3], run[4]],
            }),
            ...{ number, isBeforeReplay, error, node, reason, execution, start },
            outcome: isCrash(entry) ? 'crashed' : entry.counts === false ? 'snoozed' : 'failed',
            endedAt: at,
            retryDelayMs: entry.delay_ms,
          },
    );
    next = {};
    previous = entry;
  }
  return runs;
}

/**
 * Computes each run's LLM usage from the cumulative totals. The last run gets the remainder, so that the runs add up to
 * the task's usage.
 */
function withUsage(runs: readonly Run[], usage: UsageReport | undefined): TaskAttempts {
  const none: Totals = [0, 0, 0];
  const all: Totals = usage
    ? [usage.calls, (usage.cost_usd ?? 0) * DOLLAR, usage.unpriced_calls ?? 0]
    : none;
  const attempts = runs.map(({ totals, followsCut, ...attempt }, at) => {
    if (!usage) return { ...attempt, usage: difference(none, none) };
    const from = at === 0 ? none : runs[at - 1]?.totals;
    const to = at === runs.length - 1 ? all : totals;
    return { ...attempt, usage: from && to && !followsCut ? difference(from, to) : undefined };
  });
  return { attempts, isCut: runs.some(({ followsCut }) => followsCut) };
}

function difference(from: Totals, to: Totals): TaskAttempt['usage'] {
  // Round to three decimals: batched tasks share LLM requests, so the counts can be fractional.
  const requests = (at: 0 | 2) => Math.abs(Math.round((to[at] - from[at]) * 1000)) / 1000;
  const [calls, cost, unpriced] = [
    requests(0),
    Math.round(to[1]) - Math.round(from[1]),
    requests(2),
  ];
  // The task's cumulative cost falls if an earlier attempt's estimated cost is revoked. The difference is then
  // negative, and this attempt's cost is unknown.
  if (cost < 0) return undefined;
  if (unpriced === 0) return { calls, cost_usd: cost / DOLLAR };
  return { calls, cost_usd: unpriced >= calls ? null : cost / DOLLAR, unpriced_calls: unpriced };
}

/** The fields of a dead letter that describe its attempts. */
interface DeadLetterAttempts {
  readonly attempts: readonly Attempt[];
  readonly reason: string;
  readonly message: string | null;
  readonly node: string | null;
  readonly execution: string | null;
  readonly http_status?: number | null;
  readonly first_seen: string | null;
}

/** Maximum number of attempts listed in a dead letter. Must match `failureContext.ts`. */
const MAX_IN_DEAD_LETTER = 10;

/**
 * Reconstructs the attempts from a dead letter whose task record has expired. A dead letter has the end times of the
 * latest attempts, but only the first start time. Its LLM usage may include runs before a replay, so no usage is
 * attributed to an attempt.
 */
export function attemptsOfDeadLetter(deadLetter: DeadLetterAttempts): TaskAttempts {
  const { reason, message, node, execution } = deadLetter;
  // Skip entries with invalid timestamps, because any publisher can write to a dead-letter queue.
  const stored = deadLetter.attempts.filter(({ at }) => !Number.isNaN(Date.parse(at)));
  const stated = /\(attempt (\d{1,6}) of \d{1,6}\)$/.exec(message ?? '')?.[1];
  const entries = numbered(stored, stated === undefined ? undefined : Number(stated) - 1);
  const mayBeCut =
    stored.length >= MAX_IN_DEAD_LETTER || entries.some(isCut) || Number(entries[0]?.number) > 1;
  const firstSeenAt = mayBeCut ? undefined : Date.parse(deadLetter.first_seen ?? '') || undefined;
  const last = entries.at(-1);
  const ofLast = {
    reason,
    status: deadLetter.http_status ?? undefined,
    node: node ?? undefined,
    execution: execution ?? undefined,
  };
  if (last && last.counts === undefined)
    entries.splice(-1, 1, { ...last, ...ofLast, error: message ?? last.error });
  const attempts = endedRuns({ firstSeenAt, entries }, false).map(
    ({ followsCut: _cut, ...attempt }) => ({
      ...attempt,
      ...(mayBeCut && stated === undefined && { number: undefined }),
    }),
  );
  return { attempts, isCut: mayBeCut };
}
