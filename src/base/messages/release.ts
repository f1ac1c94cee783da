import { HEADER } from '../domain/names';
import type { Task } from '../domain/task';

export type ReleaseCause = 'request' | 'outage_ended' | 'retrial';

/** Describes an early retry: a copy of a retry message that is published before the delayed original is due. */
export interface Release {
  readonly cause: ReleaseCause;
  /** The remaining delay of the original retry message, in ms. */
  readonly earlyMs: number;
}

/** Adds the `released` header, which marks the task's message as a retry that is sent ahead of schedule. */
export function withRelease(task: Task, retryId: string, { cause, earlyMs }: Release): Task {
  const { delivery } = task;
  const headers = { ...delivery.headers, [HEADER.released]: [retryId, cause, String(earlyMs)] };
  return { ...task, delivery: { ...delivery, headers } };
}

/**
 * Returns the details of a retry that was sent ahead of schedule, or undefined for any other message. The task's later
 * messages inherit the `released` header, so the header counts only if it contains this message's ID.
 */
export function releaseOf({ delivery, messageId }: Task): Release | undefined {
  const header = delivery.headers[HEADER.released];
  if (!Array.isArray(header) || header[0] !== messageId) return undefined;
  return { cause: header[1] as ReleaseCause, earlyMs: Number(header[2]) };
}
