import type { JsonObject } from '../core/json';
import type { Delivery } from '../domain/message';
import { type Location, parsePath } from '../domain/messagePath';
import { HEADER } from '../domain/names';
import { ORIGINAL } from './runData';

/** Each path is parsed once. They come from settings, so there are few. */
const parsed = new Map<string, readonly Location[]>();

/**
 * The text or number at a path such as `data.order.id`, `headers.id` or `correlation_id`; messagePath.ts has the
 * notation. An empty text counts as absent.
 */
export function valueAt(path: string, delivery: Delivery, data: JsonObject): string | undefined {
  for (const location of locationsOf(path)) {
    const value = read(location, delivery, data);
    if (typeof value === 'number') return String(value);
    if (typeof value === 'string' && value !== '') return value;
  }
  return undefined;
}

function locationsOf(path: string): readonly Location[] {
  const known = parsed.get(path);
  if (known) return known;
  const result = parsePath(path);
  const locations = result.kind === 'path' ? result.locations : [];
  parsed.set(path, locations);
  return locations;
}

function read(location: Location, delivery: Delivery, data: JsonObject): unknown {
  const { headers, properties, routingKey } = delivery;
  switch (location.kind) {
    case 'data':
      return fieldAt(data, location.names);
    case 'header':
      return fieldOf(headers, location.name);
    case 'property':
      return {
        message_id: properties.messageId,
        correlation_id: properties.correlationId,
        type: properties.type,
        app_id: properties.appId,
        // The delay queues and lanes overwrite the routing key.
        routing_key: headers[HEADER.originKey] ?? routingKey,
      }[location.name];
  }
}

/** A run that is sent on has moved the sender's `messages`, and the sender's paths must still find them. */
function fieldAt(data: JsonObject, names: readonly string[]): unknown {
  const value = names.reduce<unknown>(fieldOf, data);
  if (value !== undefined || names[0] !== 'messages') return value;
  return names.slice(1).reduce<unknown>(fieldOf, data[ORIGINAL.messages]);
}

function fieldOf(value: unknown, name: string): unknown {
  const isHere = typeof value === 'object' && value !== null && Object.hasOwn(value, name);
  return isHere ? (value as Record<string, unknown>)[name] : undefined;
}
