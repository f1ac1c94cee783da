import type { IExecuteFunctions } from 'n8n-workflow';

import {
  atTrigger,
  attemptsSince,
  type Choice,
  chooseDepth,
  dropDoubtfulRequests,
  failedStepIn,
  filesOfSteps,
  findLostFiles,
  type Gap,
  hasStopped,
  isKept,
  planSteps,
  repeatStep,
  ROOT,
  type Situation,
  type StartingPoint,
  startOf,
  type StartReason,
  type Step,
  StepTree,
} from '../../../src/internal';
import { digestsIn } from '../executions/runDigests';
import { flowContextOf } from '../n8nInternals/otherExecutions/executionRecord';
import { isDetachedCall } from '../n8nInternals/runData/lastOutput';
import { type EarlierSteps, findEarlierSteps, type Past } from './earlierSteps';
import { asRepeatable } from './effects';
import { fileAccessOf } from './keptFiles';
import { renameSteps, Review, type Verdict } from './review';
import type { StepWorkflow } from './stepWorkflow';

/* Decides which steps of the earlier attempts a later attempt keeps. */

export interface Plan extends Partial<Verdict> {
  readonly steps: StepTree;
  readonly start: StartingPoint;
  readonly earlier?: EarlierSteps;
}

export const startOver = (reason: StartReason, gap?: Gap): Plan => ({
  steps: new StepTree(),
  start: { ...atTrigger(reason), may_repeat: gap },
});

export async function planAttempt(
  context: IExecuteFunctions,
  past: Past,
  rule: Situation['rule'],
  workflow: StepWorkflow,
): Promise<Plan> {
  const { attempts, stored, all } = past;
  if (!stored && attempts.length === 0)
    return startOver('replay', past.isLost ? 'missing' : undefined);
  const situation = {
    rule,
    replay: stored?.replay,
    earlier: attempts,
    onlyQuotes: false,
    hasOtherContent: false,
  };
  // A record can be large, so look for steps only if the choice depends on them.
  const previous = attemptsSince(all, stored?.writer ?? 0).at(-1) ?? {
    ageMs: 0,
    cutOffBy: 'crash',
  };
  const early = chooseDepth({ ...situation, previous, isAsked: previous.asked === true });
  if (early.depth === 'trigger') return startOver(early.reason);
  const { found, gap } = await findEarlierSteps(context, past, workflow);
  if (typeof found === 'string') return startOver(found, gap);

  const { steps } = found;
  renameSteps(steps, ROOT, workflow);
  applyRepeatable(steps, workflow);
  const nodes = steps.childrenOf(ROOT);
  const lacksItems = steps
    .below(ROOT)
    .some((step) => step.hasUnrecordedItems && step.state !== 'done');
  const hasOtherContent = found.content !== digestsIn(flowContextOf(context))?.content;
  const choice = choose(found, { ...situation, hasOtherContent }, workflow);
  if (choice.depth === 'trigger') return startOver(choice.reason);
  planSteps(steps, choice);

  const review = new Review(steps, ROOT, workflow, rule === 'last_write');
  if (choice.reason === 'outdated') review.repeatSources();
  const verdict = review.run();
  const lost = await repeatLostFiles(context, steps);
  // Without n8n's saved execution, which has the files, Failed Node starts at the trigger.
  if (rule === 'failed_node' && lost && isKept(lost)) return startOver('lost_file');
  dropDoubtfulRequests(steps);
  const other = verdict.reason ?? (lost && 'lost_file');
  // The next attempt must know whether this one has repeated its reads.
  const reason = choice.reason === 'outdated' ? choice.reason : (other ?? choice.reason);
  const start = startOf(steps, nodes, { ...choice, reason }, found.execution);
  return {
    ...verdict,
    steps,
    earlier: found,
    start: { ...start, may_repeat: gap ?? (lacksItems ? 'full' : undefined) },
  };
}

/** A user may name a node as safe to repeat after it has run. */
function applyRepeatable(tree: StepTree, workflow: StepWorkflow): void {
  for (const step of tree.below(ROOT)) {
    const isRepeatable = tree.chainOf(step).some(({ node }) => workflow.isRepeatable(node));
    if (isRepeatable) step.effect = asRepeatable(step.effect);
  }
}

function choose(
  { steps, previous, since }: EarlierSteps,
  situation: Omit<Situation, 'previous' | 'isAsked'>,
  workflow: StepWorkflow,
): Choice {
  const failed = failedStepIn(steps);
  const onlyQuotes = failed?.failure?.onlyQuotes === true;
  const isAsked = since.some(({ asked }) => asked);
  if (situation.rule === 'last_write')
    return chooseDepth({
      ...situation,
      previous,
      onlyQuotes,
      isAsked: isAsked || hasStopped(steps),
    });

  // Failed Node continues at a call whatever has failed in its sub-workflow, which then starts again.
  const isInCall = onlyQuotes && failed.parent !== ROOT;
  if (isInCall) for (const step of steps.childrenOf(failed.parent)) steps.drop(step);
  if (isInCall) steps.last = failed.parent;
  const choice = chooseDepth({
    ...situation,
    previous,
    isAsked,
    onlyQuotes: onlyQuotes && !isInCall,
  });
  // A sub-workflow that nobody waits for interrupts whichever node of its caller happens to run.
  const detached = new Set(workflow.graph.nodes.filter(isDetachedCall).map(({ name }) => name));
  const mayBeOfDetached =
    choice.reason === 'held' && steps.childrenOf(ROOT).some(({ node }) => detached.has(node));
  return mayBeOfDetached ? { depth: 'trigger', reason: 'no_failed_node' } : choice;
}

/**
 * A file belongs to the execution that has created it, and disappears when n8n prunes that execution. Repeats the steps
 * that can create it again.
 *
 * @returns the first step that has a lost file
 * @throws UnavailableError while the file store is unavailable
 */
async function repeatLostFiles(
  context: IExecuteFunctions,
  tree: StepTree,
): Promise<Step | undefined> {
  const kept = tree.below(ROOT).filter(isKept);
  const lost = await findLostFiles(fileAccessOf(context), filesOfSteps(tree, kept));
  const affected = kept.filter(({ files = [] }) => files.some((id) => lost.has(id)));
  for (const step of affected) {
    const isFixedRequest = step.effect === 'llm' && step.use === 'fixed';
    if (step.wrote || isFixedRequest || !tree.has(step)) continue;
    step.hasLostFile = true;
    repeatStep(tree, step);
  }
  return affected[0];
}
