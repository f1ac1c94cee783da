import type { KeyScope, TaskQuery } from '../../../domain/task';
import type { Fields } from '../forms';
import type { Params } from '../ui/links';

/* A key may name a task, a message of a conversation, or the chats of several tenants. URLs and forms say which is meant. */

export function taskParams(queue: string, { key, scope = {} }: Omit<TaskQuery, 'queueId'>): Params {
  const { match: type, tenant, client, message } = scope;
  return { queue, key, type, tenant, client, message };
}

/** The reverse of `taskParams`. URLs and forms omit empty values. */
export function scopeOf({ type, tenant = '', client = '', message }: Fields): KeyScope {
  if (type === 'chat') return { match: type, tenant, client };
  return type === 'key' || type === 'delivery' ? { match: type, message } : {};
}
