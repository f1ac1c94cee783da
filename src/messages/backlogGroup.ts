import { type Delivery, URGENT } from '../domain/message';
import { HEADER } from '../domain/names';
import type { Task } from '../domain/task';

/*
 * Tasks that wait for the same thing form a backlog group, which can move to a spill lane as a whole. The urgent tasks of a
 * tenant are a group of their own, so that they overtake its other tasks on every version of RabbitMQ.
 */

export const isUrgent = ({ delivery }: Task): boolean =>
  (delivery.properties.priority ?? 0) >= URGENT;

export const tenantGroupOf = (task: Task): string =>
  `${isUrgent(task) ? 'urgent' : 'tenant'}:${task.reference.tenant ?? ''}`;

export const keyGroupOf = ({ key }: Task): string => `key:${key}`;

/**
 * Orders the tasks of a group, ms since 1970. A redelivered message without a time has never been moved or requeued, which
 * would have given it one, so it is older than those that have.
 */
export const waitingSince = ({ delivery, sentAt, firstSeen }: Task): number =>
  Math.round(delivery.redelivered ? (sentAt ?? 0) : firstSeen);

/** What a message notes instead of its group when it has lost its turn there. */
export const deferredFrom = (group: string): string => `deferred:${group}`;

/** The group in which a message has waited before; undefined if it has not. */
export function groupIn({ headers }: Delivery): string | undefined {
  const header = headers[HEADER.backlog];
  return Array.isArray(header) && typeof header[0] === 'string' ? header[0] : undefined;
}

/** The task with a note of its group, for the message that replaces its delivery. */
export function withGroup(task: Task, group: string | undefined): Task {
  if (group === undefined) return task;
  const { delivery } = task;
  const headers = { ...delivery.headers, [HEADER.backlog]: [group] };
  return { ...task, delivery: { ...delivery, headers } };
}
