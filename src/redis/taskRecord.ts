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
import { luaScript } from './script';

/*
 * The record of a task is one Redis hash (`Keys.task`). Only Lua scripts write it, and all other code reads it through
 * this module. The stored field names are part of the released format and never change.
 */

/** A hash as Redis returns it. */
type Stored = Readonly<Record<string, string | undefined>>;

/** A property of the record: the hash fields that it is stored in, and how to decode them. */
interface Field<T> {
  readonly names: readonly string[];
  decode(stored: Stored): T;
}

const text = (name: string): Field<string | undefined> => ({
  names: [name],
  decode: (stored) => stored[name],
});

const number = (name: string): Field<number | undefined> => ({
  names: [name],
  decode: (stored) => (stored[name] === undefined ? undefined : Number(stored[name])),
});

/** A missing counter is 0. */
const counter = (name: string): Field<number> => ({
  names: [name],
  decode: (stored) => Number(stored[name] ?? 0),
});

/** Stored as 1. A missing flag is false. */
const flag = (name: string): Field<boolean> => ({
  names: [name],
  decode: (stored) => stored[name] === '1',
});

/** Properties that end in `At` or `Until` are ms since 1970, by the clock of Redis. */
const FIELDS = {
  /** Undefined when Redis does not know the task. */
  state: text('state') as Field<TaskState | undefined>,
  /** Fencing token of the last lease. It only grows. */
  fence: number('fence'),
  /** Hash of the task's content, or its first 16 digits: compare it with `hasFingerprint`. */
  fingerprint: text('fingerprint'),
  failedAttempts: counter('attempts'),
  snoozes: counter('snoozes'),
  /** Leases that expired. */
  crashes: counter('crashes'),
  firstSeenAt: number('first_seen'),
  firstSnoozedAt: number('snoozed_at'),

  // Description, for lists and lookups
  /** Absent if it is the key. */
  taskId: text('task_id'),
  ref: text('ref'),
  tenant: text('tenant'),
  /** Taken from the input: see `titleOf`. */
  title: text('title'),
  workflowId: text('workflow'),

  // Messages
  sentAt: number('sent'),
  /** The message that holds the lease, and the one that held it before. */
  messageId: text('id'),
  previousMessageId: text('previous_id'),
  /** All message IDs of the task, if it had several. */
  messageIds: text('ids'),
  /** Messages of earlier tasks with the same key. */
  pastMessages: text('past'),

  // The run of a conversation
  /** The ID of the conversation, written when the run is sealed. */
  conversation: text('conversation'),
  /** The run's conversation header. Version 1.1 stored the names of its messages, and those of earlier runs. */
  conversationMessages: text('lines'),
  pastConversationMessages: text('past_lines'),
  /** Fences of the attempts whose executions may be working on the run, even if the run has ended. */
  occupyingFences: text('occupied'),
  /** Fence of the attempt that a new message has stopped. If that attempt fails, the run is withdrawn. */
  withdrawingFence: number('withdrawing'),
  /** The run was canceled so that its messages start again together with newer ones. */
  isWithdrawn: flag('withdrawn'),

  // Lease and execution
  owner: text('owner'),
  leaseUntil: number('lease_until'),
  /** The owner returned the lease before it expired. */
  isReleased: flag('released'),
  /** No execution is working on the task, for example while it is in n8n's own queue. */
  isIdle: flag('idle'),
  /** The task waited too long at a Wait node and must not run again. */
  isTimedOut: flag('timed_out'),
  /** ID of the last n8n execution, and the number of tasks that it started with. */
  execution: text('execution'),
  batchSize: counter('tasks'),
  /** Without a heartbeat by then, the process that runs the execution counts as lost. */
  heartbeatUntil: number('heard_until'),
  /** Until when the heartbeat of an execution that waited in place is valid, and the fence of its attempt. */
  inPlace: {
    names: ['in_place'],
    decode(stored: Stored): { readonly fence: number; readonly until: number } | undefined {
      const [fence, until] = stored.in_place?.split(' ').map(Number) ?? [];
      return fence === undefined || until === undefined ? undefined : { fence, until };
    },
  },
  /** Start of the last attempt, unless it was the first. */
  lastStartedAt: number('last_started'),
  /** When the last execution began. It belongs to an earlier attempt if it is before `lastStartedAt`. */
  beganAt: number('began'),
  /** Fences of attempts whose execution may succeed without having completed the task; space-separated. */
  incompleteFences: text('not_done'),
  /** `<fence> <ms since 1970> <JSON>`: what the attempt with this fence reported last. */
  progress: text('progress'),

  // A reported outcome that is not settled yet, and its data as JSON
  outcome: text('outcome'),
  outcomeData: text('outcome_data'),

  // Retry, Wait node and dead letter
  /** The message that the retry or dead letter replaces. */
  replacedMessageId: text('from'),
  /** RabbitMQ has confirmed the retry or dead letter. */
  isPublished: flag('published'),
  retryId: text('retry_id'),
  retryAt: number('retry_at'),
  /** Whether Retry Now can release the retry: see `tasks/lua/shared/retries.lua`. */
  retryCopy: text('retry_copy'),
  /** The task as JSON, so that its outcome can be settled without its message. */
  envelope: text('envelope'),
  /** The task was at a Wait node, and is no longer batched with others. */
  hasWaited: flag('waited'),
  deadLetterId: text('dead_id'),
  reason: text('reason'),
  /** The failure context as JSON, with its message, node and HTTP status. */
  failure: text('failure'),
  error: text('error'),
  errorNode: text('error_node'),
  errorStatus: number('error_status'),

  // The next task with the same key, which waits for this one to end
  nextMessage: text('ahead'),
  nextSentAt: number('ahead_sent'),
  nextReservedUntil: number('ahead_until'),
  /** Pub/Sub channel that wakes the deliveries waiting for the key. */
  wakeChannel: text('call'),

  // Groups
  /** The group that the task is a child of: see `parseMembership`. */
  membership: text('group'),
  /** Groups that the task fanned out; comma-separated. */
  childGroups: text('child_groups'),
  /** The group or hand-off whose end replaces the end of this task. */
  delegatedTo: text('delegated_to'),
  /** Key of the first join or handed-off task. Callbacks report the end of that task instead. */
  successor: text('successor'),

  /** Callback recipients as JSON: see `scheduleCallbacks.lua`. */
  callbacks: text('callbacks'),

  // LLM requests
  /** Key of the hash with the task's cached responses, while it has any. */
  responseCacheKey: text('answers'),
  /** No further request may start: a user stopped the task, or its conversation restarts with more messages. */
  isStopped: flag('stop'),
  /** Of all attempts. Undefined without a request or an unmetered node. */
  usage: { names: USED_FIELDS, decode: reportUsageIn },
  /** The cost in `usage`, in billionths of a dollar. */
  cost: counter(`${USED}cost`),
  /** The paid nodes that count as unmetered if n8n keeps no record of how the attempt with this fence went on after a Wait node. */
  unmeteredAfterWait: {
    names: ['after_wait'],
    decode: ({ after_wait: json }: Stored) =>
      json === undefined ? undefined : (JSON.parse(json) as UnmeteredChange & { fence: number }),
  },

  // Swarm: see costs/swarms.ts
  /** `usage` together with that of all descendants. Undefined when these made no request. */
  swarmUsage: { names: [...USED_FIELDS, ...SWARM_FIELDS], decode: reportSwarmUsageIn },
  /** The swarm whose root the task is, from its first fan-out on, and what the task had cost by then. */
  swarm: text('swarm'),
  swarmRootCost: number('swarm_root_cost'),
  /** The lowest Max Cost per Swarm that its own requests and fan-outs had, in billionths of a dollar. */
  swarmLimit: number('swarm_limit'),

  // End
  endedAt: number('ended'),
  /** See `resultOf`. */
  result: text('result'),
  /** Undefined for an explicit result: see `tasks/lua/shared/result.lua`. */
  resultSource: text('result_source') as Field<'automatic' | 'missing' | undefined>,
  /** The automatic result of an execution whose end is not settled yet. */
  output: text('output'),
  /** Attempts, and those before a replay: see `attemptsOf`. */
  history: text('history'),
  historyBeforeReplay: text('earlier'),
} satisfies Record<string, Field<unknown>>;

export type TaskField = keyof typeof FIELDS;

export type TaskRecord<F extends TaskField = TaskField> = {
  readonly [K in keyof Pick<typeof FIELDS, F>]: ReturnType<(typeof FIELDS)[K]['decode']>;
};

const ALL_FIELDS = Object.keys(FIELDS) as TaskField[];

const namesOf = (fields: readonly TaskField[]): string[] =>
  fields.flatMap((field) => FIELDS[field].names);

/** Every hash field that a script may write. */
export const STORED_TASK_FIELDS: ReadonlySet<string> = new Set(namesOf(ALL_FIELDS));

function decode<F extends TaskField>(stored: Stored, fields: readonly F[]): TaskRecord<F> {
  const entries = fields.map((field) => [field, FIELDS[field].decode(stored)]);
  return Object.fromEntries(entries) as TaskRecord<F>;
}

/** Decodes a copy of hash fields that a script has made. */
export const decodeTask = (stored: Stored): TaskRecord => decode(stored, ALL_FIELDS);

/** Whether a record belongs to this content. A record that was written from a delivery token has only the first digits. */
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
export async function readTaskAt<F extends TaskField>(
  redis: RedisClient,
  redisKey: string,
  ...fields: readonly [F, ...F[]]
): Promise<TaskRecord<F>> {
  const names = namesOf(fields);
  const values = await redis.ask((client) => client.hmget(redisKey, ...names));
  const stored = Object.fromEntries(names.map((name, at) => [name, values[at] ?? undefined]));
  return decode(stored, fields);
}

/** Reads tasks of one queue in a single call, so pass a few hundred at most. @returns the records by key */
export async function readTasks<F extends TaskField>(
  redis: RedisClient,
  queueId: string,
  keys: readonly string[],
  fields: readonly F[],
): Promise<Map<string, TaskRecord<F>>> {
  const records = new Map<string, TaskRecord<F>>();
  await batchWithFallback(keys, async (part) => {
    const hashes = part.map((key) => redis.keys.task(queueId, key));
    const json = await redis.run(readHashesScript, hashes, namesOf(fields));
    const stored = JSON.parse(json as string) as Stored[];
    part.forEach((key, at) => records.set(key, decode(stored[at] ?? {}, fields)));
  });
  return records;
}

const readHashesScript = luaScript(__dirname, 'readHashes', { each: true });

export async function readWholeTask(
  redis: RedisClient,
  { queueId, key }: TaskName,
): Promise<TaskRecord> {
  return decodeTask(await redis.ask((client) => client.hgetall(redis.keys.task(queueId, key))));
}
