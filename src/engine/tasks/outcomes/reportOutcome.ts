import { formatError, ValidationError } from '../../../base/core/errors';
import { groupJoinedBy } from '../../../llm/spending/swarmLedger';
import { type FailedStep, serializeSteps } from '../../../base/domain/failedSteps';
import { parseMembership } from '../../../base/domain/groups';
import { REPORT_WAIT_MS, retryWhileUnavailable } from '../../../base/core/retryWhileUnavailable';
import { DAY_MS } from '../../../base/core/time';
import type { LiveToken } from '../../../base/domain/task';
import {
  type ExecutionEnd,
  plainResult,
  parseOutcome,
  type RunEnd,
  serializeOutcome,
  type TaskOutcome,
} from '../../../base/domain/outcome';
import {
  type Omission,
  omission,
  omitted,
  type ReturnedFiles,
  type StoredResult,
  stubOf,
} from '../../../base/domain/result';
import { MAX_PAYLOAD_BYTES, MAX_SHARE } from '../../payloads/payloads';
import { releaseFiles } from '../../payloads/filePayloads';
import { missingFiles } from '../../payloads/resultPayloads';
import type { RedisClient, WithRedis } from '../../../base/redis/client';
import { luaScript } from '../../../base/redis/script';
import { lua } from '../../../base/redis/scriptTypes';
import { END_KEYS } from '../../../base/redis/scriptKeys';
import { afterEnd } from './afterEnd';
import {
  discardResult,
  omitResult,
  type PreparedResult,
  prepareOutput,
  prepareResult,
} from './storeResult';

/** Minimum TTL of the task record, in ms, when the task is ended by `reportOutcome.lua` rather than by a trigger. */
const REMEMBER_MS = DAY_MS;

interface CompleteOptions {
  /** Applies the Redis memory limit even to a result that is small enough to be stored inline. */
  readonly checksMemory?: boolean | undefined;
  /** If the result cannot be stored, completes the task with `result_omitted` instead of dead-lettering it. */
  readonly omitsResult?: boolean | undefined;
  /** Completes the task with `result_omitted`, because the node could not convert its result to JSON. */
  readonly isNotJson?: boolean | undefined;
  readonly files?: ReturnedFiles | undefined;
  /** What has failed in the execution so far. */
  readonly failedSteps?: readonly FailedStep[] | undefined;
}

/** Outcomes that a node reports for its delivery. */
export type NodeOutcome = Exclude<TaskOutcome, { kind: 'cancel' | 'ended' }> &
  CompleteOptions & {
    /**
     * Refuses a later Complete from the same execution. Set when Run in Parallel is interrupted: an AI Agent could
     * otherwise ignore the error, and complete the task without the children's results.
     */
    readonly isFinal?: boolean;
  };

export interface OutcomeReceipt {
  /** Whether this call recorded the outcome. */
  readonly recorded: boolean;
  /** If the outcome was not recorded, what prevented it: an outcome that was reported earlier, or the task's state. */
  readonly before?: string | undefined;
  /** Why a Complete was recorded without its result. */
  readonly result_omitted?: Omission;
}

type Reply = [
  kind: 'recorded' | 'already' | 'stale' | 'other' | 'interrupted',
  before: string,
  /** Only if the task is done. Empty if it belongs to no group. */
  membership?: string,
];

/**
 * Reports the outcome of a delivery, from any process and at any time. The trigger is notified and settles the task.
 *
 * @throws ValidationError if this attempt no longer owns the task, unless the outcome is `complete`
 * @throws ValidationError for `complete` after a final outcome of the same attempt
 * @throws ValidationError if another task has reused the task's key
 * @throws ValidationError if the result cannot be stored, unless `omitsResult` is set. The task is also dead-lettered.
 * @throws UnavailableError while Redis is unavailable; safe to repeat
 */
export async function reportOutcome(
  redis: RedisClient,
  token: LiveToken,
  { checksMemory, omitsResult, isNotJson, files, failedSteps, isFinal, ...outcome }: NodeOutcome,
): Promise<OutcomeReceipt> {
  const { key } = token;
  const prepared =
    outcome.kind === 'complete'
      ? await prepareComplete(redis, token, outcome, {
          checksMemory,
          omitsResult,
          isNotJson,
          files,
        })
      : undefined;
  const [reply, before] = prepared
    ? await recordComplete(redis, token, prepared, failedSteps)
    : await recordOutcome(redis, token, outcome, {
        deletesResponses: doubtsResponses(outcome),
        isFinal,
      });
  switch (reply) {
    case 'other':
      throw new ValidationError(
        'Delivery',
        `belongs to an earlier task with the key "${key}"`,
        'Nothing was recorded. The key now belongs to a task with different content, which reports its own outcome.',
      );
    case 'interrupted':
      throw new ValidationError(
        'Delivery',
        `belongs to a run of task "${key}" that Run in Parallel interrupted: "complete" was not recorded`,
        "n8n had no slot for the subtasks, so this run lacks their results. The task's history shows whether it runs again.",
      );
    case 'stale':
      throw stale(outcome.kind, key, before);
    case 'already':
      return { recorded: false, before };
    case 'recorded': {
      const missing = prepared && omissionOf(prepared);
      return { recorded: true, ...(missing && { result_omitted: missing }) };
    }
  }
}

function omissionOf(stored: StoredResult): Omission | undefined {
  const { omitted: reason, files, filesError } = stubOf(stored) ?? {};
  if (filesError !== undefined) return missingFiles(filesError);
  return reason === undefined || files !== undefined ? undefined : omission(reason);
}

/**
 * Returns the result of a Complete in its stored form.
 *
 * @throws ValidationError after dead-lettering the task, if the result can neither be stored nor omitted
 */
async function prepareComplete(
  redis: RedisClient,
  token: LiveToken,
  result: StoredResult,
  { checksMemory, omitsResult, isNotJson, files }: CompleteOptions,
): Promise<StoredResult> {
  if (isNotJson) return omitted('not_json');
  const prepared = await prepareResult(redis, token, result, {
    ignoresMemory: !checksMemory,
    files,
  });
  if (prepared.kind === 'prepared') return prepared.stored;
  if (omitsResult) return await omitResult(redis, token, prepared.kind);
  const error = notStored(prepared);
  const message = formatError(error);
  await recordOutcome(redis, token, { kind: 'dead_letter', reason: 'result_not_stored', message });
  throw error;
}

async function recordComplete(
  redis: RedisClient,
  token: LiveToken,
  stored: StoredResult,
  failedSteps: readonly FailedStep[] | undefined,
): Promise<Reply> {
  const outcome = { kind: 'complete', ...stored } as TaskOutcome;
  const reply = await recordOutcome(redis, token, outcome, { failedSteps });
  if (reply[0] !== 'recorded') await discardResult(redis, token, stored);
  return reply;
}

/**
 * Returns whether a cached LLM response may have caused this outcome. For example, a response may have called a tool
 * that failed the task or fetched the wrong data.
 *
 * Any of the responses could be at fault, so a result of true clears the task's whole response cache before the retry.
 */
function doubtsResponses(outcome: NodeOutcome): boolean {
  // `isFree` means that this package postponed the task for a budget or an n8n slot. No LLM response caused that.
  if (outcome.kind === 'retry_later') return !outcome.isFree;
  if (outcome.kind !== 'fail') return false;
  const { refusal, name } = outcome.error;
  // Keep the response cache after a rate limit or overload error, which no cached response can cause. Also keep it
  // after `InvalidResult`, because the model node evicts the affected responses itself.
  const isWait = refusal !== undefined && refusal !== 'too_large';
  return !isWait && name !== 'InvalidResult';
}

/**
 * Reports an outcome, and retries for up to five minutes while Redis is unavailable.
 *
 * @throws the errors of `reportOutcome`; ClosedError when the signal aborts
 */
export function reportOutcomeWithRetry(
  withRedis: WithRedis,
  token: LiveToken,
  outcome: NodeOutcome,
  signal?: AbortSignal,
): Promise<OutcomeReceipt> {
  const operation = () => withRedis((redis) => reportOutcome(redis, token, outcome));
  return retryWhileUnavailable(operation, { limitMs: REPORT_WAIT_MS, signal });
}

/**
 * Records how an execution ended, and atomically stores its failed steps, and its output as the task's result. If a node
 * has already reported an outcome, only the failed steps are updated. If the execution no longer owns the task, only a
 * success is accepted.
 *
 * @param as Pass `complete` to record a success regardless of the task's state, such as after a manual retry in n8n.
 * @throws UnavailableError while Redis is unavailable; safe to retry
 */
export async function reportExecutionEnd(
  redis: RedisClient,
  token: LiveToken,
  ended: ExecutionEnd,
  as: 'ended' | 'complete' = 'ended',
): Promise<void> {
  const { outputs, failedSteps, ...end } = ended;
  const own = outputs?.get(token.key);
  if (own?.kind === 'failed') {
    await recordOutcome(redis, token, { kind: 'fail', error: own.error, isUnhandled: true });
    // The end no longer decides the outcome, but it unblocks the task's conversation.
    await recordOutcome(redis, token, { kind: 'ended', end });
  } else {
    const output = own && (await prepareOutput(redis, token, own));
    const outcome: TaskOutcome = as === 'ended' ? { kind: as, end } : { kind: as };
    const details = {
      output,
      hasNoItems: own?.kind === 'none',
      failedSteps: failedSteps?.get(token.key),
    };
    const [reply] = await recordOutcome(redis, token, outcome, details);
    if (output && reply !== 'recorded') await discardResult(redis, token, output);
  }
  await addFailedSteps(redis, token, ended);
}

/** Updates the failed steps of a task, if the execution that has ended had completed it before. */
export async function addFailedSteps(
  redis: RedisClient,
  { queueId, key, fence }: LiveToken,
  end: ExecutionEnd,
): Promise<void> {
  const failedSteps = serializeSteps(end.failedSteps?.get(key));
  if (failedSteps === undefined) return;
  const task = redis.keys.task(queueId, key);
  const membership = await addFailedStepsScript.run(redis, { task }, { fence, failedSteps });
  await afterEnd(redis, { queueId, key, child: parseMembership(membership) });
}

const addFailedStepsScript = luaScript(__dirname, 'addFailedSteps', {
  keys: { task: lua.key },
  args: { fence: lua.numeral, failedSteps: lua.text },
  reply: lua.reply<string>(),
});

/** Records the end of an execution, and retries for up to five minutes while Redis is unavailable. */
export function reportExecutionEndWithRetry(
  withRedis: WithRedis,
  token: LiveToken,
  end: ExecutionEnd,
  as?: 'ended' | 'complete',
): Promise<void> {
  const operation = () => withRedis((redis) => reportExecutionEnd(redis, token, end, as));
  return retryWhileUnavailable(operation, { limitMs: REPORT_WAIT_MS });
}

/** Runs `reportOutcome.lua`, applies the effects of the task's end if needed, and returns the script's reply. */
export async function recordOutcome(
  redis: RedisClient,
  token: LiveToken,
  outcome: TaskOutcome,
  {
    deletesResponses,
    isFinal,
    output,
    hasNoItems,
    failedSteps,
  }: {
    deletesResponses?: boolean;
    isFinal?: boolean | undefined;
    output?: StoredResult | undefined;
    hasNoItems?: boolean;
    failedSteps?: readonly FailedStep[] | undefined;
  } = {},
): Promise<Reply> {
  const { keys } = redis;
  const { queueId, key, fence, fingerprint } = token;
  const data = serializeOutcome(outcome);
  const reply = await reportOutcomeScript.run(
    redis,
    {
      task: keys.task(queueId, key),
      pendingOutcomes: keys.pendingOutcomes(queueId),
      ...keys.ends(queueId),
    },
    {
      outcome: outcome.kind,
      data,
      fence,
      fingerprint,
      taskKey: key,
      outcomes: keys.outcomes(queueId),
      ttlMs: REMEMBER_MS,
      hasSucceeded: outcome.kind === 'ended' && outcome.end.kind === 'succeeded',
      staysOpen: outcome.kind === 'ended' && staysOpen(outcome.end),
      laterResult: outcome.kind === 'complete' ? laterResult(outcome, data) : undefined,
      deletesResponses,
      isFinal,
      output: output && serializeOutput(output),
      hasNoItems,
      failedSteps: serializeSteps(failedSteps),
    },
  );
  const [kind, , membership] = reply;
  if (membership === undefined) return reply;
  // After a Wait node, the task's message does not return to a trigger for days.
  if (token.files) await releaseFiles(redis, token.files, key);
  await afterEnd(redis, {
    queueId,
    key,
    child: parseMembership(membership),
    joined: groupJoinedBy(token),
    rememberedMs: kind === 'recorded' ? REMEMBER_MS : undefined,
  });
  return reply;
}

/** Whether an execution can continue after it has reported this end. */
export const staysOpen = (end: RunEnd): boolean =>
  end.kind === 'waiting' || (end.kind === 'failed' && end.error.name === 'TaskTimeout');

function serializeOutput(output: StoredResult): string {
  return output.result === undefined ? 'none' : JSON.stringify(output);
}

function laterResult(outcome: Extract<TaskOutcome, { kind: 'complete' }>, data: string): string {
  return data === '' || outcome.claims ? data : plainResult(data);
}

function notStored({
  kind,
  bytes,
}: Exclude<PreparedResult, { kind: 'prepared' }>): ValidationError {
  const [problem, remedy] =
    kind === 'too_large'
      ? [
          `more than ${MAX_PAYLOAD_BYTES}`,
          'Return less data, or store it elsewhere and return its location',
        ]
      : [
          `and Redis is more than ${MAX_SHARE * 100} % full`,
          'Raise maxmemory, or return less data',
        ];
  return new ValidationError(
    'Result',
    `is ${bytes} bytes, ${problem}`,
    `The task is not retried, because that would repeat its work. ${remedy}. Then replay its dead letter.`,
  );
}

function stale(outcome: string, key: string, state: string): ValidationError {
  return new ValidationError(
    'Delivery',
    `no longer owns task "${key}" (${state || 'no record'}): "${outcome}" was not recorded`,
    state === 'done'
      ? 'The task is already done. If this is a sub-workflow, switch on Wait For Sub-Workflow Completion in the calling node, so that the task ends after the sub-workflow. Otherwise this execution exceeded Task Timeout, and another execution completed the task.'
      : 'This execution exceeded Task Timeout, or its process was unresponsive for longer than the lease, so another execution may be running the task. Only Complete is still accepted.',
  );
}

export const reportOutcomeScript = luaScript(__dirname, 'reportOutcome', {
  keys: { task: lua.key, pendingOutcomes: lua.key, ...END_KEYS },
  args: {
    outcome: lua.choice<TaskOutcome['kind']>(),
    data: lua.text,
    fence: lua.numeral,
    fingerprint: lua.text,
    taskKey: lua.text,
    outcomes: lua.text,
    ttlMs: lua.number,
    hasSucceeded: lua.flag,
    staysOpen: lua.optional(lua.flag),
    laterResult: lua.optional(lua.text),
    deletesResponses: lua.optional(lua.flag),
    isFinal: lua.optional(lua.flag),
    output: lua.optional(lua.text),
    hasNoItems: lua.optional(lua.flag),
    failedSteps: lua.optional(lua.text),
  },
  reply: lua.reply<Reply>(),
});

/**
 * Subscribes to the outcomes of a consumer's leased tasks, and of all waiting tasks in its queue. If a notification is
 * lost, the next lease renewal picks the outcome up.
 *
 * @param owner the consumer's ID (`TaskLeases.owner`)
 * @returns a function that unsubscribes
 */
export function subscribeToOutcomes(
  redis: RedisClient,
  queueId: string,
  owner: string,
  onOutcome: (key: string, fence: number, outcome: TaskOutcome) => void,
): () => void {
  const channel = redis.keys.outcomes(queueId);
  const ends = [channel, `${channel}:${owner}`].map((each) =>
    redis.listen(each, (message) => {
      const [kind = '', key = '', fence, outcomeData = ''] = JSON.parse(message) as string[];
      onOutcome(key, Number(fence), parseOutcome(kind, outcomeData));
    }),
  );
  return () => ends.forEach((end) => end());
}
