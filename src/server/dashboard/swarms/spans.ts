import type { AttemptOutcome, TaskAttempt } from '../../../engine/tasks/lookup/attempts';

/** A time interval, with both ends as Unix time in ms. */
export interface TimeInterval {
  readonly from: number;
  readonly to: number;
}

export const SPAN_LABELS = {
  queued: 'Queued',
  running: 'Running',
  succeeded: 'Succeeded',
  failed: 'Failed attempt',
  snoozed: 'Snoozed',
  canceled: 'Canceled',
  backoff: 'Waiting to retry',
  waiting: 'Waiting for subtasks or a Wait node',
} as const;

export type SpanKind = keyof typeof SPAN_LABELS;

export interface Span extends TimeInterval {
  readonly kind: SpanKind;
}

const kindOf = (outcome: AttemptOutcome): SpanKind => (outcome === 'crashed' ? 'failed' : outcome);

interface Surroundings {
  readonly now: number;
  readonly queuedAt?: number | undefined;
  /** When the next retry is due. Set only while the task is retrying. */
  readonly retryAt?: number | undefined;
  /** The periods in which the task's execution waited for subtasks, oldest first. */
  readonly waits?: readonly TimeInterval[];
}

/**
 * Converts a task's attempts to timeline spans, including queueing and backoff. An attempt with an unknown start
 * becomes a zero-length span at its end time.
 */
export function spansOf(
  attempts: readonly TaskAttempt[],
  { now, queuedAt, retryAt, waits = [] }: Surroundings,
): Span[] {
  const spans: Span[] = [];
  const pause = (kind: SpanKind, from = Infinity, to = 0) =>
    from < to && spans.push({ kind, from, to });
  let previous: TaskAttempt | undefined;
  for (const attempt of attempts) {
    const { startedAt, endedAt = now } = attempt;
    if (!previous && attempt.number === 1) pause('queued', queuedAt, startedAt);
    if (startedAt && previous?.endedAt && previous.retryDelayMs !== undefined) {
      const due = Math.min(startedAt, previous.endedAt + previous.retryDelayMs);
      pause('backoff', previous.endedAt, due);
      pause('queued', due, startedAt);
    }
    const from = startedAt ?? endedAt;
    spans.push(...splitByWaits(attempt, { from, to: Math.max(from, endedAt) }, waits));
    previous = attempt;
  }
  pause('backoff', previous?.endedAt, retryAt);
  pause('queued', retryAt, now);
  return spans;
}

function splitByWaits(
  { outcome, suspendedAt }: TaskAttempt,
  { from, to }: TimeInterval,
  waits: readonly TimeInterval[],
): Span[] {
  const own = waits.filter((wait) => wait.from <= to && wait.to > from);
  // The time of resuming from a Wait node is not recorded, so draw the wait up to the end of the attempt.
  if (own.length === 0 && suspendedAt !== undefined) own.push({ from: suspendedAt, to });
  const spans: Span[] = [];
  let at = from;
  for (const wait of own) {
    const [start, end] = [Math.max(at, wait.from), Math.min(to, wait.to)];
    if (start > at) spans.push({ kind: 'succeeded', from: at, to: start });
    if (end > start) spans.push({ kind: 'waiting', from: start, to: end });
    at = Math.max(start, end);
  }
  const isStillWaiting =
    own.length > 0 && at >= to && (outcome === 'waiting' || outcome === 'running');
  return isStillWaiting ? spans : [...spans, { kind: kindOf(outcome), from: at, to }];
}
