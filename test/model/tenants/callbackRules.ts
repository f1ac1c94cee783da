import { resultOf } from '../../../src/base/domain/outcome';
import type { DueCallback } from '../../../src/engine/callbacks/request';
import { received } from './receiver';
import type { TenantSimulation } from './simulation';
import type { TenantTask } from './tasks';

/** Identifies a task's ending by state and time. A dead-lettered task ends again if it is replayed or succeeds late. */
const endOf = ({ state, ended }: { state?: string | undefined; ended?: string | undefined }) =>
  `${state} at ${ended}`;

const ENDED = ['done', 'dead_lettered', 'canceled'];

/**
 * Checks the invariants of callbacks. Each callback is checked as it becomes due.
 *
 * 1. A callback reports the current state of its task, or of the successor task after Hand Off.
 * 2. A `done` callback follows a successful execution and carries that execution's result.
 * 3. As long as Redis loses no data, every ending of a task that ran produces a callback, every sender learns the final
 *    state, and every callback is eventually delivered.
 */
export class CallbackRules {
  private readonly due = new Map<string, DueCallback>();
  /** The endings observed for each task that started running, formatted by `endOf`. */
  private readonly ends = new Map<TenantTask, Set<string>>();
  /** For each replayed task, the callback recipients that were listed in its dead letter. */
  private readonly afterReplay = new Map<TenantTask, readonly string[]>();

  constructor(private readonly simulation: TenantSimulation) {}

  replayed(task: TenantTask, header: unknown): void {
    const before = this.afterReplay.get(task);
    const recipients = (header ?? []) as string[];
    this.afterReplay.set(task, before?.filter((one) => recipients.includes(one)) ?? recipients);
  }

  /**
   * Checks the newly due callbacks. Call this after every script, before another script can change the task's record.
   */
  async checkNew(): Promise<void> {
    for (const callback of await this.simulation.data.dueCallbacks()) {
      const entry = JSON.stringify(callback);
      if (this.due.has(entry)) continue;
      const problem = await this.problemOf(callback);
      if (problem) this.simulation.violate(`a callback ${problem}: ${entry}`);
      this.due.set(entry, callback);
    }
  }

  async noteEnds(): Promise<void> {
    const { executions, data } = this.simulation;
    const tasks = new Set(executions.map(({ task }) => task).filter((task) => task.hasOwnKey));
    const noting = [...tasks].map(async (task) => {
      const hash = await data.hashOf(task.key);
      if (!ENDED.includes(hash.state ?? '')) return;
      this.ends.set(task, (this.ends.get(task) ?? new Set<string>()).add(endOf(hash)));
    });
    await Promise.all(noting);
  }

  /** Returns a description of each expected callback that has not been created or delivered yet. */
  async findMissing(): Promise<string[]> {
    const { tasks, data, hasLostData } = this.simulation;
    if (hasLostData) return [];
    const all = [...this.due.values()];
    const accepted = received.filter(({ isAccepted }) => isAccepted);
    const missing = all
      .filter(
        (due) =>
          !accepted.some((one) => due.to.startsWith(`${one.url} `) && endOf(one) === endOf(due)),
      )
      .map((due) => `${due.to} has not received ${endOf(due)}`);
    for (const { recipients, last } of tasks.filter((task) => task.recipients.length > 0)) {
      const own = all.filter(({ to }) => recipients.includes(to));
      for (const end of this.ends.get(last) ?? []) {
        if (!own.some((one) => endOf(one) === end)) missing.push(`${last.name} was ${end}`);
      }
      const end = last.hasOwnKey ? endOf(await data.hashOf(last.key)) : undefined;
      for (const recipient of recipients) {
        const told = own.filter(({ to }) => to === recipient).map(endOf);
        // A replay is a new task that notifies only the recipients listed in the dead letter.
        const isCurrent = this.afterReplay.get(last)?.includes(recipient) ?? true;
        const isTold = end !== undefined && isCurrent ? told.includes(end) : told.length > 0;
        if (!isTold) missing.push(`${recipient} was told [${told.join()}], but not ${end}`);
      }
    }
    return missing;
  }

  private async problemOf(callback: DueCallback): Promise<string | undefined> {
    const { tasks, data, hasLostData } = this.simulation;
    const { to, state, ended, result } = callback;
    const sent = tasks.find(({ recipients }) => recipients.includes(to));
    if (!sent) return 'is for an unknown sender';
    // After a data loss, Redis may have forgotten a hand-off, so accept any task in the hand-off chain.
    const task = hasLostData ? (this.chainOf(sent).find(isNamedBy(callback)) ?? sent) : sent.last;
    if (!isNamedBy(callback)(task)) return `is not of ${task.name}`;
    const hash = await data.hashOf(task.key);
    if (endOf(hash) !== endOf(callback)) return `differs from its task, which is ${endOf(hash)}`;
    if ([...this.due.values()].some((one) => one.to === to && one.ended === ended)) {
      return 'is due twice';
    }
    if (state === 'canceled' && !task.isCanceled) return 'reports a Cancel that did not happen';
    if (state !== 'done') return undefined;
    const answers = this.simulation.executionsOf(task).flatMap(({ answer }) => answer ?? []);
    if (answers.length === 0) return `says done, but ${task.name} has not succeeded`;
    const told = resultOf(result).result;
    const isTrue = answers.some((answer) => answer.result === told);
    return isTrue || (hasLostData && told === undefined) ? undefined : 'has a wrong result';
  }

  private chainOf(task: TenantTask): TenantTask[] {
    return [task, ...(task.successor ? this.chainOf(task.successor) : [])];
  }
}

const isNamedBy =
  ({ task: hashKey = '' }: DueCallback) =>
  ({ key }: TenantTask) =>
    hashKey.endsWith(`:task:${key}`);
