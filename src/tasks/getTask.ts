import { reportCallbacksOf } from '../callbacks/pending';
import type { CallbackReport } from '../callbacks/urls';
import {
  type ConversationRecord,
  findTarget,
  readConversation,
  type Target,
} from '../conversations/lookup';
import { parseMembership } from '../domain/groups';
import type { UsageReport } from '../domain/usage';
import type { TaskName, TaskQuery } from '../domain/task';
import { getGroup, type GroupReport } from '../groups/get';
import { isoTime } from '../core/time';
import { resultOf } from '../domain/outcome';
import type { ResultReport } from '../domain/result';
import { loadResult } from '../payloads/resultPayloads';
import type { RedisClient } from '../redis/client';
import { decodeTask, readWholeTask, type TaskRecord } from '../redis/taskRecord';
import { earlierQueues } from '../queues/queues';
import { type HistoryEvent, readHistory } from './history';
import { progressIn, type TaskProgress } from './taskProgress';
import { type TaskWait, waitOf } from './waits';

export { eventOf, type HistoryEvent } from './history';

/** Times are ISO. */
export interface TaskReport extends ResultReport {
  readonly key: string;
  /** `unknown`: it never arrived, or is no longer kept. `queued`: it waits for other tasks of its tenant, or in a conversation. */
  readonly state:
    | 'unknown'
    | 'queued'
    | 'running'
    | 'retrying'
    | 'waiting'
    | 'done'
    | 'dead_lettered'
    | 'canceled';
  /** What it waits for before its execution begins, if that is known. */
  readonly waits_for?: TaskWait | undefined;
  /** Runs that failed and used up an attempt. */
  readonly failed_attempts: number;
  readonly snoozes: number;
  readonly crashes: number;
  readonly first_seen?: string | undefined;
  readonly ended_at?: string | undefined;
  /** When the message of a retrying or waiting task comes back. */
  readonly due_at?: string | undefined;
  readonly lease_until?: string | undefined;
  /** Id of the last execution that worked on the task, if it was recorded. */
  readonly execution?: string | undefined;
  /** A reported outcome that is not settled yet. */
  readonly outcome?: string | undefined;
  /** Why it was dead-lettered. */
  readonly reason?: string | undefined;
  readonly message?: string | undefined;
  /** The group it is a child of. */
  readonly group?: string | undefined;
  /** What all of its attempts used, also those before a replay. Absent without a call of a model. */
  readonly usage?: UsageReport | undefined;
  /** `usage` together with that of everything that it fanned out, at any depth. Absent when that made no LLM request. */
  readonly swarm_usage?: UsageReport | undefined;
  /** How far its run has come. Absent when it reported nothing, and after its end. */
  readonly progress?: TaskProgress | undefined;
  /** Who is called back at its end. Absent when nobody asked for it. */
  readonly callbacks?: readonly CallbackReport[] | undefined;
  /** For a chat ID, a message of a conversation, or a run. The other fields describe the run. */
  readonly conversation?: ConversationReport | undefined;
  /** Oldest first. */
  readonly history: readonly HistoryEvent[];
}

export interface ConversationReport {
  readonly chat_id: string;
  readonly tenant?: string | undefined;
  /** The API client that sent its messages. */
  readonly client?: string | undefined;
  /** Key of the run; absent while the messages wait. */
  readonly run?: string | undefined;
  /** Messages of the conversation that are not in a run yet. */
  readonly waiting_messages: number;
}

/** One line for the CLI and the dashboard. */
export function formatConversation(conversation: ConversationReport): string {
  const { chat_id: chat, tenant, client, run, waiting_messages: waiting } = conversation;
  const parts = [
    tenant && `tenant ${tenant}`,
    client && `API client ${client}`,
    run && `run ${run}`,
  ];
  return [`chat ${chat}`, ...parts.filter(Boolean), `waiting messages: ${waiting}`].join(', ');
}

/**
 * Reports a task. A message of a conversation has the state of the run that answers it, and a chat ID that of its current
 * or last run.
 *
 * @throws ValidationError when the key is ambiguous
 */
export async function getTask(redis: RedisClient, { queueId, key }: TaskName): Promise<TaskReport> {
  return await queryTask(redis, { queueId, key });
}

/** The report for an ID that no task has. */
export function unknownTask(key: string): TaskReport {
  return { key, state: 'unknown', failed_attempts: 0, snoozes: 0, crashes: 0, history: [] };
}

/** `getTask` for a key whose meaning may be narrowed. */
export async function queryTask(redis: RedisClient, task: TaskQuery): Promise<TaskReport> {
  const report = await reportIn(redis, task);
  if (report.state !== 'unknown') return report;
  // Whoever sent a task before RabbitMQ moved may still ask for it.
  for (const queueId of await earlierQueues(redis, task.queueId)) {
    const earlier = await reportIn(redis, { ...task, queueId });
    if (earlier.state !== 'unknown') return earlier;
  }
  return report;
}

async function reportIn(redis: RedisClient, task: TaskQuery): Promise<TaskReport> {
  const target = await findTarget(redis, task);
  if (target) return await reportTarget(redis, task, target);
  const found = await readWholeTask(redis, task);
  const report = await reportRecord(redis, task, found);
  if (found.conversation === undefined) return report;
  const conversation = await readConversation(redis, task.queueId, found.conversation);
  return { ...report, ...(conversation && { conversation: describe(conversation, task.key) }) };
}

async function reportTarget(
  redis: RedisClient,
  { queueId, key }: TaskName,
  { conversation: id, message }: Target,
): Promise<TaskReport> {
  const conversation = await readConversation(redis, queueId, id);
  const run = message ? message.run : (conversation?.run ?? conversation?.lastEnd);
  const found = run === undefined ? NO_RECORD : await readWholeTask(redis, { queueId, key: run });
  const hasNewer = !message && Number(conversation?.waiting) > 0 && found.endedAt !== undefined;
  const isWaiting = run === undefined || found.isWithdrawn || hasNewer;
  const report = isWaiting
    ? await reportRecord(redis, { queueId, key }, { ...NO_RECORD, sentAt: message?.sentAt })
    : await reportRecord(redis, { queueId, key: run }, found);
  return {
    ...report,
    key,
    ...(isWaiting && { state: conversation ? 'queued' : 'unknown' }),
    ...(conversation && { conversation: describe(conversation, isWaiting ? undefined : run) }),
  };
}

const NO_RECORD = decodeTask({});

function describe(
  { chat, tenant, client, waiting }: ConversationRecord,
  run: string | undefined,
): ConversationReport {
  const names = { chat_id: chat, tenant: tenant || undefined, client: client || undefined };
  return { ...names, run, waiting_messages: waiting };
}

async function reportRecord(
  redis: RedisClient,
  { queueId, key }: TaskName,
  found: TaskRecord,
): Promise<TaskReport> {
  const { result, ...aboutResult } = await loadResult(redis, resultOf(found.result));
  const waits = await waitOf(redis, { queueId, key }, found);
  return {
    key,
    state: found.state ?? (waits || found.conversation ? 'queued' : 'unknown'),
    waits_for: waits,
    failed_attempts: found.failedAttempts,
    snoozes: found.snoozes,
    crashes: found.crashes,
    first_seen: isoTime(found.firstSeenAt),
    ended_at: isoTime(found.endedAt),
    due_at: isoTime(found.retryAt),
    lease_until: isoTime(found.leaseUntil),
    execution: found.execution,
    outcome: found.outcome,
    reason: found.reason,
    message: found.error,
    group: parseMembership(found.membership)?.group,
    result,
    ...aboutResult,
    usage: found.usage,
    ...(found.swarmUsage && { swarm_usage: found.swarmUsage }),
    progress: progressIn(found),
    ...(found.callbacks && { callbacks: await reportCallbacksOf(redis, queueId, found.callbacks) }),
    history: readHistory(found, await groupsOf(redis, found.childGroups)),
  };
}

async function groupsOf(redis: RedisClient, childGroups = ''): Promise<GroupReport[]> {
  const groups = childGroups.split(',').filter(Boolean);
  return await Promise.all(groups.map((group) => getGroup(redis, group)));
}
