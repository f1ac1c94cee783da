import { DAY_MS } from '../core/time';
import { HEADER } from '../domain/names';
import type { Task } from '../domain/task';
import { conversationHeaderOf } from './conversation';
import { joinedGroup } from './grants';
import { rankStampIn } from './rank';
import { entriesIn } from './runData';
import { orderIn, timeOfOrder } from './sendOrder';

/* Who sent a task, and when. Cancel and resending depend on it. A retry keeps both, and a replay is a new send. */

export interface SendTime {
  /** Unix time in ms. */
  readonly at: number;
  /** `second`: the task was sent up to 999 ms after `at`. `arrival`: the message is undated, and arrived at `at`. */
  readonly precision: 'exact' | 'second' | 'arrival';
}

/** An order number that lies further back is taken for a counter. As a time, every cancellation would cover it. */
const MAX_ORDER_AGE_MS = 90 * DAY_MS;

/** The time is never after the message's arrival, even if the sender's clock is ahead. */
export function sendTimeOf(task: Task): SendTime {
  const { delivery, reference, firstSeen, receivedAt = firstSeen } = task;
  const { headers, properties } = delivery;
  const replayedAt = headers[HEADER.replayedAt];
  if (typeof replayedAt === 'string') return { at: Date.parse(replayedAt), precision: 'exact' };
  if (conversationHeaderOf(delivery) !== '') {
    // The last chat message counts, or a cancellation would drop the messages that were sent after it.
    const times = entriesIn(reference.data).map(
      (entry) => Date.parse(entry.sent_at as string) || 0,
    );
    return { at: Math.max(firstSeen, ...times), precision: 'exact' };
  }
  const latest = Math.min(receivedAt, rankStampIn(delivery)?.movedAt ?? Infinity);
  const isStamped = Boolean(properties.timestamp);
  if (isStamped && firstSeen % 1000 !== 0)
    return { at: Math.min(firstSeen, latest), precision: 'exact' };
  const offset = (timeOfOrder(orderIn(headers) ?? '') ?? NaN) - firstSeen;
  if (isStamped ? offset >= 0 && offset < 1000 : Math.abs(offset) < MAX_ORDER_AGE_MS)
    return { at: Math.min(firstSeen + offset, latest), precision: 'exact' };
  return { at: Math.min(firstSeen, latest), precision: isStamped ? 'second' : 'arrival' };
}

/** Returns `HEADER.sender`. Only Dispatch sets it. */
export function senderOf({ delivery: { headers } }: Task): string | undefined {
  const header = headers[HEADER.sender];
  return Array.isArray(header) ? String(header[0]) : undefined;
}

/**
 * Whether a second message with the task's key and content can be a new send. The package itself republishes children,
 * joins, hand-offs and the tasks of conversations after a fault, so theirs is always a repeat.
 */
export function mayBeResent({ delivery: { headers }, child, key }: Task): boolean {
  const isDerived = child !== undefined || HEADER.hops in headers || HEADER.conversation in headers;
  return !isDerived && !joinedGroup(headers, key);
}
