import type { DueCallback } from '../../../../../src/callbacks/request';
import { resultOf } from '../../../../../src/domain/outcome';
import { received } from './receiver';
import type { TenantSimulation } from './simulation';
import type { TenantTask } from './tasks';

/** One end of a task: a dead letter that is replayed or succeeds late has another. */
const endOf = ({ state, ended }: { state?: string | undefined; ended?: string | undefined }) =>
  `${state} at ${ended}`;

const ENDED = ['done', 'dead_lettered', 'canceled'];

/**
 * What must hold for callbacks. Each is checked when it becomes due.
 *
 * 1. A callback has the state that its task has at that moment. After Hand Off that is the next task.
 * 2. `done` follows a success, and has the result of that success.
 * 3. While Redis keeps its data, each end of a task that has run is announced, each sender is told the last end, and
 *    the receiver accepts every callback in the end.
 */
export class CallbackRules {
  private readonly due = new Map<string, DueCallback>();
  /** The ends of tasks that had begun to run. */
  private readonly ends = new Map<TenantTask, Set<string>>();
  /** The recipients in the dead letter that each task was last replayed from. */
  private readonly afterReplay = new Map<TenantTask, readonly string[]>();

  constructor(private readonly simulation: TenantSimulation) {}

  replayed(task: TenantTask, header: unknown): void {
    const before = this.afterReplay.get(task);
    const recipients = (header ?? []) as string[];
    this.afterReplay.set(task, before?.filter((one) => recipients.includes(one)) ?? recipients);
  }

  /** To be called after each script, while the record of a task still shows what made a callback due. */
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

  /** What has not been announced yet. */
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
        // A replay is a new task, whose senders are those in the dead letter's message.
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
    // Redis may have lost that the task was handed off.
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
