import { errorPatternOf } from '../../../base/failures/errorPattern';
import { attemptsOf, type TaskName } from '../../../base/domain/task';
import type { TaskRecord } from '../../../base/redis/taskRecord';
import {
  describeRecord,
  DESCRIPTION_FIELDS,
  type InputAccess,
  type TaskDescription,
} from './describeTasks';
import { type HistoryEntry, withStatus } from '../records/historyEntries';

export interface LastError {
  readonly message: string;
  readonly node: string | undefined;
  /** The normalised error, equal for errors that differ only in numbers, IDs and URLs. Used by `TaskFilter.error`. */
  readonly cause: string;
}

type AsStored =
  'firstSeenAt' | 'endedAt' | 'failedAttempts' | 'execution' | 'usage' | 'failedSteps';

/** One row of a task list. Timestamps are Unix time in ms. */
export interface TaskRow extends TaskDescription, TaskRecord<AsStored> {
  /** Start of the current or last attempt. */
  readonly startedAt: number | undefined;
  /** When the next retry is due or, for a waiting task, when the wait times out. */
  readonly dueAt: number | undefined;
  /** The number of failed attempts, plus one if an attempt is running, waiting or has succeeded. */
  readonly attemptsUsed: number;
  readonly lastError: LastError | undefined;
}

export const FILTER_FIELDS = [...DESCRIPTION_FIELDS, 'history', 'failedSteps'] as const;
export const ROW_FIELDS = [
  ...FILTER_FIELDS,
  'firstSeenAt',
  'lastStartedAt',
  'endedAt',
  'retryAt',
  'failedAttempts',
  'execution',
  'usage',
] as const;

const HTTP_STATUS = /(?:^|\b(?:HTTP|status|code):? )([45]\d\d)\b/i;

/**
 * Returns the task's most recent error. Failures that did not count as an attempt are skipped, unless the task is
 * waiting for a retry.
 */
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
  const { state, firstSeenAt, endedAt, failedAttempts, execution, usage, failedSteps } = record;
  return {
    ...describeRecord(task, record, access),
    ...{ firstSeenAt, endedAt, failedAttempts, execution, usage, failedSteps },
    startedAt: record.lastStartedAt ?? firstSeenAt,
    dueAt: state === 'retrying' || state === 'waiting' ? record.retryAt : undefined,
    attemptsUsed: failedAttempts + (state === 'retrying' || state === 'canceled' ? 0 : 1),
    lastError: lastErrorOf(record),
  };
}
