import { fieldsIn, isFinishedWrite, isWrite, ROOT, type Step } from '../../../src/internal';
import { kindOf } from '../executions/workflowGraph';
import { isCombinedMode } from '../files/jsonFiles';
import { ownFilesOf } from '../files/ownFiles';
import { isSuspending } from '../n8nInternals/resuming/keptRuns';
import { runsIn } from '../n8nInternals/runData/nodeRuns';
import { runNotesOf } from '../n8nInternals/runningExecution/runNotes';
import { type EndedRun, readCarried } from './carried';
import { leaveCursor } from './cursor';
import { describeOutcome, failureOf, isTurn, noteUncertainty, type Outcome } from './outcome';
import { itemListsIn } from './results';
import type { NodeCall, StepCall } from './stepCall';
import { idOf } from './stepWorkflow';

/*
 * Writes the start and the end of a step to the journal. Under Last Write, a write is stored before it starts and after
 * it has finished, so that a crash repeats only the write in flight. Otherwise only a failure or a wait stores anything.
 */

/** @throws NodeOperationError if another attempt has claimed the write */
export async function beginStep(call: StepCall): Promise<Step> {
  const { scope, context, node, place, effect, earlier, inputs } = call;
  const { attempt, execution, name: workflow } = scope;
  const { journal } = attempt;
  const { steps } = journal;
  // A step keeps its ID only for the sake of the steps below it. Otherwise the IDs follow the order of this attempt.
  const hasParts = earlier && steps.childrenOf(earlier.id).length > 0;
  if (earlier && !hasParts) steps.drop(earlier);
  const step: Step = {
    ...place,
    id: hasParts ? earlier.id : steps.tick(),
    nodeId: idOf(node),
    type: node.type,
    workflow,
    inputs,
    effect,
    state: 'started',
    at: Date.now(),
    execution,
    isUncertain: earlier?.isUncertain,
  };
  journal.put(step);
  steps.last = step.id;
  if (!isWrite(effect) || !attempt.protectsWrites) return step;
  // Repeating a write that is in flight claims nothing, or a write that always outlasts Task Timeout could never finish.
  const isInFlight = earlier?.state === 'started' || earlier?.state === 'waiting';
  await journal.save(isInFlight ? undefined : 'claim');
  if (journal.isSuperseded) throw await attempt.giveWay(context);
  return step;
}

export async function finishStep(call: NodeCall, step: Step, outcome: Outcome): Promise<void> {
  const { scope, context, node } = call;
  const { attempt, workflow } = scope;
  const { journal } = attempt;
  const waits =
    step.kind === 'node'
      ? isSuspending(context)
      : step.kind === 'item' && fieldsIn(outcome.output).waitTill;
  if (waits && !outcome.hasFailed) {
    step.state = 'waiting';
    journal.put(step);
    leaveCursor(context, scope, step);
    // Store the step before n8n saves the execution, which another process can then resume.
    return await journal.save();
  }
  recordOutcome(call, step, outcome);
  const isFatal =
    outcome.error !== undefined && !context.continueOnFail() && !workflow.isTool(node.name);
  // Do not wait for the end of the execution: a task that a node has postponed can start again before that.
  if (isFatal) await journal.save('close');
  else if (isFinishedWrite(step) && attempt.protectsWrites) await journal.save('claim');
  else if (step.effect === 'llm' || step.effect === 'read') attempt.saveSoon();
}

/** @param recorded set if n8n has already recorded the node's run */
export function recordOutcome(
  { scope, context, node }: NodeCall,
  step: Step,
  outcome: Outcome,
  recorded?: Pick<EndedRun, 'index' | 'metadata'>,
): void {
  const { attempt, workflow, record } = scope;
  const { journal } = attempt;
  const { steps } = journal;
  const { firstError, hasFailed, items, output } = outcome;
  step.state = hasFailed ? 'failed' : 'done';
  step.end ??= steps.tick();
  step.ms = Date.now() - step.at;
  step.failure = failureOf(record, step, node, outcome);
  if (firstError) noteUncertainty(record, step, node, firstError);
  step.isTurn = step.kind === 'node' ? isTurn(output) : undefined;
  attempt.mayFail ||= firstError !== undefined;

  const parts = steps.childrenOf(step.id);
  // Nothing has recorded what this sub-workflow did.
  const isOpaque = step.effect === 'call' && parts.length === 0 && !hasFailed;
  if (isOpaque) step.effect = workflow.isRepeatable(node.name) ? 'read' : 'write';
  if (!firstError && step.effect !== 'call') dropItems(scope, step);

  const isNode = step.kind === 'node';
  const executionId = fieldsIn(output).executionId as string | undefined;
  const carried = readCarried(record, {
    step,
    node,
    items,
    index: runsIn(record, node.name).length,
    metadata: isNode
      ? context.getExecuteData().metadata
      : executionId === undefined
        ? undefined
        : { subExecution: { executionId, workflowId: '' } },
    hasFailedTool: parts.some(({ kind, state }) => kind === 'tool' && state === 'failed'),
    runNotes: hasFailed && isNode ? runNotesOf(context) : undefined,
    ...recorded,
  });
  const stored =
    kindOf(node) === 'splitInBatches' ? { ...outcome, output: emptied(output) } : outcome;
  journal.put(step, () => ({
    ...describeOutcome(
      stored,
      carried,
      attempt.settings.swarm.delivery,
      isCombinedMode(context) ? ownFilesOf(record) : undefined,
    ),
    definition: workflow.definitionOf(node.name),
  }));
  // n8n frees the items of a sub-workflow when it ends, so the journal must not hold on to them.
  if (step.parent !== ROOT) journal.complete(step);
}

/** Removes the item steps of a finished node, because its own output includes theirs. */
export function dropItems({ attempt }: NodeCall['scope'], { id }: Step): void {
  const { steps } = attempt.journal;
  for (const part of steps.childrenOf(id)) if (part.kind === 'item') steps.drop(part);
}

/** Loop Over Items runs in every attempt, so its step records only which outputs had items. */
const emptied = (output: unknown): unknown =>
  itemListsIn(output)?.map((items) => items.slice(0, 1).map(() => ({ json: {} })));
