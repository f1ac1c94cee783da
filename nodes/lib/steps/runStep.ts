import type { INodeExecutionData } from 'n8n-workflow';

import { isFinishedWrite, isKept, isWrite, type Step, stepsFrom } from '../../../src/internal';
import { fatalErrorOf } from '../executions/failExecution';
import { kindOf } from '../executions/workflowGraph';
import { restoreRunNotes } from '../n8nInternals/runningExecution/runNotes';
import { restoreCarried } from './carried';
import { type Ending, type Outcome, outcomeOf } from './outcome';
import { beginStep, dropItems, finishStep } from './recordStep';
import { contentOf, digestOf, itemListsIn, type StepResult, thrownError, toJson } from './results';
import { callers } from './scope';
import type { StepCall } from './stepCall';
import { waitForTool } from './toolLimits';

/** The path of every step: it returns its recorded result, runs to be compared with that result, or simply runs. */
export async function runStep(call: StepCall): Promise<unknown> {
  const { scope, context, effect } = call;
  const { attempt } = scope;
  if (attempt.journal.isSuperseded) throw await attempt.giveWay(context);
  const earlier = await withSameItems(call);
  const recorded = earlier?.use && attempt.resultOf(earlier);
  if (!earlier || !recorded) return await runAnew({ ...call, earlier }, undefined);
  const isCompared = earlier.use === 'check' || earlier.use === 'redo';
  if (isCompared || (effect === 'always' && isKept(earlier)))
    return await runAgain(call, earlier, recorded);
  const hasNewCosts = effect === 'report' && earlier.use === 'keep' && attempt.mayHavePaid;
  if (isKept(earlier) && !hasNewCosts) return returnKept(call, earlier, recorded);
  return await runAnew(call, recorded);
}

/** Returns the earlier step, unless its recorded output belongs to another number of items. */
async function withSameItems({
  scope,
  context,
  inputs,
  earlier,
}: StepCall): Promise<Step | undefined> {
  if (!earlier || !isKept(earlier) || (earlier.inputs ?? inputs) === inputs) return earlier;
  const { attempt } = scope;
  const { steps } = attempt.journal;
  const later = stepsFrom(steps, earlier);
  const write = later.find(isFinishedWrite);
  if (write && attempt.protectsWrites) throw await attempt.refuse(context, write, 'other_items');
  for (const step of later) steps.drop(step);
  return undefined;
}

export function returnKept(
  call: StepCall,
  step: Step,
  { output, error, carried }: StepResult,
): unknown {
  const { scope, context, node } = call;
  const { steps } = scope.attempt.journal;
  steps.reach(step);
  steps.last = step.id;
  call.onStep?.(step, true);
  restoreCarried(context, step, itemListsIn(output)?.flat() ?? [], carried);
  scope.attempt.mayFail ||= step.state === 'failed' || carried !== undefined;
  if (step.kind === 'node') {
    scope.backdate(node.name, step);
    const message = `This node did not run again. Its output is from execution ${step.execution}.`;
    context.addExecutionHints?.({ message, location: 'outputPane' });
  }
  if (error) throw thrownError(node, error);
  return output;
}

/** @param recorded the result of the earlier step, which has failed or is run for the steps below it */
async function runAnew(call: StepCall, recorded: StepResult | undefined): Promise<unknown> {
  const { scope, context, place, effect, earlier } = call;
  const { attempt } = scope;
  const use = earlier?.use;
  if (!earlier && place.kind === 'node') {
    if (isWrite(effect)) await refuseReplacement(call);
    if (effect !== 'always') attempt.diverge();
  }
  if (use === 'retry' && effect !== 'call') attempt.forgetOrphans();
  if (use === 'retry' && place.kind === 'node')
    restoreRunNotes(context, recorded?.carried?.runNotes);
  const step = await beginStep(call);
  const [ending, outcome] = await execute(call, step);
  await finishStep(call, step, outcome);
  if (use && use !== 'retry' && !isSame(call, outcome, recorded, contentOf)) attempt.diverge();
  return await passOn(call, step, ending, outcome);
}

/** Refuses a new write that may stand for a finished one, because an edit has replaced its node or moved its pass. */
async function refuseReplacement({ scope: { attempt }, context, place }: StepCall): Promise<void> {
  if (!attempt.protectsWrites) return;
  const write = attempt.orphans[0] ?? attempt.journal.steps.findWriteInOtherPass(place);
  if (write) throw await attempt.refuse(context, write, 'other_version');
}

const ID_FIELD = /^(?:_?id|uuid|row_number)$/i;
const URL_QUERY = /\?[^\s"\\]*/g;

/**
 * Returns what tells a record from others: its ID fields. An entry of a list that has none is known only by its content,
 * apart from the queries of its links, which hold signatures.
 */
function identityOf({ json }: INodeExecutionData, isInList: boolean): unknown {
  const ids = Object.entries(json).filter(([name]) => ID_FIELD.test(name));
  return ids.length > 0 || !isInList ? ids : JSON.parse(toJson(json).replace(URL_QUERY, ''));
}

/** The step changes only once it has another output, so that a failure does not lose the recorded one. */
async function runAgain(call: StepCall, step: Step, recorded: StepResult): Promise<unknown> {
  const { scope, context, node, effect } = call;
  const { attempt, execution } = scope;
  const at = Date.now();
  const [ending, outcome] = await execute(call, step);
  if (ending.error !== undefined && !context.continueOnFail())
    return await passOn(call, step, ending, outcome);
  dropItems(scope, step);
  // If the repeated step returns other records, keep its old output. A finished write has used the old records, and later
  // nodes would pair its results with the new ones.
  const isList = outcome.items.length > (call.inputs ?? 1);
  const isBeforeWrite = step.use === 'redo' && (effect !== 'local' || isList);
  if (isBeforeWrite && !isSame(call, outcome, recorded, (item) => identityOf(item, isList)))
    return returnKept(call, step, recorded);
  attempt.journal.steps.reach(step);
  if (effect === 'always') scope.backdate(node.name, step);
  else if (step.hasLostFile || !isSame(call, outcome, recorded, contentOf)) {
    await finishStep(call, Object.assign(step, { at, execution, hasLostFile: undefined }), outcome);
    attempt.diverge();
  }
  return await passOn(call, step, ending, outcome);
}

async function execute(call: StepCall, step: Step): Promise<[Ending, Outcome]> {
  const { scope, context, node, effect, hasParts } = call;
  const { attempt } = scope;
  attempt.journal.steps.last = step.id;
  attempt.mayHavePaid ||= effect === 'llm' || effect === 'write' || kindOf(node) === 'httpRequest';
  // Of the nodes that always run, those of this package can end the attempt.
  attempt.mayFail ||= effect === 'always' && kindOf(node) === '';
  call.onStep?.(step, false);
  let ending: Ending;
  try {
    const output = await (hasParts
      ? callers.run({ scope, step }, () => call.run(step))
      : call.run(step));
    // The output of an interrupted node can contain the interruption, for example as the response of a tool.
    const error = fatalErrorOf(context);
    ending = error ? { error } : { output };
  } catch (error) {
    ending = { error: error ?? new Error('The node has failed') };
  }
  return [ending, outcomeOf(scope.record, step, node, ending)];
}

async function passOn(
  call: StepCall,
  step: Step,
  { output, error }: Ending,
  { firstError }: Outcome,
): Promise<unknown> {
  if (firstError) await waitForTool(call, step, firstError);
  if (error !== undefined) throw error as Error;
  return output;
}

function isSame(
  { scope }: StepCall,
  { output }: Outcome,
  recorded: StepResult | undefined,
  view: (item: INodeExecutionData) => unknown,
): boolean {
  const digest = (each: unknown) =>
    digestOf(
      itemListsIn(each)?.map((items) => items.map(view)) ?? each,
      scope.attempt.settings.swarm,
    );
  return recorded !== undefined && digest(output) === digest(recorded.output);
}
