import type { DeadLetterFilter } from '../../../engine/deadLetters/browse';
import type { DeadLetterQueue } from '../../../engine/deadLetters/deadLetter';
import { deadQueueBehind, type RegisteredQueue } from '../../../engine/queues/queues';
import { readSwarm } from '../../../operations/swarmTree/swarm';
import type { Dashboard } from '../dashboard';
import { readRetryable } from '../swarms/retryable';
import { withScope } from '../swarms/scope';

/** A filter for a queue's dead letters, read from a URL or a form. */
export interface Selection {
  readonly queue: string;
  /** `all` includes the other queues that share the dead-letter queue. */
  readonly sources?: 'all' | undefined;
  readonly cause?: string | undefined;
  /** Text to search for in the error. */
  readonly text?: string | undefined;
  readonly tenant?: string | undefined;
  /** The ID of a swarm. Selects its failed subtasks whose parent still waits. */
  readonly swarm?: string | undefined;
  /** One or more dead letter IDs. */
  readonly id?: string | readonly string[] | undefined;
  /** The task's idempotency key, if exactly one dead letter is selected. */
  readonly key?: string | undefined;
}

export function selectionOf(values: URLSearchParams): Selection {
  const get = (name: keyof Selection) => values.get(name) || undefined;
  const ids = values.getAll('id').filter(Boolean);
  return {
    queue: get('queue') ?? '',
    sources: get('sources') === 'all' ? 'all' : undefined,
    cause: get('cause'),
    text: get('text'),
    tenant: get('tenant'),
    swarm: get('swarm'),
    id: ids.length > 1 ? ids : ids[0],
    key: ids.length === 1 ? get('key') : undefined,
  };
}

export async function resolveFilter(
  dashboard: Dashboard,
  { cause, text, tenant, swarm, id }: Selection,
): Promise<DeadLetterFilter> {
  const keys = swarm === undefined ? undefined : await retryableKeys(dashboard, swarm);
  return {
    ofTask: keys && ((key) => keys.has(key)),
    cause,
    tenant,
    error: text?.trim() || undefined,
    ids: id === undefined ? undefined : [id].flat(),
  };
}

const retryableKeys = (dashboard: Dashboard, id: string) =>
  withScope(dashboard, async (scope) => {
    const swarm = await readSwarm(scope, id);
    const children = swarm ? await readRetryable(scope.redis, swarm) : [];
    return new Set(children.map(({ current, key }) => current?.key ?? key));
  });

export const sourceOf = (
  { broker, withRedis }: Dashboard,
  queue: RegisteredQueue,
): DeadLetterQueue => ({ broker, withRedis, queue: deadQueueBehind(queue) });
