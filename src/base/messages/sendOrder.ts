import { currentTime } from '../core/time';
import type { Headers } from '../domain/message';
import { HEADER } from '../domain/names';

/*
 * The order number of a message grows with each message of its sender. It is kept as text, because a time in ns has
 * more digits than a number holds.
 */

const ORDER = /^\d{1,20}(?:\.\d{1,20})?$/;
/** The number of digits of today's Unix time in s, ms, µs and ns. */
const TIME_LENGTHS = [10, 13, 16, 19];
const MS_DIGITS = 13;

let lastOrder = 0;

/** Returns the Unix time in µs. Each call in this process returns a higher number, even if the clock is set back. */
export function nextOrder(): string {
  lastOrder = Math.max(lastOrder + 1, Math.round(currentTime() * 1000));
  return String(lastOrder);
}

/** Undefined if the header is missing or invalid. */
export function orderIn({ [HEADER.sendOrder]: header }: Headers): string | undefined {
  const value: unknown = Array.isArray(header) ? header[0] : header;
  if (typeof value !== 'string' && typeof value !== 'number' && !Buffer.isBuffer(value))
    return undefined;
  const text = String(value).trim();
  return ORDER.test(text) ? text : undefined;
}

/** If an order number is a Unix time in s, ms, µs or ns, returns that time in ms. */
export function timeOfOrder(order: string): number | undefined {
  const point = order.indexOf('.');
  if (!TIME_LENGTHS.includes(point < 0 ? order.length : point)) return undefined;
  return Number(order.replace('.', '').padEnd(MS_DIGITS, '0').slice(0, MS_DIGITS));
}
