/**
 * Task outcomes. Several sources can report how a task ended, because no single source is always available.
 *
 * The sources:
 *
 * - A node such as Task: Complete can report at any time, from any process (`reportOutcome`).
 * - A cancellation can arrive at any time (`cancelQueried`).
 * - A hook in the executing process reports when the execution ends or suspends at a Wait node (`followExecution`).
 * - n8n reports the same two events to the trigger, if the trigger's process is still alive (`RunHost.start`).
 * - After a Wait node, n8n may not notify the trigger. The end is then read from the saved execution
 *   (`WaitNodePoller`).
 * - The task timeout fires if no end is reported in time (`Run`, or `followExecution` if the trigger has died).
 *
 * If the sources disagree:
 *
 * - A cancellation overrides everything except a success.
 * - A node's report overrides the end of the execution.
 * - If several nodes report, the first wins. The exception is Complete, which replaces any other outcome
 *   unless that outcome was reported as final.
 * - If the end of the execution is reported several times, the first report wins.
 * - A timeout counts as a failure, unless a success arrives later.
 *
 * `reportOutcome.lua` applies these rules. docs/development/design.md#how-an-execution-ends has the reasons.
 */

import { z } from 'zod/v4';

import { fieldsIn } from '../core/fields';
import { mask } from '../core/mask';
import type { FailedStep } from './failedSteps';
import { CONDITIONS, REFUSALS } from './refusal';
import type { TaskOutput } from './result';
import { type Json, jsonIn } from '../core/json';

/** The error of a run. Never contains prompts, secrets or parameters. */
const errorSchema = z.object({
  name: z.string(),
  message: z.string(),
  httpStatus: z.number().optional(),
  stack: z.string().optional(),
  node: z.string().optional(),
  /** The host of the failed request, with its port, if the error names it. */
  host: z.string().optional(),
  /** The n8n execution ID, if one of this package's nodes ran in the execution and reported it. */
  execution: z.string().optional(),
  /** Short machine-readable cause, such as `insufficient_quota` or `ETIMEDOUT`. */
  code: z.string().optional(),
  /** See `CONDITIONS`. Absent in the engine's own errors, and in those that a release before 1.4.0 has read. */
  condition: z.enum(CONDITIONS).optional().catch(undefined),
  /** The condition, if it is one of `REFUSALS`. */
  refusal: z.enum(REFUSALS).optional(),
  /** The name of the n8n credential whose login was rejected. */
  credential: z.string().optional(),
  /** The retry delay that the server requested, in ms. */
  retryAfterMs: z.number().optional(),
  /**
   * Set if the refusal is for a quota that renews once a day. `resetsAt` is Unix time in ms, if the service says or
   * documents it.
   */
  dailyQuota: z.object({ resetsAt: z.number().optional() }).optional(),
  /** What to change in the workflow. Set only if every attempt would end with this error. */
  remedy: z.string().optional(),
});

export type RunError = z.infer<typeof errorSchema>;

/** The name of the error for an execution that the host has refused to start. Its task waits, and uses no attempt. */
export const REFUSED_BY_HOST = 'ExecutionRefused';

/** Value of `error.type` in OpenTelemetry's semantic conventions for errors without a known type. */
const OTHER = '_OTHER';
const IDENTIFIER = /^[\w.:-]{1,64}$/;

/**
 * Returns an error's type for metrics and traces: the HTTP status, or else the code or name if it is a plain
 * identifier. The message is never used, because it may contain parts of a prompt.
 */
export function errorTypeOf({ httpStatus, code, name }: RunError): string {
  if (httpStatus !== undefined) return String(httpStatus);
  return [code, name].find((each) => each !== undefined && IDENTIFIER.test(each)) ?? OTHER;
}

/** How an execution ended, as reported by n8n. */
const endSchema = z.discriminatedUnion('kind', [
  z.object({ kind: z.literal('succeeded') }),
  z.object({ kind: z.literal('failed'), error: errorSchema }),
  /** A user stopped the execution. */
  z.object({ kind: z.literal('stopped'), error: errorSchema }),
  /**
   * The execution is suspended at a Wait node, and its eventual end may never be reported. `untilMs` is when it
   * resumes, as Unix time in ms, if known.
   */
  z.object({ kind: z.literal('waiting'), untilMs: z.number().optional() }),
]);

export type RunEnd = z.infer<typeof endSchema>;

/**
 * A task that has failed although n8n counts its execution as successful: its last node has output nothing but its own
 * errors, or its result was rejected.
 */
export interface FailedOutput {
  readonly kind: 'failed';
  readonly error: RunError;
}

/** How an execution ended. After a success, `outputs` holds the last node's output for each task key. */
export type ExecutionEnd = RunEnd & {
  readonly outputs?: ReadonlyMap<string, TaskOutput | FailedOutput> | undefined;
  /** The failed steps of the tasks that have any, by task key. */
  readonly failedSteps?: ReadonlyMap<string, readonly FailedStep[]> | undefined;
};

/** A daily or monthly budget that has rejected a request, and should hold the other tasks too. */
const spentSchema = z.object({
  /** The label of the limit, such as `Max Cost per Day of "Trigger"`. */
  label: z.string(),
  limitUsd: z.number(),
  /** Empty unless the budget is a tenant's. */
  tenant: z.string(),
  /** When the budget's period ends, as Unix time in ms. */
  until: z.number(),
  timeZone: z.string(),
  /** The fencing token of the rejected attempt. It is also the time, in microseconds, after which the limit was read. */
  fence: z.number(),
});

export type SpentBudget = z.infer<typeof spentSchema>;

/** Whether the workflow itself has reported an outcome. It may have undone its writes before. */
const isAsked = z.boolean().optional();

/** The outcome of a delivery, reported by a node of its workflow. */
const outcomeSchema = z.discriminatedUnion('kind', [
  /**
   * The task succeeded. The Task: Get operation returns `result`. In a fan-out, the join task receives it too.
   *
   * `result` may refer to payloads stored in Redis. If `claims` is set, only the payloads that it lists may be loaded.
   * If it is absent, there is no restriction.
   */
  z.object({
    kind: z.literal('complete'),
    result: z.custom<Json>().optional(),
    claims: z.array(z.string()).optional(),
  }),
  /** Treated like a run that failed with this error. With `isUnhandled`, it is the last node's output, not a report. */
  z.object({
    kind: z.literal('fail'),
    error: errorSchema,
    isUnhandled: z.boolean().optional(),
    isAsked,
  }),
  /**
   * Runs the task again after `afterMs`, which defaults to the usual backoff.
   *
   * - If `counts` is true, the retry counts towards Max Attempts.
   * - If only `isFree` is true, the retry is not counted at all.
   * - If neither is true, the retry counts towards a separate limit, tracked in `snoozes`.
   *
   * `needsSlot` means that the task found no n8n slot in which to wait for its children. With `spent`, the delay
   * applies only if the trigger cannot hold the task.
   */
  z.object({
    kind: z.literal('retry_later'),
    afterMs: z.number().nonnegative().optional(),
    counts: z.boolean(),
    isFree: z.boolean().optional(),
    needsSlot: z.boolean().optional(),
    spent: spentSchema.optional(),
    message: z.string(),
    isAsked,
  }),
  /**
   * `reason` is absent if the user's workflow dead-lettered the task. Unknown reasons from later releases are dropped.
   */
  z.object({
    kind: z.literal('dead_letter'),
    reason: z
      .enum(['budget_exceeded', 'result_not_stored', 'cannot_continue', 'payload_not_found'])
      .optional()
      .catch(undefined),
    message: z.string(),
    isAsked,
  }),
  /** The task is already recorded as canceled. */
  z.object({ kind: z.literal('cancel') }),
  /** The execution ended. This applies only to tasks for which no node has reported an outcome. */
  z.object({ kind: z.literal('ended'), end: endSchema }),
]);

export type TaskOutcome = z.infer<typeof outcomeSchema>;
export type RetryLater = Extract<TaskOutcome, { kind: 'retry_later' }>;
export type TaskOutcomeKind = TaskOutcome['kind'];

/** How a run finished: the execution ended, a node reported an outcome, or the task timed out. */
export type RunResult = TaskOutcome | { readonly kind: 'run_timeout'; readonly afterMs: number };

/**
 * Serialises an outcome's fields other than `kind` as JSON, masking secrets in errors. Returns '' if there are no such
 * fields.
 */
export function serializeOutcome(outcome: TaskOutcome): string {
  const { kind: _kind, ...outcomeData } = masked(outcome);
  return Object.keys(outcomeData).length === 0 ? '' : JSON.stringify(outcomeData);
}

function masked(outcome: TaskOutcome): TaskOutcome {
  if (outcome.kind === 'ended') {
    const { end } = outcome;
    return 'error' in end
      ? { ...outcome, end: { ...end, error: maskedError(end.error) } }
      : outcome;
  }
  if ('error' in outcome) return { ...outcome, error: maskedError(outcome.error) };
  return 'message' in outcome ? { ...outcome, message: mask(outcome.message) } : outcome;
}

function maskedError(error: RunError): RunError {
  const { message, stack } = error;
  return { ...error, message: mask(message), ...(stack !== undefined && { stack: mask(stack) }) };
}

/**
 * Parses a stored outcome. An unknown kind, written by another version of this package, is treated as a retryable
 * failure so that the task is not lost.
 */
export function parseOutcome(kind: string, outcomeData: string): TaskOutcome {
  const parsed = outcomeSchema.safeParse({ ...fieldsIn(jsonIn(outcomeData)), kind });
  if (parsed.success) return parsed.data;
  return {
    kind: 'fail',
    error: { name: 'UnknownOutcome', message: `a node reported the unknown outcome "${kind}"` },
  };
}

/** The prefix of a stored result whose value is wrapped in an object. */
const WRAPPED = '{"result":';

/**
 * Parses a task's stored result, which may be a stub that points to the real value: see `loadResult`.
 *
 * @param stored the field from the task hash, either wrapped as `{"result": …}` or plain
 */
export function resultOf(
  stored: string | null | undefined,
): Omit<Extract<TaskOutcome, { kind: 'complete' }>, 'kind'> {
  if (!stored) return {};
  const value = JSON.parse(stored) as Json;
  return stored.startsWith(WRAPPED) ? (value as ReturnType<typeof resultOf>) : { result: value };
}

/**
 * Strips the `{"result": …}` wrapper from a serialised result, if the result is an object.
 *
 * Use this only for a result that arrives after its task has ended. In the released format, all other results keep the
 * wrapper.
 */
export function plainResult(wrapped: string): string {
  const json = wrapped.slice(WRAPPED.length, -1);
  return json.startsWith('{') && !json.includes('"result":') ? json : wrapped;
}
