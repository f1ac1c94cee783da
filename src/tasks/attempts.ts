import type { Attempt } from '../domain/task';
import { DOLLAR, type UsageReport } from '../domain/usage';
import type { TaskRecord } from '../redis/taskRecord';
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
} from './historyEntries';

/*
 * The history of a task has an entry for each run that was followed by another, and one for each stop at a Wait node. The
 * last run is described by the record itself, so a task that succeeds at once stores no history.
 */

/** `snoozed` and `crashed` do not use up an attempt. */
export type AttemptOutcome =
  'succeeded' | 'failed' | 'snoozed' | 'crashed' | 'waiting' | 'running' | 'canceled';

/** One run of a task. Times are ms since 1970. Undefined means unknown or not applicable. */
export interface TaskAttempt {
  /** As in `swarm.attempt`: it repeats after a snooze or a crash, and restarts after a replay. */
  readonly number: number | undefined;
  readonly outcome: AttemptOutcome;
  readonly isBeforeReplay: boolean;
  /** When its execution began, or else when it got the lease. */
  readonly startedAt?: number | undefined;
  /** When it was first suspended, at a Wait node or Run in Parallel. */
  readonly suspendedAt?: number | undefined;
  /** For a crash, when it was noticed. */
  readonly endedAt?: number | undefined;
  /** An attempt that succeeded after its timeout keeps that error. */
  readonly error?: string | undefined;
  readonly node?: string | undefined;
  /** Why the task became a dead letter after this attempt. */
  readonly reason?: string | undefined;
  /** As scheduled. Retry now shortens the actual wait, and a backlog lengthens it. */
  readonly retryDelayMs?: number | undefined;
  readonly execution?: string | undefined;
  /** The LLM requests that were booked since the previous attempt ended. */
  readonly usage?: Pick<UsageReport, 'calls' | 'cost_usd' | 'unpriced_calls'> | undefined;
}

export interface TaskAttempts {
  /** Oldest first. */
  readonly attempts: readonly TaskAttempt[];
  /** Earlier attempts may be missing, because the history was too long. */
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

/** The usage of a task up to some moment. The cost is in billionths of a dollar. */
type Totals = readonly [calls: number, cost: number, unpriced: number];

interface Run extends Omit<TaskAttempt, 'usage'> {
  readonly totals?: Totals | undefined;
  /** Earlier runs were cut from the history, so this run's usage cannot be separated from theirs. */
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

/** The task gave its lease back before an execution began, as for a pause or a rate limit. That is no attempt. */
export const isRequeued = ({ state, isReleased, execution }: AttemptsRecord): boolean =>
  state === 'running' && isReleased && execution === undefined;

function currentRuns(record: AttemptsRecord): Run[] {
  const { state, firstSeenAt, lastStartedAt, endedAt, reason } = record;
  if (state === undefined || firstSeenAt === undefined) return [];
  const series = currentSeries(record);
  const { entries } = series;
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
    const { number, node, reason, execution, run } = entry;
    const error = entry.error && withStatus(entry.error, entry.status);
    const at = Date.parse(entry.at);
    if (isCut(entry)) next = { followsCut: true };
    if (isWait(entry)) next = { suspendedAt: at, ...next };
    if (!endsRun(entry)) continue;
    // Neither the verdict on a crash loop nor the takeover of a lost retry is a run.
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
            ...{ number, isBeforeReplay, error, node, reason, execution },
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

/** The last run gets everything that was booked after the previous one, so that the rows add up to the task's usage. */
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
  // Tasks of a batch have fractions of a request.
  const requests = (at: 0 | 2) => Math.abs(Math.round((to[at] - from[at]) * 1000)) / 1000;
  const [calls, cost, unpriced] = [
    requests(0),
    Math.round(to[1]) - Math.round(from[1]),
    requests(2),
  ];
  // The estimate of an earlier attempt's request was revoked meanwhile.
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

/** As in `failureContext.ts`. */
const MAX_IN_DEAD_LETTER = 10;

/**
 * For a dead letter whose record has expired. It has the ends of its last attempts, but only the first start. Its usage
 * may include that before a replay, so none is attributed to an attempt.
 */
export function attemptsOfDeadLetter(deadLetter: DeadLetterAttempts): TaskAttempts {
  const { reason, message, node, execution } = deadLetter;
  // Anyone may write to a dead-letter queue.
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
