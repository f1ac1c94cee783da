import { URGENT_IN_TURN } from '../../../../base/domain/message';
import type { Entry } from './entry';

/** Compares two entries, as for `Array.sort`. */
export type Order = (one: Entry, other: Entry) => number;

export const byArrival: Order = (one, other) => one.number - other.number;

export const byRank: Order = (one, other) => {
  if (one.arrival.rank === other.arrival.rank) return byArrival(one, other);
  return one.arrival.rank < other.arrival.rank ? -1 : 1;
};

/** The priority classes of a line. A higher lead goes first. */
export const LEAD = { normal: 0, urgent: 1, redelivered: 2, promoted: 3 } as const;

/** Inserts an entry into a sorted list. The search begins at the end, where most entries belong. */
export function insert<E extends Entry>(sorted: E[], entry: E, order: Order): void {
  sorted.splice(sorted.findLastIndex((one) => order(one, entry) < 0) + 1, 0, entry);
}

/** Entries that wait for the same resource. After `URGENT_IN_TURN` urgent entries in a row, a normal entry goes next. */
export class Line<E extends Entry> {
  private readonly entries: E[] = [];
  private promoted: E | undefined;
  private urgentInTurn = 0;

  /** @param within the order within a priority class */
  constructor(
    private readonly classOf: (entry: Entry) => number,
    private readonly within: Order,
  ) {}

  get first(): E | undefined {
    return this.promoted ?? this.entries[0];
  }

  leadOf(entry: Entry): number {
    return entry === this.promoted ? LEAD.promoted : this.classOf(entry);
  }

  /** Whether nobody is ahead of the entry, which need not be in the line. */
  isNext(entry: E): boolean {
    const { first } = this;
    return !first || first === entry || (!this.promoted && this.order(entry, first) < 0);
  }

  join(entry: E): void {
    if (!this.entries.includes(entry)) insert(this.entries, entry, this.order);
  }

  leave(entry: E): void {
    const at = this.entries.indexOf(entry);
    if (at < 0) return;
    const wasFirst = entry === this.first;
    this.entries.splice(at, 1);
    if (!wasFirst) return;
    const continues = this.classOf(entry) === LEAD.urgent && this.entries.length > 0;
    this.urgentInTurn = continues ? this.urgentInTurn + 1 : 0;
    this.promoted =
      this.urgentInTurn < URGENT_IN_TURN
        ? undefined
        : this.entries.find((one) => this.classOf(one) === LEAD.normal);
  }

  private readonly order: Order = (one, other) =>
    this.classOf(other) - this.classOf(one) || this.within(one, other);
}
