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

/** The status of a task as reported to users. Times are ISO timestamps. */
export interface TaskReport extends ResultReport {
  readonly key: string;
  /**
   * `unknown`: no trigger has received the task, or its record has expired. `queued`: the task is held back by its
   * tenant's limits, or is waiting in a conversation.
   */
  readonly state:
    | 'unknown'
    | 'queued'
    | 'running'
    | 'retrying'
    | 'waiting'
    | 'done'
    | 'dead_lettered'
    | 'canceled';
  /** What the task is waiting for before its execution can begin, if known. */
  readonly waits_for?: TaskWait | undefined;
  /** Runs that failed and used up an attempt. */
  readonly failed_attempts: number;
  readonly snoozes: number;
  readonly crashes: number;
  readonly first_seen?: string | undefined;
  readonly ended_at?: string | undefined;
  /** When the next retry is due or, for a waiting task, when the wait times out. */
  readonly due_at?: string | undefined;
  readonly lease_until?: string | undefined;
  /** ID of the last n8n execution that worked on the task, if it was recorded. */
  readonly execution?: string | undefined;
  /** An outcome that the workflow has reported and the trigger has not processed yet. */
  readonly outcome?: string | undefined;
  /** Why the task was dead-lettered. */
  readonly reason?: string | undefined;
  readonly message?: string | undefined;
  /** The ID of the group in which the task is a child. */
  readonly group?: string | undefined;
  /** LLM usage of all attempts, including those before a replay. Absent if the task made no LLM request. */
  readonly usage?: UsageReport | undefined;
  /** LLM usage of the task and all its descendants. Absent if the descendants made no LLM request. */
  readonly swarm_usage?: UsageReport | undefined;
  /** The progress that the workflow last reported. Absent if it reported none, or the task has ended. */
  readonly progress?: TaskProgress | undefined;
  /** The status of the task's completion callbacks. Absent if none were requested. */
  readonly callbacks?: readonly CallbackReport[] | undefined;
  /**
   * Set if the lookup matched a chat ID, a chat message, or a task that answers chat messages. In each case, the rest
   * of the report describes the answering task.
   */
  readonly conversation?: ConversationReport | undefined;
  /** The task's history events, oldest first. */
  readonly history: readonly HistoryEvent[];
}

export interface ConversationReport {
  readonly chat_id: string;
  readonly tenant?: string | undefined;
  /** The API client that sent the conversation's messages. */
  readonly client?: string | undefined;
  /** Key of the task that answers the messages; absent while they are still waiting. */
  readonly run?: string | undefined;
  /** Number of messages that have not been assigned to a task yet. */
  readonly waiting_messages: number;
}

/** Formats a conversation as a single line for the CLI and the dashboard. */
export function formatConversation(conversation: ConversationReport): string {
  const { chat_id: chat, tenant, client, run, waiting_messages: waiting } = conversation;
  const parts = [
    tenant && `tenant ${tenant}`,
    client && `API client ${client}`,
    run && `run ${run}`,
  ];
  return [`chat ${chat}`, ...parts.filter(Boolean), `waiting messages: ${waiting}`].join(', ');
}

/** Returns the report for a task that was not found. */
export function unknownTask(key: string): TaskReport {
  return { key, state: 'unknown', failed_attempts: 0, snoozes: 0, crashes: 0, history: [] };
}

/**
 * Returns the status of a task. For a chat message, it reports the task that answers the message. For a chat ID, it
 * reports the conversation's current or last task. `task.scope` restricts what the key can match.
 *
 * @throws ValidationError when the key is ambiguous
 */
export async function queryTask(redis: RedisClient, task: TaskQuery): Promise<TaskReport> {
  const report = await reportIn(redis, task);
  if (report.state !== 'unknown') return report;
  // Also search the queue's former IDs, because the task may have been sent before a move to a new RabbitMQ cluster.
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
