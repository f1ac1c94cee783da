import type { CancelDate } from '../../../base/domain/cancel';
import { parseMembership } from '../../../base/domain/groups';
import type { TaskName } from '../../../base/domain/task';
import { type HaltedGroup, haltGroup } from '../../groups/cancel';
import { unknownGroup } from '../../groups/get';
import { readChildGroups } from '../../groups/parent';
import type { RedisClient } from '../../../base/redis/client';
import { luaScript } from '../../../base/redis/script';
import { lua } from '../../../base/redis/scriptTypes';
import { END_KEYS, RETRY_KEYS } from '../../../base/redis/scriptKeys';
import { readTask } from '../../../base/redis/taskRecord';
import { afterEnd } from '../outcomes/afterEnd';
import { REMEMBER_CANCELED_MS } from './store';
import { type ExecutionStops, STOP_ARGS, STOP_KEYS, stopInputs } from './stopRequests';

/*
 * Cancellation walks down a swarm: from a task to the groups that it fanned out, and from each group to the children
 * that have started. Queued children are not visited: their trigger drops them when it sees that their group is halted.
 * Each step blocks new descendants before it lists the existing ones, so no child or nested group escapes. Every step
 * is idempotent.
 */

export interface Canceled {
  /** Whether this call canceled the task. */
  readonly canceled: boolean;
  /** The resulting state. A task that had already ended keeps its state. */
  readonly state: 'canceled' | 'done' | 'dead_lettered';
  /** Number of the task's open groups that this call canceled. Absent if there were none. */
  readonly canceledGroups?: number;
}

export interface CancelOptions {
  /** Whether to abort the in-flight LLM requests of the canceled tasks, and reject further requests. */
  readonly stop: boolean;
  /** If set, the executions of the canceled tasks are ended too, and no late success replaces the cancellation. */
  readonly executions?: ExecutionStops | undefined;
  /** Decides which later messages are resends. It does not apply to descendants. */
  readonly date?: CancelDate | undefined;
}

/**
 * Cancels the task with exactly this key, and its descendants. Descendants are cancelled even if the task has ended.
 */
export async function cancelSwarm(
  redis: RedisClient,
  task: TaskName,
  options: CancelOptions,
): Promise<Canceled> {
  return (await cancelTree(redis, task, options, 'also if unknown')) as Canceled;
}

/** Cancels a task and its descendants, unless the task has a later lease than `fence`, or its execution has begun. */
export async function cancelIfWaiting(
  redis: RedisClient,
  task: TaskName,
  fence: number,
  date: CancelDate,
): Promise<void> {
  await cancelTree(redis, task, { stop: false, date }, { fence });
}

/** Cancels all descendants of a task, but not the task itself. */
export async function cancelDescendants(
  redis: RedisClient,
  task: TaskName,
  options: CancelOptions,
): Promise<void> {
  const { childGroups } = await readTask(redis, task, 'childGroups');
  await abandonGroups(redis, await readChildGroups(redis, task, childGroups), options);
}

/**
 * Cancels a group's unfinished children and their descendants. The group still sends its join task, or resumes the
 * execution that is waiting for it.
 *
 * @returns whether this call closed the group
 * @throws ValidationError if the group does not exist or has expired
 */
export async function cancelGroup(
  redis: RedisClient,
  group: string,
  options: CancelOptions,
): Promise<{ readonly canceled: boolean }> {
  const halted = await haltGroup(redis, group, false);
  if (!halted) throw unknownGroup(group);
  await cancelStarted(redis, halted, options);
  return { canceled: halted.wasOpen };
}

/**
 * Cancels groups and their joins, after the task or execution that started them was stopped. Skips unknown groups.
 *
 * @returns the number of groups that were still open
 */
export async function abandonGroups(
  redis: RedisClient,
  groups: readonly string[],
  options: CancelOptions,
): Promise<number> {
  const abandon = async (group: string): Promise<number> => {
    const halted = await haltGroup(redis, group, true);
    if (!halted) return 0;
    const { join } = halted;
    // The join task is published even though it is canceled. The trigger drops it on delivery, and at that point
    // notifies the enclosing group and the callback recipients.
    const ofJoin =
      join && (await cancelTree(redis, join, options, join.hasEnded ? 'known' : 'also if unknown'));
    await cancelStarted(redis, halted, options);
    return Number(halted.wasOpen) + (ofJoin?.canceledGroups ?? 0);
  };
  return (await Promise.all(groups.map(abandon))).reduce((sum, count) => sum + count, 0);
}

async function cancelStarted(redis: RedisClient, group: HaltedGroup, options: CancelOptions) {
  for await (const tasks of group.startedTasks())
    await Promise.all(tasks.map((task) => cancelTree(redis, task, options, 'known')));
  await group.announce();
}

/**
 * Cancels a task and its descendants.
 *
 * @param which `known` skips a task that has no record; `also if unknown` records it as canceled in advance; for
 *   `fence` see `cancelIfWaiting`
 * @returns undefined if the task was skipped
 */
async function cancelTree(
  redis: RedisClient,
  { queueId, key }: TaskName,
  { date, ...options }: CancelOptions,
  which: 'known' | 'also if unknown' | { readonly fence: number },
): Promise<Canceled | undefined> {
  const { keys } = redis;
  const stop = stopInputs(redis, { queueId, key }, options.executions);
  const [reply, membership, childGroups, awaited] = await cancelTaskScript.run(
    redis,
    {
      ...stop.keys,
      pendingOutcomes: keys.pendingOutcomes(queueId),
      ...keys.ends(queueId),
      ...keys.retrySets(queueId),
    },
    {
      ...stop.args,
      outcomes: keys.outcomes(queueId),
      stops: options.stop ? keys.stops(queueId) : undefined,
      endsExecution: options.executions !== undefined,
      skipsUnknown: which === 'known',
      date: date && JSON.stringify(date),
      waitingFence: typeof which === 'object' ? which.fence : undefined,
    },
  );
  if (reply === 'skipped') return undefined;
  options.executions?.add({ queueId, key }, awaited);
  const groups = await readChildGroups(redis, { queueId, key }, childGroups);
  const canceledGroups = await abandonGroups(redis, groups, options);
  if (reply === 'canceled' || reply === 'already') {
    // A canceled join task is counted when its message arrives: its group must not expire before that is published.
    const child = parseMembership(membership);
    await afterEnd(redis, { queueId, key, child, rememberedMs: REMEMBER_CANCELED_MS });
  }
  return {
    canceled: reply === 'canceled',
    state: reply === 'already' ? 'canceled' : reply,
    ...(canceledGroups > 0 && { canceledGroups }),
  };
}

type Reply =
  | [kind: 'skipped']
  | [
      kind: Canceled['state'] | 'already',
      membership: string,
      childGroups: string,
      awaited: string[],
    ];

const cancelTaskScript = luaScript(__dirname, 'cancelTask', {
  keys: {
    ...STOP_KEYS,
    pendingOutcomes: lua.key,
    ...END_KEYS,
    ...RETRY_KEYS,
  },
  args: {
    ...STOP_ARGS,
    outcomes: lua.text,
    stops: lua.optional(lua.text),
    endsExecution: lua.flag,
    skipsUnknown: lua.flag,
    date: lua.optional(lua.text),
    waitingFence: lua.optional(lua.numeral),
  },
  reply: lua.reply<Reply>(),
});
