import { sha256 } from '../../base/core/sha256';
import { DAY_MS, HOUR_MS } from '../../base/core/time';
import { lowest } from '../../base/core/values/numbers';
import {
  type GroupMembership,
  type GroupName,
  parseMembership,
  readJoinKey,
} from '../../base/domain/groups';
import type { LiveToken, TaskName } from '../../base/domain/task';
import { mayJoin } from '../../base/messages/grants';
import type { RedisClient } from '../../base/redis/client';
import { readGroupRecord } from '../../base/redis/groupRecord';
import { luaScript } from '../../base/redis/script';
import { lua } from '../../base/redis/scriptTypes';
import { readTask } from '../../base/redis/taskRecord';

/*
 * Tracks costs per swarm. A swarm is a root and all tasks fanned out from it at any depth, including joins. The root is
 * a task, or an n8n execution that is not running a task. Each fan-out group stores its lineage (swarm ID and
 * ancestors) when it is created, so one read finds all ancestors of a task. The total cost is kept in a separate hash,
 * the ledger (`Keys.swarm`), because the root's task record may expire before the swarm ends.
 */

/** The task fields needed to find a task's swarm. */
export type ChargedTask = TaskName & Pick<LiveToken, 'fence' | 'since' | 'rights'>;

/** A task to which the usage of its descendants is added. */
export interface Ancestor extends TaskName {
  readonly fence: number;
  readonly fingerprint: string;
  /** The ancestor's own group membership, if it is itself a child of a fan-out. */
  readonly child?: GroupMembership | undefined;
}

export interface Lineage {
  readonly swarm: string;
  /** The lowest Max Cost per Swarm of the ancestors, in billionths of a dollar. */
  readonly limit?: number | undefined;
  /**
   * The ancestor tasks, nearest first. A join task (which receives a fan-out's results) is not listed, because it
   * counts as part of the task that started the fan-out.
   */
  readonly ancestors: readonly Ancestor[];
}

/** The swarm that an LLM request is charged to, with the data needed to check its budget. */
export interface ChargedSwarm extends Pick<Lineage, 'swarm' | 'limit'> {
  /**
   * The swarm's root task. Set only if the root itself is making the request. Until the root first fans out, its cost
   * must be read from its task record.
   */
  readonly root?: TaskName | undefined;
}

/**
 * TTL of a swarm's cost total if the swarm has no cost limit, in ms since the last LLM request. The TTL is short
 * because most executions never fan out.
 */
const UNLIMITED_MS = HOUR_MS;
/**
 * TTL of a swarm's cost total if the swarm has a cost limit, in ms. The total is also kept this long after a fan-out's
 * deadline. The value exceeds any retry delay or wait.
 */
const LIMITED_MS = 11 * DAY_MS;

const idOf = (...identity: readonly unknown[]): string =>
  sha256(JSON.stringify(identity)).slice(0, 32);

/**
 * Returns the swarm ID for an n8n execution and the tasks that it fans out.
 *
 * @param name uniquely identifies the execution. Executions with the same name would share a swarm.
 */
export const swarmOfExecution = (name: string): string => idOf(name);

/** Returns the ID of the swarm that a task without a parent starts when it fans out. */
export const swarmRootedAt = ({ queueId, key, since }: ChargedTask): string =>
  idOf(queueId, key, since);

export const groupJoinedBy = ({ key, rights }: ChargedTask): GroupName | undefined =>
  mayJoin(rights) ? readJoinKey(key) : undefined;

/**
 * Reads a group's swarm and ancestors. Returns undefined if the group has expired or was created by an earlier release.
 *
 * @compat 1.1.0 data
 */
export async function readLineage(
  redis: RedisClient,
  name: GroupName | undefined,
): Promise<Lineage | undefined> {
  if (!name) return undefined;
  const { nonce, lineage } = await readGroupRecord(redis, name.group, 'nonce', 'lineage');
  return lineage && nonce === name.nonce ? (JSON.parse(lineage) as Lineage) : undefined;
}

async function locate(redis: RedisClient, task: ChargedTask) {
  const record = await readTask(redis, task, 'membership', 'fingerprint', 'swarm', 'swarmLimit');
  const child = parseMembership(record.membership);
  const joined = groupJoinedBy(task);
  const lineage = await readLineage(redis, joined ?? child);
  const swarm = lineage?.swarm ?? record.swarm ?? swarmRootedAt(task);
  return { record, child, isJoin: joined !== undefined, lineage, swarm };
}

/** Identifies a task in the result of `pathInSwarm`. */
export const nameInSwarm = ({ queueId, key }: TaskName): string => `${queueId} ${key}`;

const pathOf = (swarm: string, ancestors: readonly TaskName[]): string[] => [
  swarm,
  ...ancestors.map(nameInSwarm).reverse(),
];

/**
 * Returns the names from a swarm's root down to a task, as the task's children will see them. The first name is the
 * swarm ID, which also stands for a root that has no task.
 */
export async function pathInSwarm(redis: RedisClient, task: ChargedTask): Promise<string[]> {
  const { isJoin, lineage, swarm } = await locate(redis, task);
  const above = lineage?.ancestors ?? [];
  return pathOf(swarm, isJoin && lineage ? above : [task, ...above]);
}

/** Returns the `pathInSwarm` of a child's parent. Empty for a task that is not a child. */
export async function ancestorsOfChild(
  redis: RedisClient,
  child: GroupName | undefined,
): Promise<string[]> {
  const lineage = await readLineage(redis, child);
  return lineage ? pathOf(lineage.swarm, lineage.ancestors) : [];
}

/**
 * Finds the swarm of a task that is about to make an LLM request.
 *
 * @param declared the Max Cost per Swarm configured for the request. It is stored so that the task's later fan-outs
 *   inherit it
 */
export async function swarmOfTask(
  redis: RedisClient,
  task: ChargedTask,
  declared: number | undefined,
): Promise<ChargedSwarm> {
  const { record, lineage, swarm } = await locate(redis, task);
  if (declared !== undefined && declared < (record.swarmLimit ?? Infinity)) {
    await markSwarm(redis, task, { limit: declared });
  }
  const root = lineage ? undefined : { queueId: task.queueId, key: task.key };
  return { swarm, limit: lowest(lineage?.limit, record.swarmLimit), root };
}

/** Like `swarmOfTask`, for an n8n execution that is not running a task. */
export async function swarmOfRootExecution(
  redis: RedisClient,
  swarm: string,
  declared: number | undefined,
): Promise<ChargedSwarm> {
  const stored = await redis.ask((client) => client.hget(redis.keys.swarm(swarm), 'limit'));
  const limit = stored === null ? undefined : Number(stored);
  if (declared !== undefined && declared < (limit ?? Infinity)) {
    await updateLedger(redis, swarm, { keepMs: LIMITED_MS, limit: declared });
  }
  return { swarm, limit };
}

/**
 * Builds the lineage (swarm, cost limit and ancestors) of a new fan-out group. Also stores the cost limit for the task
 * or execution that fans out, so that its own later LLM requests are limited too.
 *
 * @param starter the task that fans out, or the execution's name if there is no task
 * @param declared the fan-out's Max Cost per Swarm
 */
export async function startLineage(
  redis: RedisClient,
  starter: ChargedTask | string,
  declared: number | undefined,
  deadlineMs: number,
): Promise<Lineage> {
  const keepMs = deadlineMs + LIMITED_MS;
  if (typeof starter === 'string') {
    const { swarm, limit } = await swarmOfRootExecution(redis, swarmOfExecution(starter), declared);
    await updateLedger(redis, swarm, { keepMs });
    return { swarm, limit: lowest(limit, declared), ancestors: [] };
  }
  const { record, child, isJoin, lineage, swarm: own } = await locate(redis, starter);
  const ownLimit = lowest(record.swarmLimit, declared);
  const [swarm = own, rootCost] = await markSwarm(redis, starter, {
    rootOf: lineage ? undefined : own,
    limit: ownLimit,
  });
  await updateLedger(redis, swarm, { keepMs, rootCost });
  const { queueId, key, fence } = starter;
  const self = { queueId, key, fence, fingerprint: record.fingerprint ?? '', child };
  const ancestors = isJoin && lineage ? lineage.ancestors : [self, ...(lineage?.ancestors ?? [])];
  return { swarm, limit: lowest(lineage?.limit, ownLimit), ancestors };
}

/** Returns what a task has spent of its budget, in billionths of a dollar. */
export async function costOfTask(redis: RedisClient, task: TaskName): Promise<number> {
  const { cost, assumedCost } = await readTask(redis, task, 'cost', 'assumedCost');
  return cost + assumedCost;
}

/** Returns what a swarm has spent of its budget, in billionths of a dollar. */
export async function costOfSwarm(
  redis: RedisClient,
  { swarm, root }: ChargedSwarm,
): Promise<number> {
  const ledger = redis.keys.swarm(swarm);
  const [[cost, rootCost], assumed, own = 0] = await Promise.all([
    redis.ask((client) => client.hmget(ledger, 'cost', 'root_cost')),
    redis.ask((client) => client.hget(redis.keys.assumedOfSwarm(swarm), 'cost')),
    root && costOfTask(redis, root),
  ]);
  return Math.max(Number(cost) + Number(rootCost) + Number(assumed), own);
}

/**
 * Adds a cost to a swarm's total.
 *
 * @param tracking identifies the LLM request. When a process is presumed dead, its requests are charged an estimated
 *   cost. `tracking` prevents an estimate from being added twice or undone twice.
 */
export async function addToSwarm(
  redis: RedisClient,
  swarm: string,
  cost: number,
  tracking?: Tracking,
): Promise<void> {
  await addToLedger(redis, redis.keys.swarm(swarm), { cost, keepMs: UNLIMITED_MS }, tracking);
}

/** Like `addToSwarm`, for the assumed cost of a request, which only the swarm's budget reads. */
export async function addAssumedToSwarm(
  redis: RedisClient,
  swarm: string,
  cost: number,
  tracking?: Tracking,
): Promise<void> {
  await addToLedger(
    redis,
    redis.keys.assumedOfSwarm(swarm),
    { cost, keepMs: LIMITED_MS },
    tracking,
  );
}

interface Tracking {
  readonly id: string;
  readonly step?: 'book' | 'revoke';
}

async function addToLedger(
  redis: RedisClient,
  ledger: string,
  addition: { readonly cost: number; readonly keepMs: number },
  { id, step }: Tracking = { id: '' },
): Promise<void> {
  const keys = { ledger, markers: [`${ledger}:cost-estimate:${id}`] };
  await updateSwarmScript.run(redis, keys, { ...addition, step });
}

async function updateLedger(
  redis: RedisClient,
  swarm: string,
  update: {
    readonly keepMs: number;
    readonly rootCost?: string | undefined;
    readonly limit?: number;
  },
): Promise<void> {
  const keys = { ledger: redis.keys.swarm(swarm), markers: [] };
  await updateSwarmScript.run(redis, keys, { ...update, cost: 0 });
}

const markSwarm = (
  redis: RedisClient,
  { queueId, key, fence }: ChargedTask,
  marks: { readonly rootOf?: string | undefined; readonly limit: number | undefined },
) => markSwarmScript.run(redis, { task: redis.keys.task(queueId, key) }, { fence, ...marks });

const updateSwarmScript = luaScript(__dirname, 'updateSwarm', {
  keys: { ledger: lua.key, markers: lua.list(lua.key) },
  args: {
    keepMs: lua.number,
    cost: lua.numeral,
    rootCost: lua.optional(lua.text),
    limit: lua.optional(lua.numeral),
    step: lua.optional(lua.choice<'book' | 'revoke'>()),
  },
});

const markSwarmScript = luaScript(__dirname, 'markSwarm', {
  keys: { task: lua.key },
  args: { fence: lua.numeral, rootOf: lua.optional(lua.text), limit: lua.optional(lua.numeral) },
  reply: lua.reply<[swarm: string, rootCost: string] | []>(),
});
