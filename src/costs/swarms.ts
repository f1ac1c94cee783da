import { sha256 } from '../core/json';
import { DAY_MS, HOUR_MS } from '../core/time';
import {
  type GroupMembership,
  type GroupName,
  parseMembership,
  readJoinKey,
} from '../domain/groups';
import type { LiveToken, TaskName } from '../domain/task';
import { mayJoin } from '../messages/grants';
import type { RedisClient } from '../redis/client';
import { luaScript } from '../redis/script';
import { readTask } from '../redis/taskRecord';

/*
 * A swarm is a root and everything that it fans out, at any depth, including joins. The root is a task, or an execution
 * without one. Each group stores its lineage when it is registered, so a request finds all of its ancestors with one read.
 * The total is kept in a ledger of its own (`Keys.swarm`), because the record of a root may expire before its swarm ends.
 */

/** A task as far as its swarm is concerned. */
export type SwarmTask = TaskName & Pick<LiveToken, 'fence' | 'since' | 'rights'>;

/** A task to which the usage of its descendants is added. */
export interface Ancestor extends TaskName {
  readonly fence: number;
  readonly fingerprint: string;
  /** The group that it is a child of. */
  readonly child?: GroupMembership | undefined;
}

export interface Lineage {
  readonly swarm: string;
  /** The lowest Max Cost per Swarm of the ancestors, in billionths of a dollar. */
  readonly limit?: number | undefined;
  /** Nearest first. A join is none: it continues the task that fanned out. */
  readonly ancestors: readonly Ancestor[];
}

/** The swarm of an LLM request, and what its budget needs. */
export interface Swarm extends Pick<Lineage, 'swarm' | 'limit'> {
  /** Set when the request is the root task's own. Until its first fan-out there is no ledger. */
  readonly root?: TaskName | undefined;
}

/** How long the ledger of an execution is kept after a request, ms. Most executions never fan out. */
const UNLIMITED_MS = HOUR_MS;
/** The same with a limit, and how long a ledger outlives the deadline of a group: longer than any retry or wait. */
const LIMITED_MS = 11 * DAY_MS;

const idOf = (...identity: readonly unknown[]): string =>
  sha256(JSON.stringify(identity)).slice(0, 32);

/** @param name as unique as an `Origin` */
export const swarmOfExecution = (name: string): string => idOf(name);

export function lowest(...limits: readonly (number | undefined)[]): number | undefined {
  const set = limits.filter((limit) => limit !== undefined);
  return set.length > 0 ? Math.min(...set) : undefined;
}

export const groupJoinedBy = ({ key, rights }: SwarmTask): GroupName | undefined =>
  mayJoin(rights) ? readJoinKey(key) : undefined;

/** Undefined for a group that is no longer kept, or that an earlier release registered. */
export async function readLineage(
  redis: RedisClient,
  name: GroupName | undefined,
): Promise<Lineage | undefined> {
  if (!name) return undefined;
  const [base = ''] = redis.keys.group(name.group);
  const [writer, lineage] = await redis.ask((client) => client.hmget(base, 'writer', 'lineage'));
  return lineage && writer?.startsWith(name.nonce) ? (JSON.parse(lineage) as Lineage) : undefined;
}

async function locate(redis: RedisClient, task: SwarmTask) {
  const record = await readTask(redis, task, 'membership', 'fingerprint', 'swarm', 'swarmLimit');
  const child = parseMembership(record.membership);
  const joined = groupJoinedBy(task);
  const lineage = await readLineage(redis, joined ?? child);
  const swarm = lineage?.swarm ?? record.swarm ?? idOf(task.queueId, task.key, task.since);
  return { record, child, isJoin: joined !== undefined, lineage, swarm };
}

/**
 * The swarm of a task that is about to make an LLM request.
 *
 * @param declared the request's own Max Cost per Swarm. It is recorded, so that it binds what the task fans out later
 */
export async function swarmOfTask(
  redis: RedisClient,
  task: SwarmTask,
  declared: number | undefined,
): Promise<Swarm> {
  const { record, lineage, swarm } = await locate(redis, task);
  if (declared !== undefined && declared < (record.swarmLimit ?? Infinity)) {
    await markSwarm(redis, task, '', declared);
  }
  const root = lineage ? undefined : { queueId: task.queueId, key: task.key };
  return { swarm, limit: lowest(lineage?.limit, record.swarmLimit), root };
}

/** The same for an execution without a task. */
export async function swarmOfRootExecution(
  redis: RedisClient,
  swarm: string,
  declared: number | undefined,
): Promise<Swarm> {
  const stored = await redis.ask((client) => client.hget(redis.keys.swarm(swarm), 'limit'));
  const limit = stored === null ? undefined : Number(stored);
  if (declared !== undefined && declared < (limit ?? Infinity)) {
    await updateLedger(redis, swarm, { keepMs: LIMITED_MS, limit: declared });
  }
  return { swarm, limit };
}

/**
 * The lineage of a new group. From now on the limit also binds the later requests of whoever fans out.
 *
 * @param starter a task, or the name of an execution without one
 * @param declared Max Cost per Swarm of the fan-out
 */
export async function startLineage(
  redis: RedisClient,
  starter: SwarmTask | string,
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
  const [swarm = own, rootCost] = await markSwarm(redis, starter, lineage ? '' : own, ownLimit);
  await updateLedger(redis, swarm, { keepMs, rootCost });
  const { queueId, key, fence } = starter;
  const self = { queueId, key, fence, fingerprint: record.fingerprint ?? '', child };
  const ancestors = isJoin && lineage ? lineage.ancestors : [self, ...(lineage?.ancestors ?? [])];
  return { swarm, limit: lowest(lineage?.limit, ownLimit), ancestors };
}

/** What a swarm has cost, in billionths of a dollar. */
export async function costOfSwarm(redis: RedisClient, { swarm, root }: Swarm): Promise<number> {
  const ledger = redis.keys.swarm(swarm);
  const [[cost, rootCost], own] = await Promise.all([
    redis.ask((client) => client.hmget(ledger, 'cost', 'root_cost')),
    root && readTask(redis, root, 'cost'),
  ]);
  return Math.max(Number(cost) + Number(rootCost), own?.cost ?? 0);
}

/** @param tracking for the estimate of an abandoned request, each step of which applies at most once */
export async function addToSwarm(
  redis: RedisClient,
  swarm: string,
  cost: number,
  tracking?: { readonly id: string; readonly step?: string },
): Promise<void> {
  const ledger = redis.keys.swarm(swarm);
  const { id = '', step = '' } = tracking ?? {};
  const keys = [ledger, `${ledger}:cost-estimate:${id}`];
  await redis.run(updateSwarmScript, keys, [UNLIMITED_MS, cost, '', '', step]);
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
  const { keepMs, rootCost = '', limit = '' } = update;
  await redis.run(updateSwarmScript, [redis.keys.swarm(swarm)], [keepMs, 0, rootCost, limit, '']);
}

async function markSwarm(
  redis: RedisClient,
  { queueId, key, fence }: SwarmTask,
  rootOf: string,
  limit: number | undefined,
): Promise<string[]> {
  const args = [String(fence), rootOf, limit ?? ''];
  return (await redis.run(markSwarmScript, [redis.keys.task(queueId, key)], args)) as string[];
}

const updateSwarmScript = luaScript(__dirname, 'updateSwarm');
const markSwarmScript = luaScript(__dirname, 'markSwarm');
