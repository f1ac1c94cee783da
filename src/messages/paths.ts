import type { JsonObject } from '../core/json';
import type { Delivery } from '../domain/message';

/** Text or number at a path such as `data.order.id`, `headers.id` or `correlation_id`. */
export function valueAt(path: string, delivery: Delivery, data: JsonObject): string | undefined {
  const { headers, properties, routingKey } = delivery;
  const [root, ...names] = path.split('.');
  const sources: Record<string, unknown> = {
    data: names.reduce<unknown>(fieldOf, data),
    // Headers are not nested, and their names may have dots.
    headers: fieldOf(headers, names.join('.')),
    message_id: properties.messageId,
    correlation_id: properties.correlationId,
    type: properties.type,
    app_id: properties.appId,
    routing_key: routingKey,
  };
  const value = sources[root ?? ''];
  return typeof value === 'string' || typeof value === 'number'
    ? String(value) || undefined
    : undefined;
}

function fieldOf(value: unknown, name: string): unknown {
  const isHere = typeof value === 'object' && value !== null && Object.hasOwn(value, name);
  return isHere ? (value as Record<string, unknown>)[name] : undefined;
}
