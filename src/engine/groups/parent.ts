import { ValidationError } from '../../base/core/errors';
import { type GroupMembership, parseMembership } from '../../base/domain/groups';
import type { TaskName, TaskTenant } from '../../base/domain/task';
import type { JoinSpec } from '../../base/messages/encode';
import type { RedisClient } from '../../base/redis/client';
import { luaScript } from '../../base/redis/script';
import { lua } from '../../base/redis/scriptTypes';
import type { ChargedTask } from '../../llm/spending/swarmLedger';

/** The task that calls Fan Out or Hand Off, with the fencing token of its current attempt. */
export interface Parent extends ChargedTask {
  /** The length of the chain of tasks that led to this task, each sent by the previous one. */
  readonly round?: number | undefined;
  /** The API client that sent the task. */
  readonly client?: string | undefined;
  readonly tenant?: TaskTenant | undefined;
}

interface ParentTask {
  /** When the first attempt began (Unix time in ms). Distinguishes the task from a later task with the same key. */
  readonly since: string;
  /** Set if the task is itself a child in a group. */
  readonly membership: GroupMembership | undefined;
  /** Set if another task continues this task's work: a group ID after Fan Out, or `HANDED_OFF` after Hand Off. */
  readonly delegate: string | undefined;
  /** The recipients of the task's completion callbacks. A task that continues this task's work inherits them. */
  readonly callbacks: readonly string[];
  /** Key of the follow-up task after Fan Out or Hand Off. Completion callbacks report the follow-up task's outcome. */
  readonly successor: string | undefined;
  readonly isOfConversation: boolean;
}

/**
 * A task that continues another task's work: the join task after Fan Out, or the next agent's task after Hand Off. The
 * senders of the original task receive the successor's outcome.
 */
interface Successor {
  readonly key: string;
  /** The callback recipients that have definitely been copied into the successor's message. */
  readonly callbacks: readonly string[];
}

/** Length at which a task's `childGroups` field overflows into a separate set. */
const MAX_LISTED = 4000;

type ParentReply =
  | [owns: '0', reason: string]
  | [
      owns: '1',
      state: string,
      since: string,
      membership: string,
      delegatedTo: string,
      callbacks: string,
      successor: string,
      conversation: string,
    ];

const readParentScript = luaScript(__dirname, 'readParent', {
  keys: { task: lua.key },
  args: { fence: lua.numeral, leaseMs: lua.number },
  reply: lua.reply<ParentReply>(),
});

const delegateTaskScript = luaScript(__dirname, 'delegateTask', {
  keys: { task: lua.key, furtherGroups: lua.key },
  args: {
    fence: lua.numeral,
    to: lua.optional(lua.text),
    childGroup: lua.optional(lua.text),
    successor: lua.optional(lua.text),
    passedOn: lua.list(lua.text),
  },
  constants: { MAX_LISTED },
  reply: lua.reply<0 | 1>(),
});

/** The parent's lease is extended to at least this many ms, so that it does not expire during the fan-out. */
const LEASE_MS = 30_000;

/**
 * Reads the parent's task record and extends its lease.
 *
 * @throws ValidationError if this attempt no longer owns the task
 */
export async function readParentTask(redis: RedisClient, parent: Parent): Promise<ParentTask> {
  const task = redis.keys.task(parent.queueId, parent.key);
  const [owns, state, since, membership, delegated, callbacks, successor, conversation] =
    await readParentScript.run(redis, { task }, { fence: parent.fence, leaseMs: LEASE_MS });
  if (owns !== '1') throw lostTask(parent, state);
  return {
    since,
    membership: parseMembership(membership),
    delegate: delegated || undefined,
    callbacks: Object.keys(JSON.parse(callbacks) as object),
    successor: successor || undefined,
    isOfConversation: conversation !== '',
  };
}

/**
 * Records a fan-out or hand-off in the parent task's record.
 *
 * @param to what continues the parent's work: a group ID for that group's join task, `HANDED_OFF` for the next agent's
 *   task, or '' for nothing
 * @param childGroup the ID of the group that the parent started
 * @throws ValidationError if this attempt no longer owns the task
 */
export async function delegate(
  redis: RedisClient,
  parent: Parent,
  to: string,
  childGroup?: string,
  successor?: Successor,
): Promise<void> {
  const { queueId, key, fence } = parent;
  const done = await delegateTaskScript.run(
    redis,
    { task: redis.keys.task(queueId, key), furtherGroups: redis.keys.furtherGroups(queueId, key) },
    { fence, to, childGroup, successor: successor?.key, passedOn: successor?.callbacks ?? [] },
  );
  if (done !== 1) throw lostTask(parent);
}

/**
 * Returns the IDs of all groups that a task has fanned out.
 *
 * @param listed the `childGroups` field of the task record
 */
export async function readChildGroups(
  redis: RedisClient,
  { queueId, key }: TaskName,
  listed = '',
): Promise<string[]> {
  const groups = listed.split(',').filter(Boolean);
  if (listed.length < MAX_LISTED) return groups;
  const further = redis.keys.furtherGroups(queueId, key);
  return [...groups, ...(await redis.ask((client) => client.smembers(further)))];
}

function lostTask({ key }: Parent, state = ''): ValidationError {
  if (state === 'done' || state === 'complete') {
    return new ValidationError(
      'Delivery',
      `belongs to task "${key}", which is already done: Run in Parallel, Fan Out and Hand Off send nothing after Task: Complete`,
      'Move Task: Complete after this node. If it has not run, either this is a sub-workflow whose caller lacks Wait For Sub-Workflow Completion, or another execution completed the task after Task Timeout.',
    );
  }
  // Write "stopped" instead of "canceled". If an error message contains "canceled", an n8n worker never tells the main
  // process that the execution ended.
  const now = state && ` (${state === 'canceled' ? 'stopped' : state})`;
  return new ValidationError(
    'Delivery',
    `no longer owns task "${key}"${now}: nothing was sent`,
    state === 'canceled'
      ? 'The task was canceled together with its subtasks, so this execution ends here.'
      : "Fan out before Task: Fail, Retry Later or Dead-Letter, and within the trigger's Task Timeout. If the task is retried, the next attempt fans out.",
  );
}

/**
 * Returns the flags that make a new task keep its parent's tenant. Without them, the receiving trigger may take the
 * tenant from the routing key.
 *
 * If an API client's configuration sets the tenant, the new task always keeps it. In all other cases, the new task
 * keeps the tenant only when sent directly to a queue.
 *
 * @param exchange empty for a message that goes directly to a queue
 */
export function tenantMark(
  inherited: TaskTenant | undefined,
  tenant: string | null | undefined,
  exchange: string,
): Pick<JoinSpec, 'hasFixedTenant' | 'hasInheritedTenant'> {
  if (!inherited || tenant !== inherited.name) return {};
  if (inherited.isFixed) return { hasFixedTenant: true };
  return exchange === '' ? { hasInheritedTenant: true } : {};
}
