import { errorPatternOf } from '../../domain/errorPattern';
import { attemptsOf, type TaskName } from '../../domain/task';
import type { UsageReport } from '../../domain/usage';
import type { TaskRecord } from '../../redis/taskRecord';
import {
  describeRecord,
  DESCRIPTION_FIELDS,
  type InputAccess,
  type TaskDescription,
} from './describeTasks';
import { type HistoryEntry, withStatus } from '../historyEntries';

export interface LastError {
  readonly message: string;
  readonly node: string | undefined;
  /** The same for errors that differ only in numbers, IDs and URLs. The value for the filter `error`. */
  readonly cause: string;
}

/** Times are ms since 1970. */
export interface TaskRow extends TaskDescription {
  readonly sentAt: number | undefined;
  readonly firstSeenAt: number | undefined;
  /** Start of the current or last attempt. */
  readonly startedAt: number | undefined;
  readonly endedAt: number | undefined;
  /** The next attempt of a retrying task, or the wait limit of a waiting task. */
  readonly dueAt: number | undefined;
  readonly failedAttempts: number;
  /** The failed attempts, and the attempt that is running, waiting or has succeeded. */
  readonly attemptsUsed: number;
  readonly lastError: LastError | undefined;
  /** Undefined for a running task whose execution has not begun, as while it waits for a rate limit or a worker. */
  readonly execution: string | undefined;
  /** Undefined without an LLM request. */
  readonly usage: UsageReport | undefined;
}

export const FILTER_FIELDS = [...DESCRIPTION_FIELDS, 'history'] as const;
export const ROW_FIELDS = [
  ...FILTER_FIELDS,
  'sentAt',
  'firstSeenAt',
  'lastStartedAt',
  'endedAt',
  'retryAt',
  'failedAttempts',
  'execution',
  'usage',
] as const;

const HTTP_STATUS = /(?:^|\b(?:HTTP|status|code):? )([45]\d\d)\b/i;

/** Why a retrying task waits, even after a snooze. For other tasks, the last failure that used up an attempt. */
export function lastErrorOf({
  state,
  history,
}: TaskRecord<'state' | 'history'>): LastError | undefined {
  if (history === undefined) return undefined;
  const last: HistoryEntry | undefined = attemptsOf(history).findLast(
    ({ counts }) => state === 'retrying' || counts !== false,
  );
  if (!last) return undefined;
  const { node } = last;
  const message = withStatus(last.error, last.status);
  const status = HTTP_STATUS.exec(message)?.[1];
  return { message, node, cause: errorPatternOf({ message, node, status }) };
}

export function rowOf(
  task: TaskName,
  record: TaskRecord<(typeof ROW_FIELDS)[number]>,
  access: InputAccess,
): TaskRow {
  const { state, sentAt, firstSeenAt, endedAt, failedAttempts, execution, usage } = record;
  return {
    ...describeRecord(task, record, access),
    ...{ sentAt, firstSeenAt, endedAt, failedAttempts, execution, usage },
    startedAt: record.lastStartedAt ?? firstSeenAt,
    dueAt: state === 'retrying' || state === 'waiting' ? record.retryAt : undefined,
    attemptsUsed: failedAttempts + (state === 'retrying' || state === 'canceled' ? 0 : 1),
    lastError: lastErrorOf(record),
  };
}
