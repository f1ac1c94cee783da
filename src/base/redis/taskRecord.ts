import type { StartingPoint } from '../failures/startingPoint';
import type { FailedStep } from '../domain/failedSteps';
import type { TaskName, TaskState } from '../domain/task';
import {
  reportSwarmUsageIn,
  reportUsageIn,
  SWARM_FIELDS,
  USED,
  USED_FIELDS,
  type UnmeteredChange,
} from '../domain/usage';
import type { RedisClient } from './client';
import { batchWithFallback } from './batcher';
import {
  counter,
  type RecordField,
  flag,
  HashRecord,
  json,
  number,
  type RecordOf,
  type Stored,
  text,
} from './hashRecord';
import { luaScript } from './script';
import { lua } from './scriptTypes';

/*
 * The record of a task is one Redis hash (`Keys.task`). Only Lua scripts write it, and all other code reads it through
 * this module. The stored field names are part of the released format and never change.
 */

/** Properties whose names end in `At` or `Until` are Unix time in ms, by the Redis clock. */
const FIELDS = {
  /** Undefined if Redis has no record of the task. */
  state: text('state') as RecordField<TaskState | undefined>,
  /** Fencing token of the latest lease. It only increases, so writes from a former lease holder can be rejected. */
  fence: number('fence'),
  /** Hash of the task's content, or its first 16 digits: compare it with `hasFingerprint`. */
  fingerprint: text('fingerprint'),
  failedAttempts: counter('attempts'),
  snoozes: counter('snoozes'),
  /** How often the task's lease expired because its process died. */
  crashes: counter('crashes'),
  firstSeenAt: number('first_seen'),
  firstSnoozedAt: number('snoozed_at'),

  // Fields that describe the task in lists and lookups.
  /** Absent if the task ID equals the idempotency key. */
  taskId: text('task_id'),
  ref: text('ref'),
  tenant: text('tenant'),
  /** The API client that sent the task. Release 1.2.0 did not store it: see `ownerOfRecord`. */
  client: text('client'),
  /** A short excerpt of the task's input: see `titleOf`. */
  title: text('title'),
  workflowId: text('workflow'),

  // Fields that identify the task's RabbitMQ messages.
  sentAt: number('sent'),
  /** The result of `sendTimeOf`, if it differs from `sentAt`, as it does for a replay. */
  datedAt: number('dated'),
  /** See `HEADER.sender`. */
  sender: text('sender'),
  /** IDs of the message that holds the lease, and of the message that held it before. */
  messageId: text('id'),
  previousMessageId: text('previous_id'),
  /** All message IDs of the task, if it had several. */
  messageIds: text('ids'),
  /** The messages of earlier tasks with the same key, kept so that their redeliveries are recognised. */
  pastMessages: text('past'),
  /** The messages of which a copy may still be delayed. They are kept when `pastMessages` is trimmed. */
  copiedMessages: text('copied'),

  // Fields of a conversation run: the task that combines debounced chat messages
  /** The conversation ID. Unset until the task's chat messages have been selected. */
  conversation: text('conversation'),
  /**
   * The value of the task's conversation header. In records from version 1.1, this field lists the task's chat messages
   * instead, and the next field lists the chat messages of earlier tasks.
   *
   * @compat 1.1.0 data
   */
  conversationMessages: text('lines'),
  pastConversationMessages: text('past_lines'),
  /** Fencing tokens of the attempts whose executions may still be running, even after the task has ended. */
  occupyingFences: text('occupied'),
  /**
   * Fencing token of an attempt that was told to stop because a newer chat message arrived. If the attempt then fails,
   * the task is canceled and `isWithdrawn` is set.
   */
  withdrawingFence: number('withdrawing'),
  /** The task was canceled so that its chat messages can be processed again together with newer ones. */
  isWithdrawn: flag('withdrawn'),

  // Lease and execution
  owner: text('owner'),
  leaseUntil: number('lease_until'),
  /** Whether the lease holder released the lease before it expired. */
  isReleased: flag('released'),
  /** True while no execution is working on the task. For example, its execution may still be queued in n8n. */
  isIdle: flag('idle'),
  /** The task waited too long at a Wait node and must not run again. */
  isTimedOut: flag('timed_out'),
  /** ID of the last n8n execution, and the number of tasks that it started with. */
  execution: text('execution'),
  batchSize: counter('tasks'),
  /** The executions of all attempts that may still finish the task: see `records/lua/shared/openExecutions.lua`. */
  workingExecutions: {
    names: ['open_executions'],
    decode: (stored: Stored): string[] => stored.open_executions?.match(/(?<=:)\S+/g) ?? [],
  },
  /**
   * The deadline for the execution's next heartbeat. After it, the process that runs the execution is presumed dead.
   */
  heartbeatUntil: number('heard_until'),
  /** The heartbeat of an execution that stays running while it waits for other tasks: fencing token and expiry. */
  inPlace: {
    names: ['in_place'],
    decode(stored: Stored): { readonly fence: number; readonly until: number } | undefined {
      const [fence, until] = stored.in_place?.split(' ').map(Number) ?? [];
      return fence === undefined || until === undefined ? undefined : { fence, until };
    },
  },
  /** When the latest attempt started. Unset during the first attempt. */
  lastStartedAt: number('last_started'),
  /** When the last n8n execution began. If this is before `lastStartedAt`, the latest attempt has no execution yet. */
  beganAt: number('began'),
  /** Where the latest attempt started. Unset for a first attempt, and if every attempt starts at the trigger. */
  start: json<StartingPoint>('start'),
  /**
   * Identifies the version of the worker that runs a child task, so that a later run of its list can take the result.
   * Unset if the result may stem from several versions.
   */
  worker: text('worker'),
  /** Key of the task's journal of steps, while it has one. */
  journalKey: text('steps'),
  /** The task was sent by a replay. */
  isReplay: flag('is_replay'),
  /**
   * Fencing tokens (space-separated) of attempts that must not mark the task as done even if their execution succeeds,
   * for example because a node reported a failure.
   */
  incompleteFences: text('not_done'),
  /** The latest progress report, as `<fencing token> <Unix time in ms> <JSON>`. */
  progress: text('progress'),

  // An outcome that was reported but not yet processed by the trigger, and its data as JSON
  outcome: text('outcome'),
  outcomeData: text('outcome_data'),

  // Fields for a task that is retrying, paused at a Wait node, or dead-lettered.
  /** The ID of the original message for which a retry message or dead letter is published. */
  replacedMessageId: text('from'),
  /** RabbitMQ has confirmed the retry or dead letter. */
  isPublished: flag('published'),
  retryId: text('retry_id'),
  retryAt: number('retry_at'),
  /** Status of the stored message copy that Retry Now needs: see `lifecycle/lua/shared/retries.lua`. */
  retryCopy: text('retry_copy'),
  /** The task's message as JSON, kept while the task is at a Wait node. Used to publish a retry or dead letter. */
  envelope: text('envelope'),
  /** The task has paused at a Wait node before, so it is not batched with other tasks again. */
  hasWaited: flag('waited'),
  deadLetterId: text('dead_id'),
  /** The ID of the dead letter, once it has been replayed to the task's queue. */
  replayedId: text('replayed_id'),
  reason: text('reason'),
  /** The failure context as JSON. The next three fields repeat its error message, node and HTTP status. */
  failure: text('failure'),
  error: text('error'),
  errorNode: text('error_node'),
  errorStatus: number('error_status'),

  // The next task with the same key, which waits for this one to end
  nextMessage: text('ahead'),
  nextSentAt: number('ahead_sent'),
  nextReservedUntil: number('ahead_until'),
  /** Other deliveries with the same idempotency key must wait for this task. This Pub/Sub channel wakes them. */
  wakeChannel: text('call'),

  // Fields that link the task to fan-out groups and follow-up tasks.
  /** The group that the task is a child of: see `parseMembership`. */
  membership: text('group'),
  /** Groups that the task fanned out; comma-separated. */
  childGroups: text('child_groups'),
  /** Set if another task continues this task's work: a group ID after Fan Out, or `HANDED_OFF` after Hand Off. */
  delegatedTo: text('delegated_to'),
  /** Key of the follow-up task from the first Fan Out or Hand Off. Callbacks report the follow-up task's outcome. */
  successor: text('successor'),

  /** Callback recipients as JSON: see `scheduleCallbacks.lua`. */
  callbacks: text('callbacks'),

  // Fields for the task's LLM requests and their costs.
  /** Key of the hash with the task's cached responses, while it has any. */
  responseCacheKey: text('answers'),
  /** For the ID of each turn that the task has saved in a chat memory: `<fencing token> <time>`. See `savedTurns.ts`. */
  savedTurns: json<Record<string, string>>('turns'),
  /** No further LLM request may start, because a user stopped the task or a new chat message interrupted it. */
  isStopped: flag('stop'),
  /** The task's execution issued the Cancel, so the stop of its parent does not reach it either. */
  isSpared: flag('spared'),
  /** A Cancel has asked to end the attempts up to this fencing token: see `records/lua/shared/notDone.lua`. */
  stoppedFence: number('stopped_fence'),
  /** LLM usage of all attempts. Undefined if the task made no LLM request and ran no node with untracked costs. */
  usage: { names: USED_FIELDS, decode: reportUsageIn },
  /** The cost in `usage`, in billionths of a dollar. */
  cost: counter(`${USED}cost`),
  /** What budgets have counted besides that, for unpriced and aborted requests, in the same unit. */
  assumedCost: counter('assumed_cost'),
  /**
   * The nodes after a Wait node that may incur untracked costs, and the fencing token of the attempt that listed them.
   * If n8n has not saved which nodes actually ran, all listed nodes are reported as unmetered.
   */
  unmeteredAfterWait: json<UnmeteredChange & { fence: number }>('after_wait'),

  // Fields for the task's swarm (its tree of fanned-out tasks). See spending/swarmLedger.ts.
  /** LLM usage of the task and all its descendants. Undefined if the descendants made no LLM request. */
  swarmUsage: { names: [...USED_FIELDS, ...SWARM_FIELDS], decode: reportSwarmUsageIn },
  /** Set at the first fan-out of a root task: the swarm ID, and the task's own cost at that time. */
  swarm: text('swarm'),
  swarmRootCost: number('swarm_root_cost'),
  /** The lowest Max Cost per Swarm set on any of the task's LLM requests or fan-outs, in billionths of a dollar. */
  swarmLimit: number('swarm_limit'),

  // Fields that record how the task ended.
  endedAt: number('ended'),
  /** The `CancelDate` of a canceled task. A queued task ends later than that, when its message arrives. */
  canceledAt: number('canceled_at'),
  canceledBy: text('canceled_by'),
  allowsResend: flag('resendable'),
  /** The task's result in its stored form. Decode it with `resultOf`. */
  result: text('result'),
  /** How the result was obtained; undefined if it was reported explicitly. See `records/lua/shared/result.lua`. */
  resultSource: text('result_source') as RecordField<'automatic' | 'missing' | undefined>,
  /** The output of the workflow's last node, held here until the task is done and it becomes `result`. */
  output: text('output'),
  /** Whether an automatic result is absent because the last node returned no items. */
  hasNoItems: flag('no_items'),
  /** What failed in the execution that completed the task. It may be stored just before the task is done. */
  failedSteps: json<FailedStep[]>('failed_steps'),
  /**
   * The fencing token of the attempt that completed the task. Set only if that attempt ran Task: Complete, or succeeded
   * after it had lost its lease.
   */
  completedBy: number('completed_by'),
  /** The attempt history, and the history from before the last replay. Decode both with `attemptsOf`. */
  history: text('history'),
  historyBeforeReplay: text('earlier'),
} satisfies Record<string, RecordField<unknown>>;

/** A task's message counts as lost when it is overdue by this many ms, for example because its queue was purged. */
export const GRACE_MS = 5 * 60_000;

export type TaskField = keyof typeof FIELDS;

export type TaskRecord<F extends TaskField = TaskField> = RecordOf<typeof FIELDS, F>;

const taskRecord = new HashRecord(FIELDS);

/** Every hash field that a script may write. */
export const STORED_TASK_FIELDS: ReadonlySet<string> = new Set(
  taskRecord.namesOf(taskRecord.properties),
);

/** Decodes raw hash fields, such as a snapshot taken by a Lua script, into a task record. */
export const decodeTask = (stored: Stored): TaskRecord =>
  taskRecord.decode(stored, taskRecord.properties);

/**
 * Returns whether a record has this content hash. Compares by prefix, because a record that was rebuilt from a delivery
 * token stores only the first digits of the hash.
 */
export const hasFingerprint = (record: TaskRecord<'fingerprint'>, fingerprint: string): boolean =>
  record.fingerprint !== undefined && fingerprint.startsWith(record.fingerprint);

/** Reads only the given properties: the whole hash may contain a message and a long history. */
export function readTask<F extends TaskField>(
  redis: RedisClient,
  { queueId, key }: TaskName,
  ...fields: readonly [F, ...F[]]
): Promise<TaskRecord<F>> {
  return readTaskAt(redis, redis.keys.task(queueId, key), ...fields);
}

/** Like `readTask`, for a Redis key that a scan found. */
export function readTaskAt<F extends TaskField>(
  redis: RedisClient,
  redisKey: string,
  ...fields: readonly [F, ...F[]]
): Promise<TaskRecord<F>> {
  return taskRecord.read(redis, redisKey, fields);
}

/**
 * Reads several tasks of one queue in a single Redis call, so pass at most a few hundred keys.
 *
 * @returns the records, keyed by task key
 */
export async function readTasks<F extends TaskField>(
  redis: RedisClient,
  queueId: string,
  keys: readonly string[],
  fields: readonly F[],
): Promise<Map<string, TaskRecord<F>>> {
  const records = new Map<string, TaskRecord<F>>();
  await batchWithFallback(keys, async (part) => {
    const hashes = part.map((key) => redis.keys.task(queueId, key));
    const stored = await readHashesScript.run(
      redis,
      { hashes },
      { fields: taskRecord.namesOf(fields) },
    );
    part.forEach((key, at) => records.set(key, taskRecord.decode(stored[at] ?? {}, fields)));
  });
  return records;
}

const readHashesScript = luaScript(__dirname, 'readHashes', {
  keys: { hashes: lua.list(lua.key) },
  args: { fields: lua.list(lua.text) },
  reply: (reply) => JSON.parse(reply as string) as Stored[],
  each: true,
});

export async function readWholeTask(
  redis: RedisClient,
  { queueId, key }: TaskName,
): Promise<TaskRecord> {
  return decodeTask(await redis.ask((client) => client.hgetall(redis.keys.task(queueId, key))));
}
