import type { Choice } from '../../../base/failures/startingPoint';
import { hasEnded, isFinishedWrite, isKept, ROOT, type Step, type Use } from './step';
import type { StepTree } from './stepTree';

/*
 * Decides which steps of the earlier attempts are kept, without I/O. Every attempt runs from the trigger, and `Step.use`
 * says what happens when it reaches a step. A step without a use is dropped, so that its node simply runs.
 */

/** Returns the innermost step that the latest attempt has ended in, unless that attempt had finished all it reached. */
export const failedStepIn = (tree: StepTree, within = ROOT): Step | undefined =>
  tree.chainOf(tree.get(tree.last), within).find(({ state }) => state !== 'done');

/** Whether Stop and Error has ended the latest attempt. An agent goes on after its tool has done that. */
export function hasStopped(tree: StepTree, within = ROOT): boolean {
  const chain = tree.chainOf(failedStepIn(tree, within), within);
  return chain[0]?.failure?.stops === true && chain.every(({ kind }) => kind !== 'tool');
}

/**
 * Returns the position at which the last finished write ended, and sets `wrote`. An agent that has called a write
 * itself counts as that write, because the model may word the call differently next time.
 */
export function endOfLastWrite(tree: StepTree, steps: readonly Step[]): number {
  let last = 0;
  for (const step of steps) step.wrote = isFinishedWrite(step);
  for (const step of steps.toReversed()) {
    if (!step.wrote) continue;
    if (step.state === 'done' && step.effect !== 'call') last = Math.max(last, step.end ?? 0);
    const parent = tree.get(step.parent);
    if (parent) parent.wrote = true;
  }
  return last;
}

/** Gives each step below `within` its use, or drops it. */
export function planSteps(tree: StepTree, { depth, reason }: Choice, within = ROOT): void {
  if (depth === 'trigger') return tree.childrenOf(within).forEach((step) => tree.drop(step));
  const steps = tree.below(within);
  const open = openSteps(tree, steps, within);
  const fixedUntil = endOfLastWrite(tree, steps);
  const useOf = laterUses(steps, open, { depth, reason });
  const interrupted = steps.find(({ id, use }) => id === tree.last && isRepeated(use));
  const incomplete = new Set<number>();
  for (const step of steps) step.use = undefined;
  // A step starts before the steps below it, so these have their use by the time that it is reached.
  for (const step of steps.toReversed()) {
    const children = tree.childrenOf(step.id);
    const isWhole = hasEnded(step) && !incomplete.has(step.id);
    const isFixed = (step.end ?? Infinity) <= fixedUntil;
    if (open.has(step)) step.use = 'retry';
    else if (step === interrupted) step.use = isFixed ? 'redo' : 'check';
    else if (isWhole && isFixed) step.use = 'fixed';
    else if (!isWhole) step.use = children.length > 0 ? 'enter' : undefined;
    else if (step.effect === 'llm' || children.length === 0) step.use = useOf(step);
    else step.use = useOfWhole(step, children, depth);
    if (!isKept(step)) incomplete.add(step.parent);
    if (!step.use && step.wrote) step.use = 'enter';
    if (!step.use) tree.drop(step);
  }
  tree.reindex();
}

const isRepeated = (use: Use | undefined): boolean => use === 'check' || use === 'redo';

/** Returns the steps that have failed or were cut off, and that the workflow has not gone past. */
function openSteps(tree: StepTree, steps: readonly Step[], within: number): Set<Step> {
  const unreached = steps.filter(({ use }) => use === 'retry');
  const ends = [failedStepIn(tree, within), ...unreached];
  const open = new Set(ends.flatMap((step) => tree.chainOf(step, within)));
  // A node that runs again tries all of its failed items again, not only the last.
  for (const item of steps) {
    const isOfOpenNode = item.parent === within || open.has(tree.get(item.parent) as Step);
    if (item.kind !== 'item' || item.state === 'done' || !isOfOpenNode) continue;
    for (let step: Step | undefined = item; step && step.state !== 'done';) {
      open.add(step);
      step = tree.childrenOf(step.id).at(-1);
    }
  }
  return open;
}

/** The reasons that prove that the failed request had no effect. */
const REFUSED: readonly Choice['reason'][] = ['busy', 'held', 'quota', 'outdated'];

/** Returns the rule for the finished steps after the last write. */
function laterUses(
  steps: readonly Step[],
  open: ReadonlySet<Step>,
  { depth, reason }: Choice,
): (step: Step) => Use | undefined {
  const isNear = depth === 'failed_node';
  const writes = [...open].filter(({ effect }) => effect === 'write');
  const isUnanswered = isNear && !REFUSED.includes(reason);
  for (const step of writes) if (isUnanswered || !hasEnded(step)) step.isUncertain = true;
  // A generated idempotency key must stay the same once the server may have seen it.
  const keepsKeys = writes.some(({ isUncertain }) => isUncertain);
  const endOfLast = (effects: readonly Step['effect'][]) =>
    steps.findLast(({ effect, state }) => state === 'done' && effects.includes(effect))?.end ?? 0;
  const [paidUntil, usedUntil] = [endOfLast(['llm']), endOfLast(['llm', 'read'])];
  return ({ effect, id, kind }) => {
    if (effect === 'report') return 'keep';
    if (!isNear) return keepsKeys && effect !== 'llm' ? checkOrKeep(effect !== 'local') : undefined;
    if (effect === 'permit') return checkOrKeep(id > usedUntil);
    if (reason === 'outdated') {
      if (kind === 'item') return undefined;
      return checkOrKeep(effect === 'read' || (effect === 'local' && !keepsKeys && id > paidUntil));
    }
    // The look-up before a write may be what makes that write safe to repeat.
    return checkOrKeep(effect === 'read' && writes.length > 0 && id > paidUntil);
  };
}

const checkOrKeep = (isChecked: boolean): Use => (isChecked ? 'check' : 'keep');

/** A step whose parts are all kept returns its recorded output, so that its sub-workflow need not start. */
function useOfWhole({ state }: Step, children: readonly Step[], depth: Choice['depth']): Use {
  if (state === 'failed' && depth !== 'failed_node') return 'enter';
  return children.every(({ use }) => use === 'fixed') && state === 'done' ? 'fixed' : 'keep';
}

/** Makes a kept step run again, to be compared with its recorded output. */
export function repeatStep(tree: StepTree, step: Step): void {
  if (!isKept(step)) return;
  step.use = step.use === 'fixed' ? 'redo' : 'check';
  for (const child of tree.childrenOf(step.id)) tree.drop(child);
  tree.enterAbove(step);
  tree.put(step);
}

/** Drops the steps that rely on all earlier output being the same. Those up to the last write stay. */
export function dropDependent(tree: StepTree, from = 0): void {
  for (const step of tree.below(ROOT)) {
    const isDependent = step.use === 'keep' || step.use === 'check';
    if (step.id >= from && isDependent && !step.wrote && step.effect !== 'report') tree.drop(step);
  }
}

/** Returns a step and all later steps that have not been reached. */
export const stepsFrom = (tree: StepTree, first: Step): Step[] =>
  tree.below(ROOT).filter(({ id, use }) => id >= first.id && use !== undefined);

/**
 * Drops an LLM step that follows a repeated step, and the steps after it. Whether its request is still the same is then
 * for the response cache to tell, which must know before the attempt starts which responses are kept.
 */
export function dropDoubtfulRequests(tree: StepTree): void {
  const steps = tree.below(ROOT);
  const first = steps.find(({ use }) => isRepeated(use))?.id ?? Infinity;
  const doubtful = steps.find(
    ({ id, use, effect }) => id > first && use === 'keep' && effect === 'llm',
  );
  if (doubtful) dropDependent(tree, doubtful.id);
}
