import { ValidationError } from '../../base/core/errors';
import { type FailedStep, mergeSteps } from '../../base/domain/failedSteps';
import type { ChildEnd, ClosedBy, GroupCounts } from '../../base/domain/groups';
import type { ResultReport } from '../../base/domain/result';
import { reportUsageOf, usageIn, type UsageReport } from '../../base/domain/usage';
import type { Json } from '../../base/core/json';
import type { RedisClient } from '../../base/redis/client';
import { readGroupRecord } from '../../base/redis/groupRecord';
import { type BudgetWait, readBudgetWait } from '../../llm/spending/budgetWaits';
import { readLineage } from '../../llm/spending/swarmLedger';
import { withHoldNote } from './holdNotes';
import { type ChildCompletion, DROPPED } from './progress';
import { withResults } from './results';
import { isoTime } from '../../base/core/time';

/** The status of a group as reported to users. Times are ISO timestamps. */
export interface GroupReport extends GroupCounts {
  readonly group_id: string;
  /** `unknown`: the group does not exist or has expired. `opening`: its children are still being registered. */
  readonly state: 'unknown' | 'opening' | 'open' | 'closed';
  readonly closed_by?: ClosedBy | undefined;
  /** When the group's join task was published. */
  readonly joined_at?: string | undefined;
  /** Children that ended after the group was closed. The other counts do not include them. */
  readonly late: number;
  readonly deadline?: string | undefined;
  readonly closed_at?: string | undefined;
  /** Total LLM usage of the children. Absent if they made no LLM request. */
  readonly usage?: UsageReport | undefined;
  /** LLM usage of the children and all their descendants. Absent if the descendants made no LLM request. */
  readonly swarm_usage?: UsageReport | undefined;
}

export interface ChildReport extends ResultReport {
  readonly index: number;
  readonly task_id: string;
  /** The child's idempotency key, as accepted by the Task: Get and Task: Cancel operations. */
  readonly key: string;
  readonly intent: string;
  readonly ref?: string | undefined;
  readonly state: 'open' | ChildEnd;
  /** Set if the child ended after the group had closed. */
  readonly late?: true;
  readonly reason?: string | undefined;
  readonly message?: string | undefined;
  /** Set if the result is the output of the last node: `items`, or `no_items` if there is none because that was empty. */
  readonly output?: 'items' | 'no_items';
  /** Set if the task did not run, because its result was taken from this earlier execution. `key` is of its task there. */
  readonly reused_from?: string;
  /** What failed in the child, and in the tasks that continued its work, without keeping them from being done. */
  readonly failed_steps?: readonly FailedStep[];
  /** The child's LLM usage at the time it ended. Absent if it made no LLM request. */
  readonly usage?: UsageReport | undefined;
  /** LLM usage including the tasks that the child fanned out or handed its work to. Absent if it equals `usage`. */
  readonly swarm_usage?: UsageReport | undefined;
}

const REPORT_FIELDS = [
  'state',
  'total',
  'done',
  'deadLettered',
  'canceled',
  'unpublished',
  'late',
  'deadline',
  'closedAt',
  'joinCondition',
  'joinedAt',
  'usage',
  'swarmUsage',
] as const;

export async function getGroup(redis: RedisClient, id: string): Promise<GroupReport> {
  const [record, ended] = await Promise.all([
    readGroupRecord(redis, id, ...REPORT_FIELDS),
    redis.ask((client) => client.hlen(redis.keys.groupKeys(id).completions)),
  ]);
  const { total = 0, joinCondition: condition, usage, swarmUsage } = record;
  return {
    group_id: id,
    state: record.state ?? 'unknown',
    closed_by: condition?.closed_by,
    joined_at: isoTime(record.joinedAt),
    total,
    done: record.done,
    dead_lettered: record.deadLettered,
    canceled: record.canceled,
    unpublished: condition?.unpublished ?? record.unpublished,
    open: condition?.open ?? total - ended,
    late: record.late,
    deadline: isoTime(record.deadline),
    closed_at: isoTime(record.closedAt),
    ...(usage && { usage }),
    ...(swarmUsage && { swarm_usage: swarmUsage }),
  };
}

/** Returns the budget that has made the LLM requests of a group's swarm wait for each other, if any. */
export async function findBudgetWait(
  redis: RedisClient,
  id: string,
): Promise<BudgetWait | undefined> {
  const { nonce = '' } = await readGroupRecord(redis, id, 'nonce');
  const lineage = await readLineage(redis, { group: id, nonce });
  return lineage && (await readBudgetWait(redis, lineage.swarm));
}

/**
 * Returns a page of a group's children with their states and results.
 *
 * @param from index of the first child
 * @param max maximum number of children
 * @throws ValidationError if the group does not exist or has expired
 */
export async function getChildren(
  redis: RedisClient,
  id: string,
  from: number,
  max: number,
): Promise<ChildReport[]> {
  const { children, completions, results } = redis.keys.groupKeys(id);
  const record = await readGroupRecord(
    redis,
    id,
    'total',
    'canceledAt',
    'cancelsAtDeadline',
    'joinCondition',
  );
  const { total, canceledAt } = record;
  const dropsUnstarted = record.cancelsAtDeadline && record.joinCondition?.closed_by === 'deadline';
  if (total === undefined) throw unknownGroup(id);
  const length = Math.max(0, Math.min(max, total - from));
  if (length === 0) return [];
  const indexes = Array.from({ length }, (_, at) => String(from + at));
  const [registered, ended, reported, used, notes, steps, started] = await redis.ask((client) =>
    Promise.all([
      client.hmget(children, ...indexes),
      client.hmget(completions, ...indexes),
      client.hmget(results, ...indexes),
      client.hmget(children, ...indexes.map((index) => `usage:${index}`)),
      client.hmget(children, ...indexes.map((index) => `held:${index}`)),
      client.hmget(children, ...indexes.map((index) => `steps:${index}`)),
      dropsUnstarted ? client.hmget(children, ...indexes.map((index) => `tasks:${index}`)) : [],
    ]),
  );
  const stored = registered.flatMap((child, at) => {
    if (child == null) return [];
    const { task_id, key, intent, ref } = JSON.parse(child) as ChildReport;
    const result = reported[at];
    // The trigger drops such a child's message on delivery, and only then counts it.
    const isDropped = dropsUnstarted && ended[at] == null && started[at] == null;
    const end = isDropped ? MISSED_DEADLINE : parseEnd(ended[at]);
    const note = end.state === 'done' ? undefined : notes[at];
    return {
      index: from + at,
      task_id,
      key,
      intent,
      ref,
      ...end,
      ...(note && { message: withHoldNote(end.message, note) }),
      ...(steps[at] != null && { failed_steps: parseSteps(steps[at]) }),
      ...swarmUsageOf(used[at], end.usage),
      // In a canceled group, report an unfinished child as canceled: the trigger drops its message on delivery.
      ...(canceledAt !== undefined && ended[at] == null && { state: 'canceled' as const }),
      ...(result != null && { result: JSON.parse(result) as Json }),
    };
  });
  return await withResults(redis, id, stored);
}

/** @param stored the failed steps of each of a child's tasks, as `addChildSteps.lua` writes them */
function parseSteps(stored: string): FailedStep[] {
  const tasks = JSON.parse(stored) as [key: string, steps: string][];
  return mergeSteps(tasks.flatMap(([, steps]) => JSON.parse(steps) as FailedStep[]));
}

/** @param stored the usage of the child and its descendants, as the JSON that `addNestedUsage.lua` writes */
function swarmUsageOf(
  stored: string | null | undefined,
  own: UsageReport | undefined,
): Pick<ChildReport, 'swarm_usage'> {
  const usage =
    stored == null ? undefined : usageIn(JSON.parse(stored) as Record<string, string>, '');
  const all = usage && reportUsageOf(usage);
  const hasOtherNodes = all?.unmetered_nodes?.some((name) => !own?.unmetered_nodes?.includes(name));
  return all && (all.calls > (own?.calls ?? 0) || hasOtherNodes) ? { swarm_usage: all } : {};
}

export function unknownGroup(id: string): ValidationError {
  return new ValidationError(
    'Group ID',
    `"${id}" does not exist or has expired`,
    'Use the group_id from the output of Task: Fan Out. A group is kept for 24 hours after its join has ended.',
  );
}

const MISSED_DEADLINE: ReturnType<typeof parseEnd> = {
  state: 'canceled',
  late: true,
  reason: 'missed_deadline',
  message: DROPPED.missed_deadline,
};

/** @param ended a `ChildCompletion` as JSON, prefixed with `!` if the child ended after the group had closed */
function parseEnd(
  ended: string | null | undefined,
): Pick<ChildReport, 'state'> & Partial<ChildReport> {
  if (ended == null) return { state: 'open' };
  const late = ended.startsWith('!');
  const { end, reason, message, claims, usage, source, isEmpty, takenFrom } = JSON.parse(
    late ? ended.slice(1) : ended,
  ) as ChildCompletion;
  return {
    state: end,
    ...(late && { late }),
    reason,
    message,
    ...(claims && { claims }),
    ...(usage && { usage }),
    ...(source === 'automatic' && { output: isEmpty ? 'no_items' : 'items' }),
    ...(takenFrom && { key: takenFrom.key, reused_from: takenFrom.execution }),
  };
}
