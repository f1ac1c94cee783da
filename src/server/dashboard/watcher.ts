import { ALERT_TYPES, monitorSchema } from '../../monitoring/settings';
import type { BrokerSettings, RedisSettings } from '../../domain/settings';
import { HOUR_MS, currentTime } from '../../core/time';
import { browse, type CauseCount } from '../../deadLetters/browse';
import { type AlertCheck, checkRules } from '../../monitoring/alertRules';
import { readMissingInternals } from '../../monitoring/missingInternals';
import { collectSnapshot, type QueueSnapshot, type Snapshot } from '../../monitoring/snapshot';
import { type RedisClient, withRedis, withRedisOf } from '../../redis/client';

/** Something that needs a person. */
export interface Problem extends Omit<AlertCheck, 'alert'> {
  /**
   * `failing`: the last executions failed, and their tasks are retried. `missing_internal`: a feature is off in this n8n
   * version.
   */
  readonly alert: AlertCheck['alert'] | 'failing' | 'missing_internal';
  /** When this server saw it first. */
  readonly since: Date;
  /** The most frequent cause of dead letters, or the last error. */
  readonly cause?: CauseCount | undefined;
}

interface DeadLetters {
  /** What has to change before they are counted again. */
  readonly version: string;
  /** Tasks that a person stopped, who may replay them. They are no problem. */
  readonly stopped: number;
  readonly topCause: CauseCount | undefined;
}

export interface Status {
  readonly snapshot: Snapshot;
  /** The most urgent first. */
  readonly problems: readonly Problem[];
  /** Counts of the last hour, by the id of the queue. Empty while Redis is unavailable. */
  readonly queueHours: ReadonlyMap<string, QueueHour>;
  /** By the id of the queue. */
  readonly deadLetters: ReadonlyMap<string, DeadLetters | undefined>;
  readonly rateLimitHours: ReadonlyMap<string, RateLimitHour>;
  readonly deadLetterCount?: number;
  readonly runningSwarms?: number;
}

type QueueHour = Awaited<ReturnType<typeof readQueueMinutes>>;
type RateLimitHour = Awaited<ReturnType<typeof readRateLimitMinutes>>;

/** A look is shown to everybody for this long, ms, and 20 times as long as it took. */
const REFRESH_MS = 4000;
const REFRESH_SHARE = 20;
/** With more dead letters their causes are only counted on their own page. */
const MAX_COUNTED = 10_000;

const MINUTES = 60;

const SETTINGS = monitorSchema.parse({ watch: [...ALERT_TYPES] });
/** Servers first, then what stops tasks, then what only slows them down. */
const URGENCY = [
  ...[
    '_unavailable',
    'missing_internal',
    'topology_missing',
    'no_consumers',
    'resume_failed',
    'outage',
    'budget_used_up',
    'dead_letters',
    'failing',
  ],
  ...['stalled', '_blocked'],
];

/** So many executions have to fail in a row while others succeeded within the hour: single ones fail now and then. */
const MIN_FAILURES = 3;

/** Looks at all queues and rate limits, once for all people who have the page open. */
export class Watcher {
  private refreshing: Promise<Status> | undefined;
  private freshUntil = 0;
  private before: Snapshot | undefined;
  private since = new Map<string, Date>();
  private readonly deadLetters = new Map<string, DeadLetters>();

  constructor(
    private readonly broker: BrokerSettings,
    private readonly redis: RedisSettings,
  ) {}

  async status(): Promise<Status> {
    if (this.refreshing && performance.now() < this.freshUntil) return await this.refreshing;
    const startedAt = performance.now();
    this.freshUntil = Infinity;
    this.refreshing = this.refresh().finally(() => {
      const now = performance.now();
      this.freshUntil = now + Math.max(REFRESH_MS, REFRESH_SHARE * (now - startedAt));
    });
    return await this.refreshing;
  }

  async recent(): Promise<Status | undefined> {
    return await this.status();
  }

  invalidate(): void {
    this.freshUntil = 0;
  }

  private async refresh(): Promise<Status> {
    const snapshot = await collectSnapshot(this.redis, this.broker);
    const earlier = { snapshot: this.before, notes: new Map<string, string>() };
    this.before = snapshot;
    const { at: now, queues } = snapshot;
    const hours = await this.readHours(snapshot);
    const withDeadLetters = queues.filter((queue) => queue.deadLetters);
    const counted = await Promise.all(withDeadLetters.map((queue) => this.countDeadLetters(queue)));
    const deadLetters = new Map(withDeadLetters.map(({ queueId }, at) => [queueId, counted[at]]));
    const deadLettersOf = ({ queueId }: QueueSnapshot) => deadLetters.get(queueId);

    const found = [
      ...checkRules(snapshot, SETTINGS, earlier),
      ...(await this.missingInternals(snapshot)),
    ]
      .filter(({ condition }) => condition === 'problem')
      .map((check) => ({ ...check, since: this.since.get(check.id) ?? now }));
    this.since = new Map(found.map(({ id, since }) => [id, since]));
    // The others are shown at once: a person is looking.
    const lasting = found.filter(({ since, beginMs = 0 }) => +now - +since >= beginMs);
    const problems = lasting.flatMap((check): Problem[] => {
      const queue = queues.find((one) => one.queue === check.name);
      if (check.alert !== 'dead_letters' || !queue) return [check];
      const { stopped = 0, topCause: cause } = deadLettersOf(queue) ?? {};
      const value = (check.value ?? 0) - stopped;
      return value > 0 ? [{ ...check, value, cause }] : [];
    });
    for (const queue of queues) {
      const hour = hours.queueHours.get(queue.queueId);
      problems.push(...failing(queue, hour, deadLettersOf(queue)?.topCause));
    }
    const urgency = ({ alert }: Problem) => {
      const at = URGENCY.findIndex((part) => alert.endsWith(part));
      return at < 0 ? URGENCY.length : at;
    };
    problems.sort((one, other) => urgency(one) - urgency(other));
    return { snapshot, problems, deadLetters, ...hours };
  }

  private async missingInternals({ sources }: Snapshot): Promise<Omit<Problem, 'since'>[]> {
    // An unavailable Redis is a problem of its own.
    if (!sources.redis.ok) return [];
    const reports = await withRedis(this.redis, readMissingInternals).catch(() => []);
    return reports.map(({ message, hint }) => ({
      id: `missing_internal::${message}`,
      alert: 'missing_internal',
      of: 'server',
      name: 'n8n',
      vhost: this.broker.vhost,
      condition: 'problem',
      text: message,
      hint,
    }));
  }

  private async readHours({
    queues,
    rateLimits,
  }: Snapshot): Promise<Pick<Status, 'queueHours' | 'rateLimitHours'>> {
    const [queueHours, rateLimitHours] = await withRedis(this.redis, (client) =>
      Promise.all([
        hoursOf(
          queues.map(({ queueId }) => queueId),
          (id) => readQueueMinutes(client, id, MINUTES),
        ),
        hoursOf(
          rateLimits.map(({ name }) => name),
          (name) => readRateLimitMinutes(client, name, MINUTES),
        ),
      ]),
    ).catch(() => [new Map(), new Map()] as const);
    return { queueHours, rateLimitHours };
  }

  /** Counted again when some came or went. */
  private async countDeadLetters({ deadQueue, deadLetters = 0, counts }: QueueSnapshot) {
    const counted = Object.entries(counts).filter(([name]) => name.startsWith('dead:'));
    const version = JSON.stringify([deadLetters, counted]);
    const known = this.deadLetters.get(deadQueue);
    if (known?.version === version || deadLetters > MAX_COUNTED) return known;
    const source = { broker: this.broker, queue: deadQueue, withRedis: withRedisOf(this.redis) };
    const found = await browse(source, { limit: 0 }).catch(() => undefined);
    if (!found) return known;
    const { causes, reason } = found.groups;
    const topCause = causes.find(({ cause }) => !cause.endsWith('(canceled_by_user)'));
    const now = { version, stopped: reason.canceled_by_user ?? 0, topCause };
    this.deadLetters.set(deadQueue, now);
    return now;
  }
}

/** Nothing unless the last executions of a queue failed, its tasks go on, and no other problem of it says why. */
function failing(
  { queue, vhost, now, ready = 0, outage }: QueueSnapshot,
  hour: QueueHour | undefined,
  known: CauseCount | undefined,
): Problem[] {
  const { running = 0, retrying = 0, heldBack = 0 } = now ?? {};
  if (!now?.failing || running + retrying + heldBack + ready === 0) return [];
  const { count, since, error } = now.failing;
  const hasSuccess = hour?.done.some((done) => done > 0) ?? false;
  const isKnown = outage !== undefined || Date.parse(known?.last ?? '') >= since.getTime();
  if (isKnown || (hasSuccess && count < MIN_FAILURES)) return [];
  const about = { id: `failing::${queue}`, alert: 'failing', of: 'queue', name: queue } as const;
  const text = `${count === 1 ? 'The last attempt' : `The last ${count} attempts`} of "${queue}" failed.`;
  const cause = { cause: error, count, first: since.toISOString(), last: null };
  const hint = 'Each task is tried again, and kept as a dead letter when its attempts are used up.';
  return [{ ...about, vhost, condition: 'problem', text, hint, since, cause }];
}

async function hoursOf<Hour>(
  names: readonly string[],
  read: (name: string) => Promise<Hour>,
): Promise<ReadonlyMap<string, Hour>> {
  return new Map(await Promise.all(names.map(async (name) => [name, await read(name)] as const)));
}

/**
 * What happened to the tasks of a queue in each of the last minutes: tasks done or canceled, failed attempts that are retried,
 * and dead-lettered tasks. The oldest first; the last one is the current minute.
 *
 * @param minutes 1 to 1440
 */
export async function readQueueMinutes(redis: RedisClient, queueId: string, minutes = 1440) {
  const read = await readMinutes(redis, minutes, (at) => redis.keys.queueMinutes(queueId, at));
  return {
    done: read('done'),
    canceled: read('canceled'),
    retried: read('retried'),
    deadLettered: read('dead'),
  };
}

/** The same for a rate limit: calls granted, tokens used, and calls that the provider refused. */
export async function readRateLimitMinutes(redis: RedisClient, name: string, minutes = 1440) {
  const read = await readMinutes(redis, minutes, (at) => redis.keys.rateLimitMinutes(name, at));
  const tokens = { inputTokens: read('used:i'), outputTokens: read('used:o') };
  return { requests: read('granted'), ...tokens, refused: read('pushed_back') };
}

/** @returns the counts with a name that `shared/minutes.lua` writes, with 0 where nothing happened */
async function readMinutes(redis: RedisClient, minutes: number, keyAt: (ms: number) => string) {
  const first = Math.floor(currentTime() / 60_000) - minutes + 1;
  const hours = Array.from({ length: Math.ceil(minutes / 60) + 1 }, (_, hour) =>
    keyAt(first * 60_000 + hour * HOUR_MS),
  );
  const found = await redis.ask((client) => Promise.all(hours.map((key) => client.hgetall(key))));
  const counts = new Map(found.flatMap((hour) => Object.entries(hour)));
  return (name: string): readonly number[] =>
    Array.from({ length: minutes }, (_, at) => Number(counts.get(`${first + at}:${name}`) ?? 0));
}
