import { currentTime } from '../core/time';
import type { Delivery, Rank } from '../domain/message';
import { HEADER } from '../domain/names';
import type { Task } from '../domain/task';
import { sentAtOf } from './decode';
import { nextOrder, orderIn, timeOfOrder } from './sendOrder';

/*
 * A rank orders the tasks that wait. It is `<time in ms>:<order number>`, both padded with zeros, so that this process
 * and Redis can compare ranks as strings.
 *
 * A message with an order number from its sender has the same rank in every delivery. Any other message is numbered
 * when it arrives. It keeps that rank when a trigger republishes it or hands it back, and loses it in a crash.
 */

const TIME_DIGITS = 15;
const ORDER_DIGITS = 20;
const RANK = /^\d{15}:[\d.]{20,41}$/;
/** The number of keys that `Ranks` remembers at least. */
const RECENT_KEYS = 5000;

function rankAt(time: number, order = nextOrder()): Rank {
  const point = order.indexOf('.');
  const length = ORDER_DIGITS + (point < 0 ? 0 : order.length - point);
  return `${String(Math.max(0, Math.round(time))).padStart(TIME_DIGITS, '0')}:${order.padStart(length, '0')}`;
}

/** Returns the time of a rank, as Unix time in ms. */
export const timeOfRank = (rank: Rank): number => Number(rank.slice(0, TIME_DIGITS));

/** Whether a redelivery of the message has the same rank. */
export const carriesRank = ({ headers }: Delivery): boolean =>
  HEADER.sendOrder in headers || HEADER.place in headers;

export function rankOf(delivery: Delivery): Rank {
  const known = delivery.rank ?? rankStampIn(delivery)?.rank;
  if (known !== undefined) return known;
  const { headers, redelivered } = delivery;
  const order = orderIn(headers);
  if (order !== undefined) return rankAt(timeOfOrder(order) ?? sentAtOf(delivery) ?? 0, order);
  const sentAt = sentAtOf(delivery);
  // A redelivery gets the earliest time at which it may have been sent, because it was at the front of the queue.
  if (redelivered || HEADER.firstSeen in headers) return rankAt(sentAt ?? 0);
  // A new message gets the latest, so that it stays behind all earlier messages. AMQP's timestamp counts seconds.
  return rankAt(Math.min(currentTime(), (sentAt ?? Infinity) + 999));
}

/** Ranks a message that is known to follow all waiting tasks, even if RabbitMQ has flagged it as redelivered. */
export const rankAsNew = (delivery: Delivery): Rank => rankOf({ ...delivery, redelivered: false });

/**
 * Ranks the tasks of one trigger. A message without an order number may be ranked later than it was sent. If a message
 * with the same key and an order number follows it in the queue, the rank of that message is raised.
 */
export class Ranks {
  private recent = new Map<string, Rank>();
  private older = new Map<string, Rank>();

  of({ key, delivery }: Task): Rank {
    const rank = rankOf(delivery);
    // A message that was delayed or republished has left its place in the queue.
    if (HEADER.queue in delivery.headers) return rank;
    if (!carriesRank(delivery)) return this.remember(key, rank);
    const before = this.recent.get(key) ?? this.older.get(key);
    if (before === undefined || before < rank || delivery.redelivered) return rank;
    return this.remember(key, rankAt(timeOfRank(before)));
  }

  private remember(key: string, rank: Rank): Rank {
    if (this.recent.size >= RECENT_KEYS)
      [this.older, this.recent] = [this.recent, new Map<string, Rank>()];
    this.recent.set(key, rank);
    return rank;
  }
}

/** What a trigger writes into a message that it republishes before the task has started. Times are Unix time in ms. */
export interface RankStamp {
  readonly rank: Rank;
  /** When the message last entered the task queue. */
  readonly queuedAt: number;
  readonly movedAt: number;
}

export function rankStampIn({
  headers: { [HEADER.place]: header },
}: Delivery): RankStamp | undefined {
  if (!Array.isArray(header)) return undefined;
  const [rank, queuedAt, movedAt] = header as unknown[];
  const isValid =
    typeof rank === 'string' &&
    RANK.test(rank) &&
    typeof queuedAt === 'number' &&
    typeof movedAt === 'number';
  return isValid ? { rank, queuedAt, movedAt } : undefined;
}

export function withRankStamp(task: Task, { rank, queuedAt, movedAt }: RankStamp): Task {
  const { delivery } = task;
  const stamp = [rank, Math.round(queuedAt), Math.round(movedAt)];
  return {
    ...task,
    delivery: { ...delivery, headers: { ...delivery.headers, [HEADER.place]: stamp } },
  };
}

/**
 * Returns the earliest time at which the message can have entered the task queue, as Unix time in ms. Every message
 * that entered before then has been delivered.
 */
export const queuedAtOf = ({ delivery, sentAt = 0 }: Task): number =>
  Math.min(rankStampIn(delivery)?.queuedAt ?? sentAt, currentTime());
