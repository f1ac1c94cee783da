import type { IExecuteFunctions } from 'n8n-workflow';

import {
  decryptJournal,
  dropDoubtfulRequests,
  hasStepEnded,
  Journal,
  JOURNAL_WAIT_MS,
  readJournal,
  retryWhileUnavailable,
  type Step,
  withRedisOf,
} from '../../../src/internal';
import { liveTokenOf } from '../executions/deliveryFinder';
import { readRedisSettings } from '../forms/credentials';
import { passGrants } from '../n8nInternals/instance/fileStore';
import { resumedRunOf } from '../n8nInternals/resuming/savedRuns';
import { contextOfNode, signingSecretOf } from '../n8nInternals/runningExecution/lifecycle';
import { takeOwnNodes } from '../n8nInternals/runningExecution/workflowNodes';
import { Attempt } from './attempt';
import { type Cursor, takeCursor } from './cursor';
import { fileAccessOf } from './keptFiles';
import { outcomeOf } from './outcome';
import { planNextTry, recordNodes } from './recordNodes';
import { renameSteps, Review } from './review';
import { recordOutcome } from './recordStep';
import { type Caller, callers, Scope } from './scope';

/**
 * Continues the journal in a sub-workflow, or after a wait. Call it before the execution's first node.
 *
 * @throws NodeOperationError if the sub-workflow cannot continue without repeating a write
 */
export async function followAttempt(context: IExecuteFunctions): Promise<void> {
  const [cursor, caller] = [takeCursor(context), callers.getStore()];
  // A user who retries an execution by hand wants its nodes to run.
  if (context.getMode() === 'retry') return;
  // If the journal cannot be reached, a later attempt takes the remaining steps from n8n's saved execution.
  if (cursor) return await resume(context, cursor).catch(() => undefined);
  const isCalled = caller?.scope.execution === context.getExecutionContext?.()?.parentExecutionId;
  if (caller?.step.effect === 'call' && isCalled) await enter(context, caller);
}

async function enter(context: IExecuteFunctions, caller: Caller): Promise<void> {
  const { step, scope: outer } = caller;
  const { attempt } = outer;
  const { steps } = attempt.journal;
  if (caller.hasCalled)
    planNextTry(outer, context, { ...step, failure: steps.get(steps.last)?.failure });
  caller.hasCalled = true;
  takeOwnNodes(context);
  const isRepeatable = outer.workflow.isRepeatable(step.node);
  const scope = new Scope(context, attempt, { parent: step.id, isRepeatable, pass: 0 });
  step.callee = context.getWorkflow().id;
  if (steps.has(step)) steps.put(step);
  if (steps.childrenOf(step.id).length > 0) {
    // The copies of kept files belong to the task's own execution.
    const files = steps.below(step.id).flatMap((each) => each.files ?? []);
    passGrants(outer.record, scope.record, files);
    renameSteps(steps, step.id, scope.workflow);
    const {
      conflict,
      reason = 'other_version',
      orphans,
      keepsEdited,
    } = new Review(steps, step.id, scope.workflow, attempt.protectsWrites).run();
    if (conflict) throw await attempt.refuse(context, conflict, reason);
    if (keepsEdited) await attempt.forgetWorker();
    attempt.orphans.push(...orphans);
    dropDoubtfulRequests(steps);
  }
  recordNodes(context, scope);
}

async function resume(
  context: IExecuteFunctions,
  { settings, position, waiting, readmittable }: Cursor,
): Promise<void> {
  const [token, secret] = [liveTokenOf(settings.swarm.delivery), signingSecretOf(context)];
  if (!token || !secret) return;
  const trigger = contextOfNode(context, { ...settings.trigger, parameters: {} });
  const withRedis = withRedisOf(await readRedisSettings(trigger));
  const read = () => withRedis((redis) => readJournal(redis, token));
  const stored = await retryWhileUnavailable(read, { limitMs: JOURNAL_WAIT_MS });
  const content = stored && decryptJournal(stored, token, secret);
  if (!stored || !content) return;
  const keepsFiles = content.head.rule === 'last_write' ? fileAccessOf(context) : undefined;
  const journal = new Journal({
    ...content,
    withRedis,
    token,
    secret,
    stored,
    gap: stored.gap,
    keepsFiles,
  });
  const attempt = new Attempt(journal, settings, token, withRedis, readmittable);
  if (stored.writer !== token.fence) {
    // A later attempt has the journal, so this one has timed out, or its workflow has ended it.
    if (!attempt.protectsWrites || !(await journal.checkSuperseded())) return;
  }
  takeOwnNodes(context);
  const scope = new Scope(context, attempt, position, true);
  // What happened before the wait is unknown here.
  Object.assign(attempt, { mayFail: true, mayHavePaid: true });
  const step = journal.isSuperseded ? undefined : journal.steps.get(waiting);
  if (step?.node === context.getNode().name) scope.resumed = step;
  else if (step) await finishWait(context, scope, step);
  recordNodes(context, scope);
}

/** Records the output that n8n has given the node that waited, which it does not run again. */
async function finishWait(context: IExecuteFunctions, scope: Scope, step: Step): Promise<void> {
  const { journal, protectsWrites } = scope.attempt;
  const { record, workflow } = scope;
  const node = workflow.nodeNamed(step.node);
  const resumed = node && resumedRunOf(record, node);
  if (!resumed) return;
  const outcome = outcomeOf(record, step, node, {
    output: resumed.output,
    error: resumed.run.error,
  });
  // A sub-workflow that ends with its wait has no node at which to record that. Its call then counts as one write.
  const { steps } = journal;
  if (!outcome.hasFailed && !steps.below(step.id).every(hasStepEnded))
    for (const child of steps.childrenOf(step.id)) steps.drop(child);
  if (!outcome.hasFailed) steps.last = step.id;
  recordOutcome({ scope, context, node }, step, outcome, {
    index: resumed.index,
    metadata: resumed.run.metadata,
  });
  if (protectsWrites) await journal.save('claim');
}
