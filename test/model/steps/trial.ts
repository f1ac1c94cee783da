/** A place at which a run can be disturbed. */
export interface Point {
  readonly of: 'node' | 'request';
  /** The node, and the trail of its first item or of the request's item, without random values. */
  readonly name: string;
  /** Tells equal items apart. Counts from 1. */
  readonly occurrence: number;
  readonly isWrite: boolean;
  /** Whether the workflow goes past an error here, so that only a crash leaves its result the same. */
  readonly continues: boolean;
}

/**
 * | kind | at a request | at a node |
 * |---|---|---|
 * | unavailable, busy | 503, 429 | |
 * | error | 409, which is retried as an ordinary error | it throws |
 * | rejected | 422, which dead-letters the task | |
 * | lost_response | 503, after the write has taken effect | |
 * | crash_before, crash_after | the process dies, before or after the effect | likewise |
 */
export type FaultKind =
  'unavailable' | 'busy' | 'error' | 'rejected' | 'lost_response' | 'crash_before' | 'crash_after';

export interface Fault {
  readonly kind: FaultKind;
  readonly at: Point;
}

export interface Write {
  /** The trail of its item, and its node. */
  readonly body: string;
  /** Whether it was in flight at a fault, so that nobody could know of its effect. */
  mayRepeat: boolean;
}

export interface Log {
  readonly points: Point[];
  readonly writes: Write[];
  readonly faults: Fault[];
}

export const withoutRandoms = (trail: string): string => trail.replaceAll(/~\d+/g, '~');

/** What one task has done so far in all its attempts, and the faults that are still to come. */
export class Trial {
  readonly log: Log = { points: [], writes: [], faults: [] };
  /** The writes of the node that is running. */
  writesOfRun: Write[] = [];
  private readonly arrivals = new Map<string, number>();

  /** @param faults each happens once, and only after those before it */
  constructor(private readonly faults: readonly Fault[]) {}

  /** Notes that the task has reached a point. Returns the fault that happens there. */
  reach(point: Omit<Point, 'occurrence'>): FaultKind | undefined {
    const name = withoutRandoms(point.name);
    const occurrence = (this.arrivals.get(point.of + name) ?? 0) + 1;
    this.arrivals.set(point.of + name, occurrence);
    this.log.points.push({ ...point, name, occurrence });
    const next = this.faults[this.log.faults.length];
    if (next?.at.of !== point.of || next.at.name !== name || next.at.occurrence > occurrence)
      return undefined;
    this.log.faults.push(next);
    return next.kind;
  }

  write(body: string): Write {
    const write = { body, mayRepeat: false };
    this.log.writes.push(write);
    this.writesOfRun.push(write);
    return write;
  }
}

/** The time for which a process works on a task: until the execution ends or is suspended, or until the crash. */
export class Life {
  isOver = false;
  private announce: (() => void) | undefined;
  readonly crashed = new Promise<void>((resolve) => (this.announce = resolve));

  constructor(
    readonly id: string,
    readonly trial: Trial,
  ) {}

  /** @returns a promise that never settles, for the code that was running */
  crash(inFlight: readonly Write[]): Promise<never> {
    for (const write of inFlight) write.mayRepeat = true;
    this.isOver = true;
    this.announce?.();
    return new Promise(() => undefined);
  }
}
