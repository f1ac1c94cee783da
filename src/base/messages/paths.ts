import { ownValueAt } from '../core/fields';
import type { JsonObject } from '../core/json';
import { memoize } from '../core/maps';
import type { Delivery } from '../domain/message';
import { type Location, parsePath } from '../domain/messagePath';
import { HEADER } from '../domain/names';
import { ORIGINAL } from './runData';

/**
 * Returns the string or number at a path such as `data.order.id`, `headers.id` or `correlation_id`, as a string. An
 * empty string counts as absent. `messagePath.ts` defines the syntax.
 */
export function valueAt(path: string, delivery: Delivery, data: JsonObject): string | undefined {
  for (const location of locationsOf(path)) {
    const value = read(location, delivery, data);
    if (typeof value === 'number') return String(value);
    if (typeof value === 'string' && value !== '') return value;
  }
  return undefined;
}

/** The cache needs no limit, because paths come only from settings. */
const locationsOf = memoize((path: string): readonly Location[] => {
  const result = parsePath(path);
  return result.kind === 'path' ? result.locations : [];
});

function read(location: Location, delivery: Delivery, data: JsonObject): unknown {
  const { headers, properties, routingKey } = delivery;
  switch (location.kind) {
    case 'data':
      return fieldAt(data, location.names);
    case 'header':
      return ownValueAt(headers, [location.name]);
    case 'property':
      return {
        message_id: properties.messageId,
        correlation_id: properties.correlationId,
        type: properties.type,
        app_id: properties.appId,
        // Prefer the original routing key that is saved in a header, because passing through internal queues overwrites
        // the message's routing key.
        routing_key: headers[HEADER.originKey] ?? routingKey,
      }[location.name];
  }
}

/**
 * Reads a nested field. A path under `messages` that finds nothing is tried again under `original_messages`, because
 * combining chat messages into one task renames a sender's own `messages` field to `original_messages`.
 */
function fieldAt(data: JsonObject, names: readonly string[]): unknown {
  const value = ownValueAt(data, names);
  if (value !== undefined || names[0] !== 'messages') return value;
  return ownValueAt(data[ORIGINAL.messages], names.slice(1));
}
