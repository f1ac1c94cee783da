import type { KeyScope, TaskQuery } from '../../../base/domain/task';
import type { FormFields } from '../forms';
import type { Params } from '../ui/links';

/*
 * A key alone is ambiguous: it can identify a task, a message in a conversation, or chats of different tenants. URLs
 * and forms therefore also carry the key's scope.
 */

export function taskParams(queue: string, { key, scope = {} }: Omit<TaskQuery, 'queueId'>): Params {
  const { match: type, tenant, client, message } = scope;
  return { queue, key, type, tenant, client, message };
}

/**
 * Reads a key's scope from the URL parameters. The scope says whether the key identifies a task, a message or a chat.
 * URLs and forms omit empty values, so a missing tenant or client is read as an empty string.
 */
export function scopeOf({ type, tenant = '', client = '', message }: FormFields): KeyScope {
  if (type === 'chat') return { match: type, tenant, client };
  return type === 'key' || type === 'delivery' ? { match: type, message } : {};
}
