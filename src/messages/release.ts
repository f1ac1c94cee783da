import { HEADER } from '../domain/names';
import type { Task } from '../domain/task';

export type ReleaseCause = 'request' | 'outage_ended';

/** Describes the copy of a retry message that was published before the delayed original was due. */
export interface Release {
  readonly cause: ReleaseCause;
  /** How long the original still had to wait, ms. */
  readonly earlyMs: number;
}

/** The task with the header for the copy of its retry message. */
export function withRelease(task: Task, retryId: string, { cause, earlyMs }: Release): Task {
  const { delivery } = task;
  const headers = { ...delivery.headers, [HEADER.released]: [retryId, cause, String(earlyMs)] };
  return { ...task, delivery: { ...delivery, headers } };
}

/** Undefined unless the message is such a copy. Later messages of the task inherit the header, but have other IDs. */
export function releaseOf({ delivery, messageId }: Task): Release | undefined {
  const header = delivery.headers[HEADER.released];
  if (!Array.isArray(header) || header[0] !== messageId) return undefined;
  return { cause: header[1] as ReleaseCause, earlyMs: Number(header[2]) };
}
