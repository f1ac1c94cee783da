import type { HealthSignal } from '../../domain/failures';

/** How many consecutively started executions must fail before the circuit opens. */
const MIN_FAILURES = 10;
/** How many distinct tasks those failures must involve, so that one or two bad tasks do not open the circuit. */
const MIN_TASKS = 3;

interface Outage {
  /** How many tries have failed. */
  tries: number;
  /** When the next execution may begin, ms; Infinity while one runs. */
  nextAt: number;
  execution?: number;
  /** The next trial follows the running one without a backoff. */
  isHurried?: boolean;
}

/**
 * A circuit breaker (M. Nygard, Release It!): it opens when the executions of a queue fail in a row because a server is
 * unavailable. Then single executions are tried, with exponential backoff, until one succeeds. No I/O.
 *
 * "In a row" is by their beginning, not by their end. When 100 tasks start together and 30 fail at once, these 30 end
 * before the first success.
 *
 * All times are ms of one clock.
 */
export class CircuitBreaker {
  private started = 0;
  /** Keys of the tasks that failed, by the number of their execution. */
  private readonly failures = new Map<number, string>();
  /** The latest execution that speaks against an outage: what began before it says nothing any more. */
  private latestOther = 0;
  private current: Outage | undefined;

  /** @param backoffMs the backoff after so many failed trials, from 1 on */
  constructor(private readonly backoffMs: (tries: number) => number) {}

  get isOpen(): boolean {
    return this.current !== undefined;
  }

  /** How long the next execution has to wait, ms; Infinity while a single one is tried. */
  waitMs(now: number): number {
    return Math.max(0, (this.current?.nextAt ?? 0) - now);
  }

  /** Somebody says that the cause is fixed: the next trial is due now, and the backoff starts again. */
  hurry(now: number): void {
    const outage = this.current;
    if (!outage) return;
    outage.tries = 0;
    // A running trial may have begun before the fix.
    if (outage.nextAt === Infinity) outage.isHurried = true;
    else outage.nextAt = now;
  }

  /** Call it only when `waitMs` is 0. @returns the number of the execution */
  begin(): number {
    this.started += 1;
    if (this.current) Object.assign(this.current, { nextAt: Infinity, execution: this.started });
    return this.started;
  }

  /**
   * Call it once for each execution.
   *
   * @param health undefined when the task did not run after all
   */
  end(execution: number, task: string, health: HealthSignal | undefined, now: number): void {
    if (this.current) this.tried(this.current, execution, health, now);
    else if (!health || execution <= this.latestOther) return;
    else if (health !== 'unavailable') this.forgetUpTo(execution);
    else {
      this.failures.set(execution, task);
      const streak = this.streakAround(execution);
      if (streak.length < MIN_FAILURES || new Set(streak).size < MIN_TASKS) return;
      this.current = { tries: 1, nextAt: now + this.backoffMs(1) };
    }
  }

  private tried(
    outage: Outage,
    execution: number,
    health: HealthSignal | undefined,
    now: number,
  ): void {
    // Others began before the outage: their servers may have answered then.
    if (execution !== outage.execution) return;
    if (health === 'available') {
      this.current = undefined;
      this.forgetUpTo(this.started);
      return;
    }
    if (health === 'unavailable') outage.tries += 1;
    const backsOff = health && !outage.isHurried;
    outage.nextAt = backsOff ? now + this.backoffMs(Math.max(1, outage.tries)) : now;
    outage.isHurried = false;
  }

  private forgetUpTo(execution: number): void {
    this.latestOther = execution;
    for (const known of this.failures.keys()) if (known <= execution) this.failures.delete(known);
  }

  /** The tasks of all executions that failed without a gap before and after this one. */
  private streakAround(execution: number): string[] {
    const { failures } = this;
    let first = execution;
    while (failures.has(first - 1)) first -= 1;
    const streak: string[] = [];
    for (let at = first; failures.has(at); at += 1) streak.push(failures.get(at) ?? '');
    return streak;
  }
}
