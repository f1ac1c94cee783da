import { randomUUID } from 'node:crypto';

import {
  type Amount,
  type Ask,
  type AskOptions,
  askSchema,
  type Constraint,
  type CreateResult,
  type EndResult,
  type ExtendResult,
  type RateLimitLimits,
  rateLimitNameSchema,
  type RateLimitOptions,
  rateLimitSchema,
  type RateLimitState,
  type ReportResult,
  type ReserveResult,
  type UsageOptions,
  usageSchema,
} from '../domain/rateLimits';
import { mask } from '../core/mask';
import type { ProviderLimits } from '../domain/reportedLimits';
import { readSettings } from '../core/validation';
import { truncate } from '../core/text';
import { Batcher } from '../redis/batcher';
import type { RedisClient, ScriptArgument } from '../redis/client';
import { luaScript, type Script } from '../redis/script';
import type { Reservation } from './reservation';

/** Reads the answer of `reserve.lua` for one call. */
function parseReserveResult(id: string, reply: readonly string[]): ReserveResult {
  const [kind, first = '', second = '', third = '', fourth] = reply;
  switch (kind) {
    case 'granted': {
      const reserved = toAmount([first, second, third].map(Number));
      return { kind, id, reserved, waited: fourth === '1' };
    }
    case 'wait':
      return {
        kind,
        constraint: first as Constraint,
        ms: Number(second),
        askAgainMs: Number(third),
      };
    case 'oversized':
      return {
        kind,
        constraint: first as Constraint,
        limit: Number(second),
        asked: Number(third),
      };
    case 'blocked':
      return { kind, ms: Number(first), ...(second !== '' && { reason: second }) };
    case 'warming_up':
      return { kind, ms: Number(first) };
    case 'paused':
    case 'unknown':
      return { kind };
    default:
      throw new Error(`Redis returned an unknown result: ${String(kind)}`);
  }
}

/** Reads the answer of `createRateLimit.lua`. */
function parseCreateResult([kind, warmUpMs]: readonly string[]): CreateResult {
  if (kind === 'created') return { kind, warmUpMs: Number(warmUpMs) };
  return { kind: kind as 'updated' | 'exists' };
}

/** Reads the answer of `readRateLimit.lua`; undefined when the rate limit does not exist. */
function parseState(reply: readonly string[]): RateLimitState<RateLimitLimits> | undefined {
  const [limits, ...figures] = reply;
  if (limits === undefined) return undefined;
  const numbers = figures.map(Number);
  const [input = 0, output = 0, calls = 0, waiting = 0, paused, blockedMs = 0, warmUpMs = 0] =
    numbers.slice(6);
  const window = numbers[13] ?? -1;
  const [reason, provider, lastReason, endedMs] = figures.slice(15);
  return {
    limits: rateLimitSchema.parse(JSON.parse(limits)),
    minute: toAmount(numbers),
    day: toAmount(numbers.slice(3)),
    reserved: { input, output },
    calls,
    ...(window >= 0 && { window }),
    waiting,
    paused: paused === 1,
    blockedMs,
    nextTryMs: numbers[14] ?? 0,
    ...(reason && { blockedReason: reason }),
    ...(lastReason && { lastBlock: { reason: lastReason, endedMs: Number(endedMs) } }),
    ...(provider && { provider: JSON.parse(provider) as RateLimitState<unknown>['provider'] }),
    warmUpMs,
  };
}

function toAmount([requests = 0, input = 0, output = 0]: readonly number[]): Amount {
  return { requests, input, output };
}

/** What rate limits need of a Redis client. */
export type RateLimitRedis = Pick<RedisClient, 'run' | 'ask' | 'keys'>;

/** Longest part of a provider's answer that is kept, in characters. */
const MAX_REASON = 300;

export interface BlockReason {
  /** What the provider answered. Secrets in it are masked. */
  readonly reason?: string;
  /** It has too much to do. Says nothing about the limit. */
  readonly overloaded?: boolean;
  /** What the answer says about its limits. */
  readonly provider?: ProviderLimits | undefined;
}

const MONTH_MS = 30 * 24 * 3_600_000;
/** How often this process notes that a queue or workflow uses a rate limit, ms. */
const USE_RECORD_INTERVAL_MS = 3_600_000;
/** How often a waiting call notes that it waits, ms. The note lasts three times as long. */
export const WAIT_RECORD_INTERVAL_MS = 10_000;

/** Reservations made by one script. It blocks Redis while it runs, so it must be short. */
const MAX_PER_SCRIPT = 50;

/**
 * The rate limits in one Redis. Every method can be repeated safely, for example after a lost connection. Every method
 * throws an UnavailableError while Redis is unavailable, and a ValidationError for values out of range.
 */
export class RateLimits {
  /** Rate limits that this process has seen. When one of them is missing later, Redis has lost it. */
  private readonly seen = new Set<string>();
  /** By name and node: the limits that the node states, as JSON. */
  private readonly applied = new Map<string, string>();
  private readonly recordedAt = new Map<string, number>();
  private readonly batchers = new Map<string, Batcher<Ask, ReserveResult>>();

  constructor(private readonly redis: RateLimitRedis) {}

  /**
   * @param options.ifThere `keep` the limits of an existing rate limit, or `update` them; either way its usage stays
   * @param options.skipWarmUp grants calls at once. Use it only when no call was made under these limits for a
   *   minute. Otherwise a rate limit that may have been lost grants nothing for as long as the provider may still count
   *   earlier calls
   */
  async create(
    name: string,
    limits: RateLimitOptions,
    options: { readonly ifThere: 'keep' | 'update'; readonly skipWarmUp?: boolean },
  ): Promise<CreateResult> {
    const { keys } = this.redis;
    readSettings(rateLimitNameSchema, name);
    const text = JSON.stringify(readSettings(rateLimitSchema, limits));
    // In a Cluster this list is on another node, so it may still know a rate limit that its own node has lost.
    const known = await this.redis.ask((client) => client.sismember(keys.rateLimits(), name));
    const lost = this.seen.has(name) || known === 1;
    const knowledge = options.skipWarmUp ? 'new' : lost ? 'lost' : 'unsure';
    const reply = await this.call(createRateLimitScript, name, [text, options.ifThere, knowledge]);
    await openCounts(this.redis, keys.rateLimitCounts(name));
    if (known === 0) await this.redis.ask((client) => client.sadd(keys.rateLimits(), name));
    return parseCreateResult(reply as string[]);
  }

  /** Names of all rate limits, sorted. */
  async names(): Promise<string[]> {
    const { keys } = this.redis;
    return (await this.redis.ask((client) => client.smembers(keys.rateLimits()))).sort();
  }

  /**
   * Names of the rate limits that models used in the last month, in executions of the tasks of a queue. Empty when only
   * processes of version 1.0 ran them.
   */
  async ofQueue(queueId: string): Promise<string[]> {
    const key = this.redis.keys.queueRateLimits(queueId);
    return await this.redis.ask((client) => client.smembers(key));
  }

  /** The same for a workflow, also of other installations that have a workflow with this id. */
  async ofWorkflow(workflowId: string): Promise<string[]> {
    const key = this.redis.keys.workflowRateLimits(workflowId);
    return await this.redis.ask((client) => client.smembers(key));
  }

  /** Those of the given rate limits that executions of the tasks of a queue wait for now. */
  async waitedFor(queueId: string, names: readonly string[]): Promise<string[]> {
    if (names.length === 0) return [];
    const keys = names.map((name) => this.redis.keys.rateLimitWait(queueId, name));
    const found = await this.redis.ask((client) => client.mget(keys));
    return names.filter((_name, at) => found[at] !== null);
  }

  /**
   * Gives a rate limit the limits that a node states: when this process first sees them, and when they change there.
   *
   * @param node its id
   */
  async apply(name: string, limits: RateLimitLimits, node: string): Promise<void> {
    const [key, text] = [`${name}\n${node}`, JSON.stringify(limits)];
    if (this.applied.get(key) === text) return;
    await this.create(name, limits, { ifThere: 'update' });
    this.applied.set(key, text);
  }

  /** Notes that a model uses a rate limit, so that the trigger takes only as many tasks as it can serve. */
  async addToQueue(queueId: string, name: string): Promise<void> {
    await this.addTo(this.redis.keys.queueRateLimits(queueId), name);
  }

  /** The same for triggers of version 1.0. */
  async addToWorkflow(workflowId: string, name: string): Promise<void> {
    await this.addTo(this.redis.keys.workflowRateLimits(workflowId), name);
  }

  /** Notes that an execution of a task of this queue waits for a rate limit. To be repeated every `WAIT_RECORD_INTERVAL_MS`. */
  async noteWait(queueId: string, name: string): Promise<void> {
    const { keys } = this.redis;
    const [key, all] = [keys.rateLimitWait(queueId, name), keys.queueRateLimits(queueId)];
    await this.atMostEvery(WAIT_RECORD_INTERVAL_MS / 2, key, async () => {
      const waitMs = 3 * WAIT_RECORD_INTERVAL_MS;
      // The name, too: Redis may have lost it.
      await this.redis.ask((client) =>
        client.multi().set(key, 1, 'PX', waitMs).sadd(all, name).pexpire(all, MONTH_MS).exec(),
      );
    });
  }

  /** Sends the calls of one turn of the event loop together. Calls with the same id share one reservation. */
  async reserve(name: string, ask: AskOptions): Promise<ReserveResult> {
    const entry = readSettings(askSchema, ask);
    const batcher =
      this.batchers.get(name) ??
      new Batcher<Ask, ReserveResult>((asks) => this.reserveAll(name, asks), MAX_PER_SCRIPT);
    this.batchers.set(name, batcher);
    const result = await batcher.call(entry);
    if (result.kind !== 'unknown' && !this.seen.has(name)) {
      this.seen.add(name);
      // A rate limit of an older version has no counts yet. No need to wait for them.
      openCounts(this.redis, this.redis.keys.rateLimitCounts(name)).catch(() => undefined);
    }
    return result;
  }

  /** Creates the rate limit first when it does not exist: at its first use, or when Redis has lost it. */
  async reserveOrCreate(
    name: string,
    ask: AskOptions,
    limits: RateLimitOptions,
  ): Promise<ReserveResult> {
    const result = await this.reserve(name, ask);
    if (result.kind !== 'unknown') return result;
    await this.create(name, limits, { ifThere: 'keep' });
    return await this.reserve(name, ask);
  }

  /** Renews reservations of one rate limit. */
  async extend(name: string, reservations: readonly Reservation[]): Promise<ExtendResult[]> {
    if (reservations.length === 0) return [];
    return (await this.call(extendReservationScript, name, [
      Math.max(...reservations.map(({ leaseMs }) => leaseMs)),
      ...reservations.flatMap(({ id, tenant, reserved: { requests, input, output } }) => [
        id,
        tenant,
        requests,
        input,
        output,
      ]),
    ])) as ExtendResult[];
  }

  /** Ends the reservation of a call that was sent, and charges what the call used. */
  async reconcile(reservation: Reservation, usage: UsageOptions = {}): Promise<EndResult> {
    const read = readSettings(usageSchema, usage);
    const { requests = '', input = '', output = '', ok, refused, provider } = read;
    const result = refused ? 'refused' : ok ? 'good' : 'failed';
    const { rateLimit, id, tenant, learn, reserved } = reservation;
    const [reply] = (await this.call(
      reconcileReservationScript,
      rateLimit,
      [
        id,
        tenant,
        reserved.input,
        reserved.output,
        requests,
        input,
        output,
        result,
        provider ? JSON.stringify(provider) : '',
      ],
      [this.learnedKey(rateLimit, learn)],
    )) as string[];
    return reply as EndResult;
  }

  /**
   * Adds the usage of one call to the reservation of a run that makes several. The sum is charged at the end of the
   * reservation.
   *
   * @param id of the reservation
   * @param call id of the call: reported twice, it is added once
   */
  async report(name: string, id: string, call: string, used: UsageOptions): Promise<ReportResult> {
    const { requests = 0, input = 0, output = 0 } = readSettings(usageSchema, used);
    const args = [id, call, requests, input, output];
    return (await this.call(reportUsageScript, name, args)) as ReportResult;
  }

  /** Ends a reservation whose call was surely not sent, or gives up waiting for one. */
  async release(name: string, id: string): Promise<EndResult> {
    const [reply] = (await this.call(releaseReservationScript, name, [id])) as string[];
    return reply as EndResult;
  }

  /**
   * Blocks all calls after the provider has refused one. The reservation of the call must be reconciled as well. During
   * a block of more than a minute, single calls try, and the first success ends it.
   *
   * @param ms how long the provider asks to wait; by default the rate limit chooses
   * @param id of the call's reservation, or a new one: the same refusal counts once
   * @returns ms until the block ends; undefined when the rate limit does not exist
   */
  async block(
    name: string,
    ms?: number,
    id: string = randomUUID(),
    { reason = 'the provider asks to wait', overloaded = false }: BlockReason = {},
  ): Promise<number | undefined> {
    const wait = ms === undefined ? '' : Math.max(0, Math.ceil(ms));
    const args = [wait, id, truncate(mask(reason), MAX_REASON), overloaded ? 1 : ''];
    const left = Number(await this.call(blockRateLimitScript, name, args));
    return left < 0 ? undefined : left;
  }

  /** @returns whether the rate limit exists */
  async setPaused(name: string, to: 'pause' | 'resume' | 'unblock'): Promise<boolean> {
    return Number(await this.call(pauseRateLimitScript, name, [to])) === 1;
  }

  async state(name: string): Promise<RateLimitState<RateLimitLimits> | undefined> {
    return parseState((await this.call(readRateLimitScript, name, [])) as string[]);
  }

  private async addTo(key: string, name: string): Promise<void> {
    await this.atMostEvery(USE_RECORD_INTERVAL_MS, `${key}\n${name}`, async () => {
      await this.redis.ask((client) =>
        client.multi().sadd(key, name).pexpire(key, MONTH_MS).exec(),
      );
    });
  }

  /** Many calls of this process note the same. */
  private async atMostEvery(ms: number, what: string, note: () => Promise<void>): Promise<void> {
    if (performance.now() - (this.recordedAt.get(what) ?? -Infinity) < ms) return;
    this.recordedAt.set(what, performance.now());
    try {
      await note();
    } catch (error) {
      this.recordedAt.delete(what);
      throw error;
    }
  }

  private async reserveAll(name: string, asks: readonly Ask[]): Promise<ReserveResult[]> {
    const replies = (await this.call(
      reserveScript,
      name,
      asks.flatMap((ask) => [
        ask.id,
        ask.tenant,
        ask.begun ? 1 : 0,
        ask.requests,
        ask.input,
        ask.output,
        ask.outputOnArrival ?? ask.output,
        ask.leaseMs,
        ask.most,
        ask.behind,
      ]),
      asks.map(({ learn }) => this.learnedKey(name, learn)),
    )) as string[][];
    return asks.map(({ id }, index) => parseReserveResult(id, replies[index] ?? []));
  }

  /** A script needs a key for each call. Calls that learn nothing get the key of the rate limit. */
  private learnedKey(name: string, kind: string): string {
    const { keys } = this.redis;
    return kind === '' ? (keys.rateLimit(name)[0] as string) : keys.learned(name, kind);
  }

  private async call(
    script: Script,
    name: string,
    args: readonly ScriptArgument[],
    more: readonly string[] = [],
  ): Promise<unknown> {
    const { keys } = this.redis;
    const all = [...keys.rateLimit(name), ...more, keys.rateLimitMinutes(name)];
    return await this.redis.run(script, all, args);
  }
}

const blockRateLimitScript = luaScript(__dirname, 'blockRateLimit');
const createRateLimitScript = luaScript(__dirname, 'createRateLimit');
const reportUsageScript = luaScript(__dirname, 'reportUsage');
const readRateLimitScript = luaScript(__dirname, 'readRateLimit');
const pauseRateLimitScript = luaScript(__dirname, 'pauseRateLimit');
const extendReservationScript = luaScript(__dirname, 'extendReservation');
export const reconcileReservationScript = luaScript(__dirname, 'reconcileReservation');
const releaseReservationScript = luaScript(__dirname, 'releaseReservation');
export const reserveScript = luaScript(__dirname, 'reserve');

/** Creates the hash in which the scripts of a rate limit count, if it does not exist. */
async function openCounts(redis: Pick<RedisClient, 'ask'>, key: string): Promise<void> {
  await redis.ask((client) => client.hsetnx(key, 'since', Date.now()));
}
