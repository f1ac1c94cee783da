import { type Delivery, URGENT } from '../domain/message';
import { HEADER } from '../domain/names';
import type { Task } from '../domain/task';

/*
 * A task may have to wait because its tenant is at its limit, or because its idempotency key is in use. Waiting tasks
 * with the same tenant or key form a backlog, which its backlog key names. A whole backlog can be moved to an overflow
 * queue.
 *
 * A tenant's urgent tasks form a separate backlog. This lets them overtake the tenant's other tasks on every version of
 * RabbitMQ.
 */

export const isUrgent = ({ delivery }: Task): boolean =>
  (delivery.properties.priority ?? 0) >= URGENT;

export const tenantBacklogOf = (task: Task): string =>
  `${isUrgent(task) ? 'urgent' : 'tenant'}:${task.reference.tenant ?? ''}`;

/** The backlog key of a task that a spent budget holds. `scope` is the tenant, or empty if the whole queue is held. */
export const heldBacklogOf = (task: Task, scope: string): string =>
  `${isUrgent(task) ? 'held-urgent' : 'held'}:${scope}`;

/** The backlog key of a child that waits for memory. The children of other groups may not have to. */
export const memoryBacklogOf = ({ child }: Task): string => `memory:${child?.group ?? ''}`;

export const keyBacklogOf = ({ key }: Task): string => `key:${key}`;

/**
 * The backlog key of a task that waits for an n8n slot (`WaiterGate`). The children of each fan-out form their own
 * backlog, because they may be entitled to a slot while earlier tasks are not.
 */
export const parentBacklogOf = (task: Task): string =>
  `parents:${task.child?.group ?? ''}:${tenantBacklogOf(task)}`;

/**
 * Returns the backlog header value for a deferred task. A task is deferred when the trigger takes it out of its backlog
 * and requeues it with a delay.
 */
export const deferredFrom = (backlogKey: string): string => `deferred:${backlogKey}`;

/**
 * Reads the backlog header. If the task has had to wait before, this header names the backlog it waited in, such as
 * `tenant:acme`.
 */
export function backlogKeyIn({ headers }: Delivery): string | undefined {
  const header = headers[HEADER.backlog];
  return Array.isArray(header) && typeof header[0] === 'string' ? header[0] : undefined;
}

/**
 * Returns a copy of the task with its backlog header set to `backlogKey`, such as `tenant:acme`. The header preserves
 * the key when the task is republished.
 */
export function withBacklogKey(task: Task, backlogKey: string | undefined): Task {
  if (backlogKey === undefined) return task;
  const { delivery } = task;
  const headers = { ...delivery.headers, [HEADER.backlog]: [backlogKey] };
  return { ...task, delivery: { ...delivery, headers } };
}
