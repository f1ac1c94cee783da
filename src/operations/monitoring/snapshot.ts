import { isAgentSwarmError, UnavailableError, formatError } from '../../base/core/errors';
import { counted, sum } from '../../base/core/format';
import { withTimeout } from '../../base/core/timers';
import { lowest } from '../../base/core/values/numbers';
import type { LaneShortage } from '../../base/domain/events';
import type { RateLimitLimits, RateLimitState } from '../../base/domain/rateLimits';
import type { BrokerSettings, RedisSettings } from '../../base/domain/settings';
import type { WorkflowName } from '../../base/domain/task';
import {
  type BudgetUse,
  type ModelName,
  parseModel,
  splitAt,
  usagesIn,
} from '../../llm/costReports/report';
import {
  readCurrentBudgets,
  readPriceWarnings,
  readTimeZones,
  readToday,
} from '../../llm/costReports/today';
import type { StoredUsage, UsageReport } from '../../base/domain/usage';
import { type QueueHold, readHolds } from '../../engine/queues/queueHolds';
import { readQueueSnapshots } from '../../base/rabbitmq/brokerState';
import { ManagementApi } from '../../base/rabbitmq/managementApi';
import { RateLimits } from '../../llm/rateLimiter/rateLimits';
import { type RedisClient, withRedis } from '../../base/redis/client';
import { readFullest } from '../../base/redis/memory';
import { type KnownClusters, knownClusters } from '../../engine/queues/clusters';
import { type QueuePause, readPause } from '../../engine/queues/controls';
import { type MissingTopology, readMissingTopology } from '../../engine/queues/missingTopology';
import { type KnownOutage, readOutage } from '../../engine/queues/outage';
import {
  configuredOverflowQueuesOf,
  currentQueues,
  queuesOf,
  queuesOfCluster,
  registeredQueues,
  type RegisteredQueue,
  overflowQueuesOf,
} from '../../engine/queues/queues';
import { type QueueState, readQueueState } from '../../engine/queues/queueState';
import { readOverflowQueues } from '../../engine/queues/overflowQueues';
import { readStartFailures, type StartFailure } from '../../engine/queues/startFailures';
import { type CheckedWorkflow, readCheckedWorkflows } from '../../engine/queues/queueWorkflows';
import { readQueueMinutes } from './minutes';
import { type MissingInternal, readMissingInternals } from './missingInternals';
import { readResumeProblem, type ResumeProblem } from '../../engine/groups/resumeHealth';

/** Lifetime counters of a queue or rate limit, keyed by the field names that the Lua scripts write. */
export type LifetimeCounts = Readonly<Record<string, number>>;

/** Whether a data source (Redis, RabbitMQ or its management API) responded, with the error if it did not. */
export type SourceStatus =
  | { readonly ok: true }
  | {
      readonly ok: false;
      readonly error: string;
      /** Set if the server is needed, but not configured. */
      readonly isMissing?: true;
    };

type SourceResult<T> =
  { readonly ok: true; readonly value: T } | Extract<SourceStatus, { ok: false }>;

/** The current state of a queue. A measurement is undefined if the server that provides it is unavailable. */
export interface QueueSnapshot extends Pick<
  RegisteredQueue,
  'queueId' | 'queue' | 'vhost' | 'replacedBy'
> {
  /**
   * Ready messages in the queue and its lane queues (`<queue>.lane.<n>`). Use `waitingIn` to include tasks that
   * triggers hold back.
   */
  readonly ready?: number | undefined;
  /**
   * How many of the `ready` messages are in overflow queues. Tasks wait there while their tenant is at its limit or
   * another task with the same idempotency key is in progress.
   */
  readonly spilled?: number | undefined;
  /** Why waiting tasks could not be moved to an overflow queue. Set only if that happened in the last two minutes. */
  readonly overflowShortage?: LaneShortage | undefined;
  /** Name of the first overflow queue that RabbitMQ lacks. Set if `overflowShortage` is `not_declared`. */
  readonly missingOverflowQueue?: string | undefined;
  readonly consumers?: number | undefined;
  /**
   * Live state from Redis: the numbers of running, retrying and held-back tasks, and any streak of failed executions.
   */
  readonly now?: QueueState | undefined;
  /** Number of delivered but unacked messages. Available only through the management API. */
  readonly inFlight?: number | undefined;
  readonly deadQueue: string;
  readonly deadLetters?: number | undefined;
  /** The workflows that consume the queue. More than one workflow is usually a mistake. */
  readonly workflows?: readonly WorkflowName[];
  /** Those of the workflows in which the check of the worker has found a mistake. */
  readonly faulty?: readonly CheckedWorkflow[];
  /** False when RabbitMQ has no such queue. */
  readonly exists?: boolean | undefined;
  readonly outage?: KnownOutage | undefined;
  readonly holds?: readonly QueueHold[] | undefined;
  readonly paused?: QueuePause | undefined;
  /** Missing queues and exchanges that the trigger needs but is not allowed to declare. */
  readonly missing?: MissingTopology | undefined;
  /** Name of the rate limit that is configured in the queue's trigger. */
  readonly rateLimit?: string | undefined;
  /** Whether the trigger's rate limit, or any rate limit that the queue's executions use, is blocked or paused. */
  readonly isRateLimited?: boolean | undefined;
  /**
   * Estimated age of the oldest waiting task in seconds, or 0 if no task is waiting. The real age may be lower, because
   * tasks that are still in RabbitMQ are assumed to be as old as the most recently started task. See `ageOfOldest`.
   */
  readonly oldest?: number | undefined;
  readonly doneLastHour?: number | undefined;
  readonly counts: LifetimeCounts;
}

/**
 * Counts the tasks that are waiting to run: ready in RabbitMQ or held back by a trigger, excluding scheduled retries.
 * Undefined while RabbitMQ is unavailable.
 */
export const waitingIn = ({
  ready,
  now,
}: Pick<QueueSnapshot, 'ready' | 'now'>): number | undefined =>
  ready === undefined ? undefined : ready + (now?.heldBack ?? 0);

export type RateLimitFigures = RateLimitState<RateLimitLimits>;

export interface RateLimitSnapshot {
  readonly name: string;
  /** The display name; see `titlesOf`. */
  readonly title: string;
  readonly state: RateLimitFigures | undefined;
  readonly counts: LifetimeCounts;
}

/** Matches an auto-generated rate limit name: `<provider>:<model>:<hash of the API key>`. */
const OWN_NAME = /^([^:]+):(.+):([0-9a-f]{12})$/;

/** Extracts the model from an auto-generated rate limit name. Any other name is returned unchanged. */
export const modelOf = (name: string): string => OWN_NAME.exec(name)?.[2] ?? name;

/**
 * Maps rate limit names to display names. An auto-generated name is shortened to its model, with the provider and the
 * API key's hash added as needed to keep it unique.
 */
export function titlesOf(names: readonly string[]): ReadonlyMap<string, string> {
  const choices = names.map((name) => {
    const [, provider = '', model = name, hash = ''] = OWN_NAME.exec(name) ?? [];
    const about = `${model} (${provider.replaceAll('_', ' ')}`;
    return model === name ? [name] : [model, `${about})`, `${about}, ${hash.slice(0, 4)})`];
  });
  const counts = new Map<string, number>();
  for (const title of choices.flat()) counts.set(title, (counts.get(title) ?? 0) + 1);
  return new Map(
    names.map((name, at) => {
      const own = choices[at] ?? [];
      return [name, own.find((title) => counts.get(title) === 1) ?? own.at(-1) ?? name];
    }),
  );
}

type Span = 'minute' | 'day';

/**
 * Returns each per-minute or per-day limit together with its current usage. Of an entered limit and one that the
 * provider reports, the lower applies.
 */
export function usedLimits(state: RateLimitFigures, spans: readonly Span[] = ['minute', 'day']) {
  return spans.flatMap((span) => {
    const own = { ...state[span], total: state[span].input + state[span].output };
    return (['requests', 'input', 'output', 'total'] as const).flatMap((amount) => {
      const reported = span === 'minute' ? state.provider?.[amount] : undefined;
      const limit = lowest(state.limits[span][amount], reported?.limit);
      if (limit === undefined) return [];
      // The provider may count more: other programs with the same API key, or the longest possible response.
      const used = Math.max(own[amount], reported?.used ?? 0);
      const isReported = limit === reported?.limit;
      return [{ span, amount, limit, isReported, used, share: used / limit }];
    });
  });
}

export const fullestLimit = (state: RateLimitFigures, spans?: readonly Span[]) =>
  usedLimits(state, spans).sort((one, other) => other.share - one.share)[0];

export interface Snapshot {
  readonly at: Date;
  /** `rabbitmq` is undefined if only Redis is used (see `usesQueues`), and `management` without a Management URL. */
  readonly sources: {
    readonly redis: SourceStatus;
    readonly rabbitmq: SourceStatus | undefined;
    readonly management: SourceStatus | undefined;
  };
  readonly queues: readonly QueueSnapshot[];
  readonly rateLimits: readonly RateLimitSnapshot[];
  /** Lifetime LLM usage per queue and model. Requests made outside a task have an empty `queue` and `vhost`. */
  readonly models: readonly ModelSnapshot[];
  /** The time zone that defines `today`, taken from the most recent LLM request. Absent while Redis is unavailable. */
  readonly timeZone?: string | undefined;
  /** What LLM requests cost today. Absent before the first request. */
  readonly today?: UsageReport | undefined;
  /** Names the models that were priced today from an outdated price list. */
  readonly priceWarnings?: readonly string[] | undefined;
  /** The current daily and monthly budgets that are exhausted or nearly exhausted. */
  readonly budgets: readonly BudgetUse[];
  /** The `MAX_LISTED_BUDGETS` current budgets that are closest to their limits, however little they have spent. */
  readonly listedBudgets?: readonly BudgetUse[];
  /** The fraction of `maxmemory` that Redis uses. Absent without that limit. */
  readonly memoryShare?: number | undefined;
  /** Why executions that wait at Run in Parallel are not being resumed. */
  readonly resumeProblem?: ResumeProblem | undefined;
  /** Triggers that failed to start. Absent while Redis is unavailable. */
  readonly startFailures?: readonly StartFailure[];
  readonly missingInternals?: readonly MissingInternal[];
}

export interface ModelSnapshot extends Pick<QueueSnapshot, 'queue' | 'vhost'>, ModelName {
  readonly usage: StoredUsage;
}

/** The fraction of a budget or limit at which warnings start. */
export const BUDGET_SHARE = 0.8;

/** Thousands of tenants may each have a budget. */
export const MAX_LISTED_BUDGETS = 50;

/** Whether the installation has RabbitMQ or needs it. If not, it has only costs, budgets and rate limits. */
export const usesQueues = ({ sources }: Snapshot): boolean => sources.rabbitmq !== undefined;

/** Whether any workflow has used a rate limit or recorded a cost under this key prefix. */
export const hasUsage = ({ models, rateLimits }: Snapshot): boolean =>
  models.length + rateLimits.length > 0;

/**
 * Reads the state of all queues in the virtual host and of all rate limits. An unavailable server is reported in
 * `sources` instead of causing an error.
 *
 * @param broker undefined if only Redis is configured
 */
export async function collectSnapshot(
  redisSettings: RedisSettings,
  broker: BrokerSettings | undefined,
  { maxBudgets }: { readonly maxBudgets?: number } = {},
): Promise<Snapshot> {
  const at = new Date();
  const reading = withRedis(redisSettings, (client) =>
    readRedis(client, broker?.vhost, maxBudgets),
  );
  const redis = await sourceResultOf(withDeadline(reading, 'Redis'));
  const { registered, clusters, totals, ...others } = redis.ok ? redis.value : NO_FIGURES;
  const names = [
    ...registered.map(queuesOf).flatMap(({ dead, work }) => [dead, ...work]),
    ...registered.flatMap(wantedOverflowQueuesOf),
  ];
  const [rabbitmq, management] = await Promise.all([
    broker
      ? sourceResultOf(withDeadline(readQueueSnapshots(broker, names), 'RabbitMQ'))
      : missingBroker(registered),
    broker?.managementUrl ? sourceResultOf(readInFlight(broker)) : undefined,
  ]);
  const known = rabbitmq?.ok ? rabbitmq.value : undefined;
  const listed =
    broker && known
      ? queuesOfCluster(registered, known.broker.cluster, broker.hosts, clusters)
      : currentQueues(registered);
  const closed = new Set<string | undefined>(
    others.rateLimits
      .filter(({ state }) => state && (state.paused || state.blockedMs > 0))
      .map(({ name }) => name),
  );
  const readyIn = (queues: readonly string[]) =>
    sum(queues.map((name) => known?.queues.get(name)?.ready ?? 0));
  const byId = new Map(listed.map((one) => [one.queueId, one]));
  return {
    at,
    sources: {
      redis: sourceOf(redis),
      rabbitmq: rabbitmq && sourceOf(rabbitmq),
      management: management && sourceOf(management),
    },
    queues: listed.map((one): QueueSnapshot => {
      const { queueId, queue, vhost, replacedBy, recorded } = one;
      const { dead, work } = queuesOf(one);
      const own = known?.queues.get(queue);
      const depth = own && {
        ready: readyIn(work),
        spilled: readyIn(overflowQueuesOf(one)),
        consumers: own.consumers,
      };
      // Pick the fields explicitly to leave out the trigger's settings, because `top --json` prints the whole snapshot.
      return {
        queueId,
        queue,
        vhost,
        replacedBy,
        ...recorded,
        ...depth,
        missingOverflowQueue: wantedOverflowQueuesOf(one).find(
          (name) => known && !known.queues.has(name) && !known.hidden.has(name),
        ),
        inFlight: management?.ok
          ? sum(work.map((name) => management.value.get(name) ?? 0))
          : undefined,
        deadQueue: dead,
        deadLetters: known?.queues.get(dead)?.ready,
        exists: own ? true : !known || known.hidden.has(queue) ? undefined : false,
        rateLimit: one.consumer?.rateLimit,
        isRateLimited: [one.consumer?.rateLimit, ...recorded.now.rateLimits].some((name) =>
          closed.has(name),
        ),
        oldest: ageOfOldest({ ...recorded, ...depth }, at),
      };
    }),
    ...others,
    models: [...totals].flatMap(([name, usage]) => {
      const [id, model] = splitAt(name);
      const of = id === '' ? { queue: '', vhost: '' } : byId.get(id);
      return of ? [{ queue: of.queue, vhost: of.vhost, ...parseModel(model), usage }] : [];
    }),
  };
}

/** Reports RabbitMQ as missing if triggers have registered queues, whose problems would otherwise go unnoticed. */
function missingBroker(
  registered: readonly RegisteredQueue[],
): Extract<SourceStatus, { ok: false }> | undefined {
  const names = currentQueues(registered)
    .map(({ queue }) => queue)
    .sort();
  if (names.length === 0) return undefined;
  const queues = `${counted(names.length, 'queue')}, ${names.length > 1 ? 'such as ' : ''}"${names[0]}"`;
  const error = `RabbitMQ is not configured, but triggers that use this Redis have ${queues}.`;
  return { ok: false, error, isMissing: true };
}

/** Reads more from Redis to go with a snapshot. If that fails, the returned snapshot reports Redis as unavailable. */
export async function withDetails<T>(
  snapshot: Snapshot,
  settings: RedisSettings,
  read: (redis: RedisClient, queues: Snapshot['queues']) => Promise<T>,
): Promise<[snapshot: Snapshot, details?: T]> {
  const { queues, sources } = snapshot;
  if (!sources.redis.ok) return [snapshot];
  const redis = await sourceResultOf(withRedis(settings, (client) => read(client, queues)));
  return redis.ok ? [snapshot, redis.value] : [{ ...snapshot, sources: { ...sources, redis } }];
}

const sourceOf = (result: SourceResult<unknown>): SourceStatus =>
  result.ok ? { ok: true } : result;

/**
 * Returns the names of the overflow queues that a trigger is configured to use. The list is empty unless the trigger
 * has reported that an overflow queue is missing or forbidden.
 */
const wantedOverflowQueuesOf = (known: KnownQueue): string[] =>
  known.recorded.overflowShortage === 'not_declared' ? configuredOverflowQueuesOf(known) : [];

/**
 * Estimates the age of the oldest waiting task, in seconds. The estimate is based on delivered messages, so it needs a
 * consumer. Tasks that a trigger has set aside in a backlog are tracked separately, because newer tasks overtake them.
 */
function ageOfOldest(
  { ready, consumers, counts, now }: Pick<QueueSnapshot, 'ready' | 'consumers' | 'counts' | 'now'>,
  at: Date,
): number | undefined {
  const times = [now?.backlogSince ?? [], (ready && counts.last_sent) || []].flat();
  if (ready === 0 && times.length === 0) return 0;
  if (!consumers || times.length === 0) return undefined;
  return Math.max(0, (at.getTime() - Math.min(...times)) / 1000);
}

/** Converts an `AgentSwarmError`, such as an unavailable server, to a failed result. Any other error is rethrown. */
export async function sourceResultOf<T>(reading: Promise<T>): Promise<SourceResult<T>> {
  try {
    return { ok: true, value: await reading };
  } catch (error) {
    if (!isAgentSwarmError(error)) throw error;
    return { ok: false, error: formatError(error) };
  }
}

/**
 * Timeout for reading from one server, in ms. On a connection without heartbeats, a network that drops all packets
 * would otherwise hang the read forever.
 */
const DEADLINE_MS = 30_000;

async function withDeadline<T>(reading: Promise<T>, server: string): Promise<T> {
  const timeout = () =>
    new UnavailableError(
      'timeout',
      `${server} did not respond within ${DEADLINE_MS / 1000} s.`,
      'Check that the server is running and reachable.',
    );
  return await withTimeout(DEADLINE_MS, reading, timeout);
}

type KnownQueue = RegisteredQueue & { readonly recorded: Awaited<ReturnType<typeof readQueue>> };

interface RedisFigures extends Omit<Snapshot, 'at' | 'sources' | 'queues' | 'models'> {
  readonly registered: readonly KnownQueue[];
  readonly clusters: KnownClusters;
  /** Lifetime LLM usage, keyed by queue ID and model. */
  readonly totals: ReadonlyMap<string, StoredUsage>;
}

const NO_FIGURES: RedisFigures = {
  registered: [],
  clusters: {},
  rateLimits: [],
  totals: new Map(),
  budgets: [],
};

async function readRedis(
  redis: RedisClient,
  vhost: string | undefined,
  maxBudgets?: number,
): Promise<RedisFigures> {
  const { keys } = redis;
  const rateLimits = new RateLimits(redis);
  const queues = (await registeredQueues(redis)).filter(
    (one) => vhost === undefined || one.vhost === vhost,
  );
  const names = await rateLimits.names();
  const titles = titlesOf(names);
  const [timeZone] = await readTimeZones(redis);
  // An unreachable Cluster node must not hide what the other nodes report.
  const memory = await readFullest(redis).catch(() => undefined);
  return {
    memoryShare: memory?.limitName === 'maxmemory' ? memory.used / memory.limit : undefined,
    registered: await Promise.all(
      queues.map(async (one) => ({ ...one, recorded: await readQueue(redis, one.queueId) })),
    ),
    clusters: await knownClusters(redis),
    rateLimits: await Promise.all(
      names.map(async (name) => ({
        name,
        title: titles.get(name) ?? name,
        state: await rateLimits.state(name),
        counts: await readCounts(redis, keys.rateLimitCounts(name)),
      })),
    ),
    totals: usagesIn(await redis.ask((client) => client.hgetall(keys.costTotals()))),
    budgets: await readCurrentBudgets(redis, BUDGET_SHARE, maxBudgets),
    listedBudgets: await readCurrentBudgets(redis, 0, MAX_LISTED_BUDGETS),
    resumeProblem: await readResumeProblem(redis),
    startFailures: await readStartFailures(redis, vhost),
    missingInternals: await readMissingInternals(redis),
    timeZone,
    today: await readToday(redis, timeZone),
    priceWarnings: await readPriceWarnings(redis, timeZone),
  };
}

async function readQueue(redis: RedisClient, queueId: string) {
  const [counts, checked, outage, holds, now, missing, lanes, paused, hour] = await Promise.all([
    readCounts(redis, redis.keys.counts(queueId)),
    readCheckedWorkflows(redis, queueId),
    readOutage(redis, queueId),
    readHolds(redis, queueId),
    readQueueState(redis, queueId),
    readMissingTopology(redis, queueId),
    readOverflowQueues(redis, queueId),
    readPause(redis, queueId),
    readQueueMinutes(redis, queueId, 60),
  ]);
  const derived = { overflowShortage: lanes.shortage, doneLastHour: sum(hour.done) };
  const workflows = checked.map(({ workflow }) => workflow);
  const faulty = checked.filter(({ mistakes }) => mistakes.length > 0);
  return { counts, workflows, faulty, outage, holds, paused, now, missing, ...derived };
}

async function readCounts(redis: RedisClient, key: string): Promise<LifetimeCounts> {
  const all = await redis.ask((client) => client.hgetall(key));
  return Object.fromEntries(Object.entries(all).map(([name, text]) => [name, Number(text)]));
}

/** Reads the number of unacked messages from the management API, keyed by queue name. */
async function readInFlight(broker: BrokerSettings): Promise<ReadonlyMap<string, number>> {
  const api = new ManagementApi(broker);
  const found = new Map<string, number>();
  for (let page = 1; ; page += 1) {
    const { queues, last } = await api.queues({ page });
    for (const { name, unacked } of queues) if (unacked !== undefined) found.set(name, unacked);
    if (last) return found;
  }
}
