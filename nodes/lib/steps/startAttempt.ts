import type { IExecuteFunctions } from 'n8n-workflow';

import {
  atTrigger,
  describeStart,
  isWrite,
  Journal,
  JOURNAL_WAIT_MS,
  type LiveToken,
  readPastAttempts,
  recordStart,
  type RedisClient,
  REPORT_WAIT_MS,
  type RetryFrom,
  retryWhileUnavailable,
  ROOT,
  type Step,
  type WithRedis,
} from '../../../src/internal';
import { digestsIn } from '../executions/runDigests';
import { hintOnce } from '../forms/hints';
import { flowContextOf } from '../n8nInternals/otherExecutions/executionRecord';
import { graphOf } from '../n8nInternals/runData/nodeRuns';
import { signingSecretOf } from '../n8nInternals/runningExecution/lifecycle';
import { Attempt, type AttemptSettings } from './attempt';
import { type Past, readPast } from './earlierSteps';
import { fileAccessOf, restoreFiles } from './keptFiles';
import { type Plan, planAttempt, startOver } from './planAttempt';
import { recordNodes } from './recordNodes';
import { Scope } from './scope';
import { StepWorkflow } from './stepWorkflow';

/* Opens a task's journal in the trigger. */

export interface AttemptOptions {
  readonly token: LiveToken;
  readonly withRedis: WithRedis;
  readonly settings: AttemptSettings;
  readonly retryFrom: RetryFrom;
  /** Whether Redis may hold the output of the steps. */
  readonly storesSteps: boolean;
  /** Whether the task has had an attempt before. */
  readonly isRetry: boolean;
  readonly taskTimeoutMs: number;
  /** The IDs that the task's files have in this execution. */
  readonly inputFiles: readonly string[];
}

/**
 * Starts recording an execution that has one task. In a later attempt, the trigger's output says where it starts.
 *
 * @throws NodeOperationError if the attempt must not run, after the task's outcome has been reported
 * @throws UnavailableError under Last Write, if the journal cannot be read for five minutes
 */
export async function startAttempt(
  context: IExecuteFunctions,
  options: AttemptOptions,
): Promise<void> {
  if (options.isRetry) return await startLaterAttempt(context, options);
  if (options.retryFrom !== 'trigger')
    record(context, openAttempt(context, options, { rule: options.retryFrom }));
}

async function startLaterAttempt(
  context: IExecuteFunctions,
  options: AttemptOptions,
): Promise<void> {
  const { token, settings, retryFrom } = options;
  const ask = patientRedis(options);
  const read = await ask((redis) => readPastAttempts(redis, token));
  const past = read && readPast(read, token, signingSecretOf(context) ?? '');
  const isContinued = past && wasToldToContinue(past, retryFrom);
  const rule = isContinued ? 'last_write' : retryFrom;
  const forgetsResponses = past !== undefined && doubtsResponses(past);
  if (rule === 'trigger') {
    if (past?.stored)
      await ask((redis) => recordStart(redis, token, { start: undefined, forgetsResponses }));
    return;
  }
  const rivalMs = past && rule === 'last_write' ? timeOfRival(past, options.taskTimeoutMs) : 0;
  if (rivalMs > 0) throw await openAttempt(context, options, { rule }).giveWay(context, rivalMs);

  if (past?.content)
    await restoreFiles(context, options.withRedis, past.content, options.inputFiles);
  const workflow = new StepWorkflow(graphOf(context), { ...settings, isRepeatable: false });
  const plan = past
    ? await planAttempt(context, past, rule, workflow)
    : startOver('no_history', 'missing');
  const { steps, earlier, conflict, reason = plan.start.reason } = plan;
  const attempt = openAttempt(context, options, { rule, isContinued, past, plan });
  if (conflict) throw await attempt.refuse(context, conflict, reason);
  if (plan.keepsEdited) await attempt.forgetWorker();

  const start = record(context, attempt) ? plan.start : atTrigger('missing_internal');
  const [instance, execution] = [context.getInstanceId(), context.getExecutionId()];
  const continues =
    start.from === 'trigger'
      ? undefined
      : earlier && { steps, fence: earlier.fence, instance, execution };
  if (past) await ask((redis) => recordStart(redis, token, { start, forgetsResponses, continues }));
  // Store the plan at once. After a crash, the next attempt would otherwise keep the steps that this one has dropped.
  if (past?.stored ?? steps.size > 0) await attempt.journal.save();
  if (attempt.journal.isSuperseded) throw await attempt.giveWay(context);
  hintOnce(context, `This attempt ${describeStart(start)}.`, start.may_repeat ? 'warning' : 'info');
}

/**
 * Returns a function that calls Redis and retries during an outage. If that fails, it throws under Last Write, because
 * running without the journal would repeat writes. Under the other choices it returns undefined.
 */
function patientRedis({ withRedis, retryFrom }: AttemptOptions) {
  const isNeeded = retryFrom === 'last_write';
  const limitMs = isNeeded ? REPORT_WAIT_MS : JOURNAL_WAIT_MS;
  return async <T>(operation: (redis: RedisClient) => Promise<T>): Promise<T | undefined> => {
    const answer = retryWhileUnavailable(() => withRedis(operation), { limitMs });
    return await (isNeeded ? answer : answer.catch(() => undefined));
  };
}

interface Opening {
  readonly rule: RetryFrom;
  readonly isContinued?: true | undefined;
  readonly past?: Past | undefined;
  readonly plan?: Plan;
}

function openAttempt(
  context: IExecuteFunctions,
  { token, withRedis, settings, storesSteps, inputFiles }: AttemptOptions,
  { rule, isContinued, past, plan }: Opening,
): Attempt {
  const secret = signingSecretOf(context);
  const { content } = digestsIn(flowContextOf(context)) ?? {};
  // An attempt that has timed out may still run, and without its steps this one must not claim a write from it.
  const inherited = past?.all.at(-1)?.cutOffBy === 'timeout' ? past.stored?.gap : undefined;
  const journal = new Journal({
    withRedis,
    token,
    secret: secret ?? '',
    head: { rule, isContinued, content, execution: context.getExecutionId(), inputFiles },
    gap: storesSteps && secret ? inherited : 'not_stored',
    stored: past?.stored,
    steps: plan?.steps,
    admitted: past?.content?.admitted,
    files: past?.content?.files,
    keepsFiles: rule === 'last_write' ? fileAccessOf(context) : undefined,
  });
  const attempt = new Attempt(journal, settings, token, withRedis, journal.admitted);
  attempt.orphans.push(...(plan?.orphans ?? []));
  return attempt;
}

const record = (context: IExecuteFunctions, attempt: Attempt): boolean =>
  recordNodes(
    context,
    new Scope(context, attempt, { parent: ROOT, isRepeatable: false, pass: 0 }, true),
  );

/** Whether a replay has continued this task against Retry From. The choice lasts until the task ends. */
function wasToldToContinue({ stored, content }: Past, retryFrom: RetryFrom): true | undefined {
  if (!stored?.replay) return content?.head.isContinued;
  const overrules = stored.isReplayChosen
    ? retryFrom !== 'last_write'
    : retryFrom === 'failed_node';
  return (stored.replay === 'continue' && overrules) || undefined;
}

/** A replay from the start pays again, unless a limit was the cause of the dead letter. */
const doubtsResponses = ({ stored }: Past): boolean =>
  stored?.replay === 'start_over' &&
  !['budget_exceeded', 'result_not_stored'].includes(stored.attempts.at(-1)?.reason ?? '');

/**
 * Returns how much longer to wait for an attempt that has timed out during a write, in ms. That write may well finish,
 * so it is repeated only once it has itself taken as long as Task Timeout.
 */
function timeOfRival({ content, stored, all }: Past, taskTimeoutMs: number): number {
  const rival = all.findLast(({ execution }) => execution === content?.head.execution);
  if (rival?.cutOffBy !== 'timeout' || stored?.replay || !content || content.isClosed) return 0;
  const steps = content.steps.below(ROOT);
  const isInFlight = ({ state, effect, use }: Step) =>
    !use && (state === 'waiting' || (state === 'started' && isWrite(effect)));
  if (!steps.some(isInFlight)) return 0;
  const activeAt = steps.reduce((last, { at, ms = 0 }) => Math.max(last, at + ms), 0);
  return Math.max(0, activeAt + taskTimeoutMs - Date.now());
}
