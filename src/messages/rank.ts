import { currentTime } from '../core/time';
import type { Delivery, Rank } from '../domain/message';
import { HEADER } from '../domain/names';
import type { Task } from '../domain/task';
import { sentAtOf } from './decode';

const TIME_DIGITS = 15;
const ORDER_DIGITS = 20;

let lastOrder = 0;

/** Returns the Unix time in µs. Each call in this process returns a higher number than the one before. */
export const nextOrder = (): number => (lastOrder = Math.max(lastOrder + 1, currentTime() * 1000));

const rankAt = (time: number, order = String(nextOrder())): Rank =>
  `${String(Math.round(time)).padStart(TIME_DIGITS, '0')}:${order.padStart(ORDER_DIGITS, '0')}`;

/** Returns the time of a rank, as Unix time in ms. */
export const timeOfRank = (rank: Rank): number => Number(rank.slice(0, TIME_DIGITS));

/** A redelivered message without a timestamp goes ahead of the messages that a trigger has republished. */
export const rankOf = (delivery: Delivery): Rank =>
  delivery.rank ??
  placeIn(delivery)?.rank ??
  rankAt(sentAtOf(delivery) ?? (delivery.redelivered ? 0 : currentTime()));

export function placeIn({
  headers: { [HEADER.place]: header },
}: Delivery): { rank: Rank } | undefined {
  return Array.isArray(header) && typeof header[0] === 'string' ? { rank: header[0] } : undefined;
}

export function withPlace(task: Task, rank: Rank): Task {
  const { delivery } = task;
  return {
    ...task,
    delivery: { ...delivery, headers: { ...delivery.headers, [HEADER.place]: [rank] } },
  };
}
