import type { Step } from '../../../src/internal';
import { readRecordedError } from '../executions/errors/recorded';
import { failExecution, fatalErrorOf } from '../executions/failExecution';
import { DIAGNOSIS, diagnosisOf } from '../executions/runError';
import { nodeError } from '../forms/errors';
import { endWithError } from '../n8nInternals/runningExecution/workflowNodes';
import type { NodeCall } from './stepCall';

/**
 * Fails the execution if an agent's tool was refused for a rate limit, so that the task is snoozed and continues at this
 * call. n8n would hand the error to the model, which then apologises, and the task would be done without its work.
 *
 * @param error the objects that describe the tool's error
 * @throws NodeOperationError in that case
 */
export async function waitForTool(
  { scope, context, node }: NodeCall,
  step: Step,
  error: readonly unknown[],
): Promise<void> {
  const { attempt, workflow } = scope;
  const isUnhandled =
    workflow.isTool(node.name) && step.kind !== 'item' && !context.continueOnFail();
  if (!attempt.settings.waitsForTools || !isUnhandled || fatalErrorOf(context)) return;
  const read = readRecordedError(scope.record, [...error, { node }], {});
  if (read.condition !== 'rate_limited') return;
  const fatal = Object.assign(nodeError(node, { message: read.message }), {
    [DIAGNOSIS]: diagnosisOf(read),
  });
  // Other calls of the same turn may start after this one, so it cannot rely on being the last step.
  step.use = 'retry';
  attempt.journal.steps.put(step);
  endWithError(context, node.name);
  await failExecution(context, fatal);
  throw fatal;
}
