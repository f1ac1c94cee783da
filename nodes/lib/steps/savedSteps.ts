import { isWrite, ROOT, type Step, type StepTree } from '../../../src/internal';
import { kindOf } from '../executions/workflowGraph';
import type { ExecutionRecord } from '../n8nInternals/otherExecutions/executionRecord';
import { inputCountOf, type SavedRun, savedRunsIn } from '../n8nInternals/resuming/savedRuns';
import { noteOf } from '../n8nInternals/runData/agentNotes';
import { runsIn } from '../n8nInternals/runData/nodeRuns';
import { readCarried } from './carried';
import { describeOutcome, failureOf, isTurn, outcomeOf } from './outcome';
import { idOf, type StepWorkflow } from './stepWorkflow';

/*
 * Fills a journal from n8n's saved execution: if Store Input is off, if the journal is lost or full, after a wait that
 * was not followed, and after an attempt on release 1.3.0. Such a record has neither items nor the steps of
 * sub-workflows, so a sub-workflow counts as one write.
 */

export interface SavedAttempt {
  readonly record: ExecutionRecord;
  readonly execution: string;
  readonly delivery: string;
  /** Whether the workflow is still the one that the execution has run. */
  readonly isUnchanged: boolean;
}

/** Adds the runs that `tree` lacks. It must be empty, or have steps of the same execution. */
export function addSavedSteps(tree: StepTree, saved: SavedAttempt, workflow: StepWorkflow): void {
  const isWhole = (step: Step) =>
    step.end !== undefined && !step.isTurn && !workflow.isTool(step.node);
  const reached = tree.childrenOf(ROOT).filter(({ use }) => !use);
  const known = new Map<string, number>();
  for (const { node } of reached.filter(isWhole)) known.set(node, (known.get(node) ?? 0) + 1);
  const all = savedRunsIn(saved.record, workflow.graph.nodes);
  const isNew = ({ node, index, output }: SavedRun) =>
    isTurn(output) ?? (workflow.isTool(node.name) || index >= (known.get(node.name) ?? 0));
  // The journal knows more about an unfinished step than the record does.
  const addsRun = (run: SavedRun) =>
    isNew(run) &&
    run.output !== undefined &&
    !isTurn(run.output) &&
    !workflow.isTool(run.node.name);
  if (reached.length > 0 && !all.some(addsRun)) return;
  for (const step of reached.slice(reached.findLastIndex(isWhole) + 1)) tree.drop(step);
  if (tree.size > 0) for (const step of tree.childrenOf(ROOT)) if (step.use) tree.drop(step);

  let pass = 0;
  for (const run of all) {
    if (kindOf(run.node) === 'splitInBatches') pass += 1;
    if (!isNew(run)) continue;
    const step = stepOf(run, saved, workflow, { id: tree.tick(), pass });
    tree.put(step);
    tree.last = step.id;
  }
}

function stepOf(
  { node, index, run, output }: SavedRun,
  { record, execution, delivery, isUnchanged }: SavedAttempt,
  workflow: StepWorkflow,
  { id, pass }: Pick<Step, 'id' | 'pass'>,
): Step {
  const source = noteOf(run).source ?? run.source;
  const hasRunWrite = workflow
    .partsOf(node.name)
    .some(
      (part) =>
        workflow.isTool(part.name) &&
        runsIn(record, part.name).length > 0 &&
        isOpaque(workflow.effectOf(part)),
    );
  const effect = workflow.effectOf(node);
  const step: Step = {
    id,
    parent: ROOT,
    kind: 'node',
    node: node.name,
    nodeId: idOf(node),
    type: node.type,
    source: workflow.sourceOf(source),
    pass,
    // n8n records a wrong source for the later steps of an agent.
    inputs:
      effect === 'llm' || workflow.isTool(node.name) ? undefined : inputCountOf(record, source),
    definition: isUnchanged ? workflow.definitionOf(node.name) : '',
    effect:
      (effect === 'call' || hasRunWrite) && !workflow.isRepeatable(node.name) && output
        ? 'write'
        : effect,
    state: 'waiting',
    at: run.startTime,
    ms: run.executionTime,
    execution,
  };
  if (output === undefined && !run.error) return step;
  const outcome = outcomeOf(record, step, node, { output, error: run.error });
  const { hasFailed, items } = outcome;
  step.failure = failureOf(record, step, node, outcome);
  const carried = readCarried(record, {
    step,
    node,
    index,
    items,
    metadata: run.metadata,
    hasFailedTool: effect === 'llm' && !isTurn(output),
  });
  return {
    ...step,
    ...describeOutcome(outcome, carried, delivery),
    state: hasFailed ? 'failed' : 'done',
    end: id,
    isTurn: isTurn(output),
  };
}

const isOpaque = (effect: Step['effect']): boolean => isWrite(effect) || effect === 'call';
