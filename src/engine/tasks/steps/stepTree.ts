import { getOrInsert } from '../../../base/core/maps';
import { isKept, ROOT, type Step } from './step';

/** What has happened to a tree since its changes were last taken. */
export interface StepChanges {
  readonly steps: readonly Step[];
  readonly dropped: readonly number[];
  /** The steps that were reached without being changed. */
  readonly reached: readonly number[];
  readonly last: number | undefined;
}

/** The fields by which an attempt finds the record of the step that it is about to run. */
export type Place = Pick<Step, 'parent' | 'kind' | 'node' | 'source' | 'pass'>;

const queueNameOf = ({ kind, node, source, pass }: Place): string =>
  kind === 'node' ? `${pass} ${node}` : `${kind} ${source} ${node}`;

/** The steps of a task, in memory. */
export class StepTree {
  /** The ID of the node or tool that the latest attempt has reached last. */
  last: number | undefined;

  private readonly steps = new Map<number, Step>();
  private readonly children = new Map<number, Set<Step>>();
  /** For each parent, the steps that have not been reached, by `queueNameOf`. */
  private readonly queues = new Map<number, Map<string, Step[]>>();
  /** For each parent, the finished writes that may not have been reached. */
  private readonly writes = new Map<number, Step[]>();
  private readonly changed = new Set<Step>();
  private dropped: number[] = [];
  private reached: number[] = [];
  private clock = 0;

  get size(): number {
    return this.steps.size;
  }

  get hasChanges(): boolean {
    return this.changed.size + this.dropped.length + this.reached.length > 0;
  }

  /** Returns the next position. It follows the clock, because a sub-workflow can resume in another process. */
  tick(): number {
    return (this.clock = Math.max(this.clock + 1, Date.now() * 100));
  }

  get(id: number | undefined): Step | undefined {
    return this.steps.get(id ?? ROOT);
  }

  has(step: Step): boolean {
    return this.steps.get(step.id) === step;
  }

  childrenOf(parent: number): Step[] {
    return [...(this.children.get(parent) ?? [])].sort(byId);
  }

  /** Returns the steps below `parent` at any depth, in the order in which they started. */
  below(parent: number): Step[] {
    const all = this.childrenOf(parent);
    for (const { id } of all) for (const child of this.children.get(id) ?? []) all.push(child);
    return all.sort(byId);
  }

  /** Returns a step and the steps above it, innermost first, up to but without `within`. */
  chainOf(step: Step | undefined, within = ROOT): Step[] {
    const chain: Step[] = [];
    for (; step && step.id !== within; step = this.get(step.parent)) chain.push(step);
    return step || within === ROOT ? chain : [];
  }

  /** Adds a step, or notes that it has changed. */
  put(step: Step): void {
    const earlier = this.steps.get(step.id);
    const siblings = getOrInsert(this.children, step.parent, () => new Set<Step>());
    if (earlier && earlier !== step) {
      siblings.delete(earlier);
      this.changed.delete(earlier);
    }
    siblings.add(step);
    this.steps.set(step.id, step);
    this.changed.add(step);
    this.clock = Math.max(this.clock, step.id, step.end ?? 0);
  }

  /** Removes a step with the steps below it. A kept step above it must then run again. */
  drop(step: Step): void {
    if (!this.has(step)) return;
    for (const each of [step, ...this.below(step.id)]) {
      this.steps.delete(each.id);
      this.children.delete(each.id);
      this.queues.delete(each.id);
      this.changed.delete(each);
      this.dropped.push(each.id);
    }
    this.children.get(step.parent)?.delete(step);
    this.enterAbove(step);
  }

  /** Makes the kept steps above a step run again, so that it is reached. */
  enterAbove({ parent }: Step): void {
    for (const above of this.chainOf(this.get(parent)).filter(isKept)) {
      above.use = 'enter';
      this.changed.add(above);
    }
  }

  /** Notes that the attempt has reached a step. A step that returns its recorded output stands for those below it. */
  reach(step: Step): void {
    const whole = isKept(step) ? [step, ...this.below(step.id)] : [step];
    for (const each of whole) {
      each.use = undefined;
      this.reached.push(each.id);
    }
  }

  /**
   * Finds the first step at a place that has not been reached.
   *
   * @param fits accepts a node's step that had its input from elsewhere, if none has the same source
   */
  find(place: Place, fits?: (step: Step) => boolean): Step | undefined {
    const queue = this.queuesOf(place.parent).get(queueNameOf(place)) ?? [];
    const isPending = (step: Step) => step.use !== undefined && this.has(step);
    while (queue[0] && !isPending(queue[0])) queue.shift();
    return (
      queue.find((step) => isPending(step) && step.source === place.source) ??
      (fits && queue.find((step) => isPending(step) && fits(step)))
    );
  }

  /** Finds a finished write of a node that has not been reached, in another pass than `place`. */
  findWriteInOtherPass({ parent, node, pass }: Place): Step | undefined {
    const writes = getOrInsert(this.writes, parent, () =>
      this.childrenOf(parent).filter(({ use, wrote }) => use && wrote),
    );
    const pending = writes.filter((step) => step.use && this.has(step));
    this.writes.set(parent, pending);
    return pending.find((step) => step.node === node && step.pass !== pass);
  }

  /** Call this after the uses or the names of steps have changed. */
  reindex(): void {
    this.queues.clear();
    this.writes.clear();
  }

  /** @param isWhole return all steps, as if the tree had been empty before */
  takeChanges(isWhole = false): StepChanges {
    const { dropped, reached, last } = this;
    const changes = isWhole
      ? { steps: this.below(ROOT), dropped: [], reached: [], last }
      : { steps: [...this.changed], dropped, reached, last };
    this.changed.clear();
    [this.dropped, this.reached] = [[], []];
    return changes;
  }

  apply({ steps, dropped, reached, last }: StepChanges): void {
    for (const step of reached.flatMap((id) => this.get(id) ?? [])) step.use = undefined;
    for (const step of dropped.flatMap((id) => this.get(id) ?? [])) this.drop(step);
    for (const step of steps) this.put(step);
    this.last = last;
    this.takeChanges();
  }

  private queuesOf(parent: number): Map<string, Step[]> {
    return getOrInsert(this.queues, parent, () => {
      const queues = new Map<string, Step[]>();
      for (const step of this.childrenOf(parent))
        if (step.use) getOrInsert(queues, queueNameOf(step), () => []).push(step);
      return queues;
    });
  }
}

const byId = (one: Step, other: Step): number => one.id - other.id;
