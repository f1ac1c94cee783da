import { ValidationError } from '../core/errors';
import { shellCommand } from '../core/commands';
import { deadQueueOf, type Delays, laneOf } from '../domain/names';
import type { BrokerSettings, ConsumerSettings } from '../domain/settings';
import type { RedisClient } from '../redis/client';
import { luaScript } from '../redis/script';
import { clusterOf, earlierName, type KnownClusters } from './clusters';
import { startFailureOf } from './startFailures';

type SharedSettings =
  | 'topology'
  | 'message'
  | 'prefetch'
  | 'taskTimeoutMs'
  | 'brokerTimeoutMs'
  | 'lanes'
  | 'deduplicationMs'
  | 'deadLetterPayloadMs';

/**
 * Settings of a consumer that `doctor`, `top` and `topology` compare with the servers, and that a replay follows.
 * `topology` has the name of its dead-letter queue.
 */
export interface RegisteredConsumerSettings extends Pick<ConsumerSettings, SharedSettings> {
  /** Highest level of the delay queues that it declares when it starts. */
  readonly maxDelayLevel: number;
  /** The delay queues that it uses; absent if it is of version 1.0. */
  readonly delays?: Delays;
  /** Name of the trigger's rate limit. Those of Rate-Limited Chat Models in its runs are not included. */
  readonly rateLimit?: string | undefined;
  /** Addresses at which it calls senders back; absent if it is of an older version. */
  readonly callbackUrls?: readonly string[] | undefined;
  /** The API clients that have a callback allowlist of their own. */
  readonly callbackClients?: readonly { name: string; urls: readonly string[] }[] | undefined;
  /** It debounces conversations; absent if it is of an older version. */
  readonly hasConversations?: boolean | undefined;
  /** The lanes that it may use as spill lanes; absent if it is of an older version. */
  readonly spillLanes?: LaneRange | undefined;
  /** It stores excerpts and titles of the input of tasks; absent if it is of an older version. */
  readonly storesInput?: boolean | undefined;
  /** 1 if failures are not retried; absent if it is of an older version. */
  readonly maxAttempts?: number | undefined;
  readonly hasTenantLimits?: boolean | undefined;
  /** Longest time from the first run of a task to its end, without waits at Wait nodes, ms. */
  readonly maxLifeMs: number;
  /** ISO time. */
  readonly startedAt: string;
}

export interface LaneRange {
  readonly first: number;
  readonly count: number;
}

/** A queue that is or was consumed with this Redis. */
export interface RegisteredQueue {
  readonly queueId: string;
  readonly queue: string;
  readonly vhost: string;
  readonly cluster: string;
  /** Id of the workflow that consumed it last. */
  readonly workflowId?: string | undefined;
  /** Settings of the consumer that started last; absent if it was of an older version. */
  readonly consumer?: RegisteredConsumerSettings | undefined;
  /** The queue that its trigger consumes instead. */
  readonly replacedBy?: string | undefined;
  /** How many lanes may have tasks. */
  readonly lanes: number;
  /** The last heartbeat of its consumers; absent if they were of version 1.0.0. */
  readonly report?: QueueReport | undefined;
}

/** The last heartbeat of the consumers of a queue. */
interface QueueReport {
  /** ms since 1970, by the clock of Redis. */
  readonly at: number;
  /** The queue is being consumed now. */
  readonly isNow: boolean;
}

/** Executions of a queue fail in a row, because a server that they need is unavailable. */
export interface KnownOutage {
  /** ISO time. */
  readonly since: string;
  readonly error: string;
}

export async function readOutage(
  redis: RedisClient,
  queueId: string,
): Promise<KnownOutage | undefined> {
  const text = await redis.ask((client) => client.get(redis.keys.outage(queueId)));
  return text === null ? undefined : (JSON.parse(text) as KnownOutage);
}

/** @returns how many lanes of a queue may have tasks: the highest number that was ever set */
export async function rememberLanes(
  redis: RedisClient,
  queueId: string,
  lanes: number,
): Promise<number> {
  return Number(await redis.run(rememberLanesScript, [redis.keys.lanes()], [queueId, lanes]));
}

const rememberLanesScript = luaScript(__dirname, 'rememberLanes');

/** Names of the queues that are or were consumed with this Redis, sorted. */
export async function consumedQueues(redis: RedisClient): Promise<string[]> {
  return [...new Set((await registeredQueues(redis)).map(({ queue }) => queue))].sort();
}

/**
 * The id of a queue, which is part of the Redis keys of its tasks.
 *
 * @throws ValidationError when no trigger has consumed this queue with this Redis, or several queues of this name are
 *   consumed
 */
export async function queueIdOfQueue(
  redis: RedisClient,
  queue: string,
  vhost?: string,
): Promise<string> {
  return (await registeredQueue(redis, queue, vhost)).queueId;
}

/** @throws ValidationError as `queueIdOfQueue` */
export async function registeredQueue(
  redis: RedisClient,
  queue: string,
  vhost?: string,
): Promise<RegisteredQueue> {
  const named = (await registeredQueues(redis)).filter(
    (one) => one.queue === queue && (vhost === undefined || one.vhost === vhost),
  );
  const [only, ...others] = consumedNow(named);
  if (only && others.length === 0) return only;
  if (!only) {
    const failure = await startFailureOf(redis, queue, vhost);
    if (failure) {
      const problem = `"${queue}" is unknown, because its trigger failed to start: ${failure.reason}`;
      throw new ValidationError('Queue', problem, failure.hint);
    }
    throw new ValidationError(
      'Queue',
      `"${queue}" was never consumed by an Agent Swarm Trigger with this Redis`,
      'Correct the name, or choose the credential of the trigger.',
    );
  }
  const all = [only, ...others];
  const where = all.map((one) => `"${one.vhost}" of ${one.cluster}`).join(', ');
  if (new Set(all.map((one) => one.vhost)).size === all.length) {
    throw new ValidationError(
      'Queue',
      `is consumed in several virtual hosts: ${where}`,
      'Enter one of them in Virtual Host.',
    );
  }
  throw new ValidationError(
    'Queue',
    `is consumed on several RabbitMQ servers: ${where}`,
    'Give one of them its own Redis Key Prefix, in the credential of all its nodes.',
  );
}

/**
 * The queues for which a name stands that several have. After RabbitMQ moved there are two: the one whose trigger
 * reports now is meant, else the one that reported last. Silence removes nothing, because the other one may be an
 * environment that is switched off. Several are left when several report, or when none ever did.
 */
function consumedNow<Q extends RegisteredQueue>(sameName: readonly Q[]): readonly Q[] {
  const reporting = sameName.filter(({ report }) => report?.isNow);
  if (reporting.length > 0) return reporting;
  const last = Math.max(...sameName.map(({ report }) => report?.at ?? 0));
  return last > 0 ? sameName.filter(({ report }) => report?.at === last) : sameName;
}

/** Without the queues that only were consumed before RabbitMQ moved. */
export function currentQueues<Q extends RegisteredQueue>(all: readonly Q[]): Q[] {
  const byName = new Map<string, Q[]>();
  for (const one of all) {
    const name = JSON.stringify([one.vhost, one.queue]);
    byName.set(name, [...(byName.get(name) ?? []), one]);
  }
  return [...byName.values()].flatMap(consumedNow);
}

/**
 * The queues of one RabbitMQ cluster. After it got a name, its triggers use the earlier one until they restart.
 *
 * @param reported the name that the cluster reports
 */
export function queuesOfCluster<Q extends RegisteredQueue>(
  all: readonly Q[],
  reported: string,
  hosts: BrokerSettings['hosts'],
  known: KnownClusters,
): Q[] {
  const name = clusterOf(reported, hosts, known);
  const earlier = earlierName(hosts, known);
  const own = all.filter(({ cluster }) => cluster === name);
  const isOwn = ({ queue, vhost }: Q) =>
    own.some((one) => one.queue === queue && one.vhost === vhost);
  return [...own, ...all.filter((one) => one.cluster === earlier && !isOwn(one))];
}

/** The queues that have a task or message with this key, or a conversation with this chat ID, sorted. */
export async function tasksNamed(redis: RedisClient, key: string): Promise<RegisteredQueue[]> {
  const known = await registeredQueues(redis);
  const { task, tenantWait, messageIndex, chatIndex } = redis.keys;
  const keysIn = (queueId: string) =>
    [task, tenantWait, messageIndex, chatIndex].map((name) => name(queueId, key));
  const found = await redis.ask((client) =>
    Promise.all(known.map(({ queueId }) => client.exists(keysIn(queueId)))),
  );
  return known
    .filter((_queue, at) => found[at] !== 0)
    .sort((one, other) => one.queue.localeCompare(other.queue));
}

/** All queues that are or were consumed with this Redis. */
export async function registeredQueues(redis: RedisClient): Promise<RegisteredQueue[]> {
  const { keys } = redis;
  const [all, lanes, reports, [seconds]] = await redis.ask((client) =>
    Promise.all([
      client.hgetall(keys.queues()),
      client.hgetall(keys.lanes()),
      client.hgetall(keys.queueReports()),
      client.time(),
    ]),
  );
  return Object.entries(all).map(([queueId, text]) => ({
    ...(JSON.parse(text) as Omit<RegisteredQueue, 'queueId' | 'lanes' | 'report'>),
    queueId,
    lanes: Number(lanes[queueId] ?? 0),
    report: readReport(reports[queueId], Number(seconds) * 1000),
  }));
}

/** Whether a trigger consumes this queue now; without a name, any queue. */
export async function isConsumed(redis: RedisClient, name?: string): Promise<boolean> {
  const all = await registeredQueues(redis);
  return all.some(({ queue, report }) => report?.isNow && (name === undefined || queue === name));
}

function readReport(text: string | undefined, now: number): QueueReport | undefined {
  if (text === undefined) return undefined;
  const at = Math.abs(Number(text));
  return { at, isNow: !text.startsWith('-') && now - at < HEARTBEAT_TIMEOUT_MS };
}

/** For people: how to move the tasks of a queue that its trigger has left. */
export function howToMove(from: string, to: string): string {
  const options = { 'dead-queue': from, to, all: true, yes: true } as const;
  return `To move them: ${shellCommand('agent-swarm dead-letters replay', [from], options)}`;
}

/** The command that lists the dead letters of a queue. */
export function listDeadLettersCommand(queue: string, deadQueue = deadQueueOf(queue)): string {
  const options = deadQueue === deadQueueOf(queue) ? {} : { 'dead-queue': deadQueue };
  return shellCommand('agent-swarm dead-letters list', [queue], options);
}

/** Notes that the trigger of a queue consumes another one now. A consumer that starts registers the queue anew. */
export async function replaceQueue(
  redis: RedisClient,
  { queueId, lanes: _lanes, report: _report, consumer, ...registered }: RegisteredQueue,
  replacedBy: string,
): Promise<void> {
  const { exchange: _exchange, ...topology } = consumer?.topology ?? {};
  const settings = consumer && { ...consumer, topology };
  const text = JSON.stringify({ ...registered, consumer: settings, replacedBy });
  await redis.ask((client) => client.hset(redis.keys.queues(), queueId, text));
}

/**
 * The queues that had the name of this queue before RabbitMQ moved, the latest first. Their tasks can still be looked
 * up.
 */
export async function earlierQueues(redis: RedisClient, queueId: string): Promise<string[]> {
  const all = await registeredQueues(redis);
  const own = all.find((one) => one.queueId === queueId);
  const isEarlier = ({ queue, vhost, report }: RegisteredQueue) =>
    queue === own?.queue && vhost === own.vhost && !report?.isNow;
  return all
    .filter((one) => one !== own && isEarlier(one))
    .sort((one, other) => (other.report?.at ?? 0) - (one.report?.at ?? 0))
    .map((one) => one.queueId);
}

/** The dead-letter queue of a queue. */
export const deadQueueBehind = ({ queue, consumer }: Pick<RegisteredQueue, 'queue' | 'consumer'>) =>
  consumer?.topology.deadQueue ?? deadQueueOf(queue);

/** The queues of a virtual host whose tasks are dead-lettered to this queue. */
export async function queuesBehind(
  redis: RedisClient,
  dead: string,
  vhost: string,
): Promise<string[]> {
  const known = currentQueues(await registeredQueues(redis)).filter(
    (one) => one.vhost === vhost && deadQueueBehind(one) === dead,
  );
  if (known.length > 0) return [...new Set(known.map(({ queue }) => queue))];
  const name = dead.replace(/\.dead$/, '');
  return deadQueueOf(name) === dead ? [name] : [];
}

/** Names of the dead-letter queue, and of the queues with tasks: the queue itself, then its lanes. */
export function queuesOf(known: RegisteredQueue): {
  readonly dead: string;
  readonly work: readonly string[];
} {
  const { queue, lanes } = known;
  const lanesOfQueue = Array.from({ length: lanes }, (_, lane) => laneOf(queue, lane));
  return { dead: deadQueueBehind(known), work: [queue, ...lanesOfQueue] };
}

/** The spill lanes that may have tasks. */
export function spillLanesOf(known: RegisteredQueue): readonly string[] {
  const [, ...lanes] = queuesOf(known).work;
  return lanes.slice(known.consumer?.spillLanes?.first ?? lanes.length);
}

/** How often a consumer reports that it consumes its queue, ms. */
const REPORT_EVERY_MS = 10_000;
/** A consumer that has not reported for so long has ended, ms. */
const HEARTBEAT_TIMEOUT_MS = 35_000;

/**
 * Registers the queue of a consumer, so that its tasks can be found by queue and key, and reports while it is consumed.
 * Nothing waits for that: when Redis is unavailable, the next report makes up for it.
 */
export class QueueReporter {
  private timer: NodeJS.Timeout | undefined;
  private isRegistered = false;
  /** The answer to the last report; undefined when there was none. Does not reject. */
  reported: Promise<string | undefined> = Promise.resolve(undefined);

  constructor(
    private readonly redis: RedisClient,
    private readonly queue: Omit<RegisteredQueue, 'lanes' | 'report'>,
  ) {}

  /** The queue is being consumed from now on. */
  begin(): void {
    this.pause();
    this.timer = setInterval(() => this.report(), REPORT_EVERY_MS).unref();
    this.report();
  }

  /** The connection is lost. */
  pause(): void {
    clearInterval(this.timer);
  }

  /** The consumer closes. */
  async end(): Promise<void> {
    this.pause();
    const last = await this.reported;
    if (last !== undefined) await this.run([last]).catch(() => undefined);
  }

  private report(): void {
    this.reported = this.register()
      .then(() => this.run([]))
      .catch(() => undefined);
  }

  private async register(): Promise<void> {
    const { queueId, ...rest } = this.queue;
    const key = this.redis.keys.queues();
    const text = JSON.stringify(rest);
    // Later only for a Redis that lost its data: another consumer of the queue may have registered other settings.
    await this.redis.ask((client) =>
      this.isRegistered ? client.hsetnx(key, queueId, text) : client.hset(key, queueId, text),
    );
    this.isRegistered = true;
  }

  private async run(last: readonly string[]): Promise<string> {
    const { redis, queue } = this;
    const args = [queue.queueId, ...last];
    return String(await redis.run(reportQueueScript, [redis.keys.queueReports()], args));
  }
}

const reportQueueScript = luaScript(__dirname, 'reportQueue');
