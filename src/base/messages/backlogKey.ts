import { type Delivery, URGENT } from '../domain/message';
import { HEADER } from '../domain/names';
import type { Task } from '../domain/task';

/*
 * A task may have to wait because its tenant is at its limit, or because its idempotency key is in use. Waiting tasks
 * with the same tenant or key form a backlog group. A whole group can be moved to an overflow queue.
 *
 * A tenant's urgent tasks form a separate group. This lets them overtake the tenant's other tasks on every version of
 * RabbitMQ.
 */

export const isUrgent = ({ delivery }: Task): boolean =>
  (delivery.properties.priority ?? 0) >= URGENT;

export const tenantGroupOf = (task: Task): string =>
  `${isUrgent(task) ? 'urgent' : 'tenant'}:${task.reference.tenant ?? ''}`;

/** The group of a task that a spent budget holds. `scope` is the tenant, or empty if the whole queue is held. */
export const heldGroupOf = (task: Task, scope: string): string =>
  `${isUrgent(task) ? 'held-urgent' : 'held'}:${scope}`;

export const keyGroupOf = ({ key }: Task): string => `key:${key}`;

/**
 * The group of a task that waits for an n8n slot (`WaiterGate`). The children of each fan-out form their own group,
 * because they may be entitled to a slot while earlier tasks are not.
 */
export const parentGroupOf = (task: Task): string =>
  `parents:${task.child?.group ?? ''}:${tenantGroupOf(task)}`;

/**
 * Returns the backlog header value for a deferred task. A task is deferred when the trigger takes it out of `group` and
 * requeues it with a delay.
 */
export const deferredFrom = (group: string): string => `deferred:${group}`;

/**
 * Reads the backlog header. If the task has had to wait before, this header names the group it waited in, such as
 * `tenant:acme`.
 */
export function groupIn({ headers }: Delivery): string | undefined {
  const header = headers[HEADER.backlog];
  return Array.isArray(header) && typeof header[0] === 'string' ? header[0] : undefined;
}

/**
 * Returns a copy of the task with its backlog header set to `group`, such as `tenant:acme`. The header preserves the
 * group when the task is republished.
 */
export function withGroup(task: Task, group: string | undefined): Task {
  if (group === undefined) return task;
  const { delivery } = task;
  const headers = { ...delivery.headers, [HEADER.backlog]: [group] };
  return { ...task, delivery: { ...delivery, headers } };
}
