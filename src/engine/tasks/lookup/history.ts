import { isoTime } from '../../../base/core/time';
import type { Attempt } from '../../../base/domain/task';
import { describeStart, type StartingPoint } from '../../../base/failures/startingPoint';
import type { TaskRecord } from '../../../base/redis/taskRecord';
import type { GroupReport } from '../../groups/get';
import { currentSeries, isWait, replayedSeries, type Series } from '../records/historyEntries';

export interface HistoryEvent {
  /** ISO timestamp; absent if unknown. */
  readonly at?: string | undefined;
  readonly event:
    | 'dispatched'
    /**
     * An attempt started. Versions up to 1.1 recorded only the first and the last start.
     *
     * @compat 1.1.0 data
     */
    | 'delivered'
    /** A run failed and used up an attempt. */
    | 'failed'
    /** A retry was scheduled without using up an attempt, because the task was postponed or its process crashed. */
    | 'retry_scheduled'
    /** The execution began to wait at a Wait node or at Run in Parallel. `due_at` is when the wait times out. */
    | 'waiting'
    | 'fanned_out'
    | 'done'
    | 'dead_lettered'
    | 'canceled';
  /** Number of the attempt that began. */
  readonly attempt?: number | undefined;
  /** Where that attempt started, and why. */
  readonly start?: StartingPoint & { readonly message: string };
  readonly error?: string | undefined;
  /** ID of the n8n execution, if known. */
  readonly execution?: string | undefined;
  /** When the next attempt is, or was, due. */
  readonly due_at?: string | undefined;
  readonly group?: GroupReport | undefined;
  readonly reason?: string | undefined;
}

/** @param namesWaits if false, a wait is shown as `retry_scheduled`, with the error text that is stored for it */
export function readHistory(
  record: TaskRecord,
  groups: readonly GroupReport[],
  namesWaits = false,
): HistoryEvent[] {
  const { state, sentAt, endedAt, reason, error, failedAttempts } = record;
  const { lastStartedAt: last, retryId: retry } = record;
  const series = currentSeries(record);
  const tried = eventsOf(series, namesWaits, last === undefined ? record.start : undefined);
  if (last !== undefined && !series.entries.some(({ run }) => run?.[0] === last)) {
    // Insert the start event of the last attempt. If a retry is scheduled, the list already ends with that attempt's
    // end event, so insert before it. Sorting by time would be unreliable, because the hosts' clocks differ.
    const end = retry === undefined ? undefined : tried.at(-1);
    const attempt = failedAttempts + (end?.event === 'failed' ? 0 : 1);
    tried.splice(end ? -1 : tried.length, 0, delivered(last, attempt, record.start));
  }
  const events: HistoryEvent[] = [];
  if (sentAt) events.push({ at: isoTime(sentAt), event: 'dispatched' });
  events.push(...replayedSeries(record).flatMap((one) => eventsOf(one, namesWaits)));
  events.push(...tried, ...groups.map((group) => ({ event: 'fanned_out', group }) as const));
  if (endedAt === undefined) return events;
  const at = isoTime(endedAt);
  if (state === 'done' || state === 'canceled') events.push({ at, event: state });
  if (state === 'dead_lettered') events.push({ at, event: state, reason, error });
  return events;
}

function delivered(
  at: number,
  attempt: number | undefined,
  start: StartingPoint | undefined,
): HistoryEvent {
  const event = { at: isoTime(at), event: 'delivered', attempt } as const;
  return start ? { ...event, start: { ...start, message: describeStart(start) } } : event;
}

/** @param first the starting point of the first attempt, if no entry describes that attempt */
function eventsOf(
  { firstSeenAt, entries }: Series,
  namesWaits: boolean,
  first?: StartingPoint,
): HistoryEvent[] {
  const events: HistoryEvent[] = [];
  const starts = new Set<number>();
  const begin = (at: number | undefined, attempt: number | undefined) => {
    if (!at || starts.has(at)) return;
    starts.add(at);
    events.push(delivered(at, attempt, entries.find(({ run }) => run?.[0] === at)?.start ?? first));
  };
  begin(firstSeenAt, 1);
  for (const entry of entries) {
    begin(entry.run?.[0], entry.number);
    const event = eventOf(entry);
    events.push(
      namesWaits && isWait(entry) ? { ...event, event: 'waiting', error: undefined } : event,
    );
  }
  return events;
}

function eventOf(entry: Attempt): HistoryEvent {
  const { at, error, delay_ms: delay, counts, execution, reason } = entry;
  if (reason !== undefined) return { at, event: 'dead_lettered', reason, error, execution };
  const due_at = delay === undefined ? undefined : isoTime(Date.parse(at) + delay);
  return { at, event: counts === false ? 'retry_scheduled' : 'failed', error, execution, due_at };
}
