import { randomUUID } from 'node:crypto';

import { memoize } from '../../base/core/maps';
import type { LimitsOwner, ModelNode, ModelOwner, OwnedLimits } from './limitOwners';
import {
  type Amount,
  type Ask,
  type AskOptions,
  askSchema,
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
} from '../../base/domain/rateLimits';
import { mask } from '../../base/core/mask';
import type { ProviderLimits } from '../../base/domain/reportedLimits';
import { readSettings } from '../../base/core/validation';
import { truncate } from '../../base/core/text';
import { Batcher } from '../../base/redis/batcher';
import type { RedisClient } from '../../base/redis/client';
import type { Reservation } from './reservation';
import {
  type AmountReply,
  blockRateLimitScript,
  createRateLimitScript,
  extendReservationScript,
  pauseRateLimitScript,
  readOwnersScript,
  readRateLimitScript,
  reconcileReservationScript,
  releaseReservationScript,
  removeLimitsScript,
  reportUsageScript,
  type ReserveReply,
  reserveScript,
  type StateReply,
} from './scripts';

/** Parses the reply of `reserve.lua` for one request. */
function parseReserveResult(id: string, reply: ReserveReply | undefined): ReserveResult {
  switch (reply?.[0]) {
    case 'granted': {
      const [kind, requests, input, output, waited] = reply;
      return { kind, id, reserved: toAmount([requests, input, output]), waited: waited === '1' };
    }
    case 'wait': {
      const [kind, constraint, ms, askAgainMs] = reply;
      return { kind, constraint, ms: Number(ms), askAgainMs: Number(askAgainMs) };
    }
    case 'oversized': {
      const [kind, constraint, limit, asked] = reply;
      return { kind, constraint, limit: Number(limit), asked: Number(asked) };
    }
    case 'blocked': {
      const [kind, ms, reason] = reply;
      return { kind, ms: Number(ms), ...(reason !== '' && { reason }) };
    }
    case 'warming_up': {
      const [kind, ms] = reply;
      return { kind, ms: Number(ms) };
    }
    case 'paused':
    case 'unknown':
      return { kind: reply[0] };
    default:
      throw new Error(`Redis returned an unknown result: ${String(reply?.[0])}`);
  }
}

/** Parses the reply of `readRateLimit.lua`. */
function parseState([
  limits,
  minute,
  day,
  input,
  output,
  calls,
  waiting,
  paused,
  blockedMs,
  warmUpMs,
  window,
  nextTryMs,
  reason,
  provider,
  lastReason,
  endedMs,
]: StateReply): RateLimitState<RateLimitLimits> {
  return {
    limits: rateLimitSchema.parse(JSON.parse(limits)),
    minute: toAmount(minute),
    day: toAmount(day),
    reserved: { input: Number(input), output: Number(output) },
    calls: Number(calls),
    ...(Number(window) >= 0 && { window: Number(window) }),
    waiting: Number(waiting),
    paused: paused === '1',
    blockedMs: Number(blockedMs),
    nextTryMs: Number(nextTryMs),
    ...(reason && { blockedReason: reason }),
    ...(lastReason && { lastBlock: { reason: lastReason, endedMs: Number(endedMs) } }),
    ...(provider && { provider: JSON.parse(provider) as RateLimitState<unknown>['provider'] }),
    warmUpMs: Number(warmUpMs),
  };
}

function toAmount([requests, input, output]: AmountReply): Amount {
  return { requests: Number(requests), input: Number(input), output: Number(output) };
}

/** The subset of the Redis client that `RateLimits` uses. */
export type RateLimitRedis = Pick<RedisClient, 'run' | 'ask' | 'keys'>;

/** Maximum stored length of a provider's error message, in characters. */
const MAX_REASON = 300;

export interface BlockReason {
  /** The provider's error message. Secrets are masked before it is stored. */
  readonly reason?: string;
  /** Whether the provider is overloaded. Unlike a rate limit error, this does not lower the adaptive limits. */
  readonly overloaded?: boolean;
  /** The limits reported in the error response's headers. */
  readonly provider?: ProviderLimits | undefined;
}

export interface CreateOptions {
  /** Whether to `keep` or `update` the limits of an existing rate limit. Its usage is always kept. */
  readonly ifThere: 'keep' | 'update';
  /** Grants requests immediately. Safe only if no request was made in the last minute. */
  readonly skipWarmUp?: boolean;
  readonly owner?: LimitsOwner | undefined;
  /** Whether a new rate limit starts paused. */
  readonly paused?: boolean;
}

/** The limits with which a model node has made a request, as JSON, or undefined if it has none. */
interface Declaration {
  readonly limits: string | undefined;
  readonly owner: ModelOwner;
}

/** How often a process looks for limits that a model node set before it was edited, in ms. */
const SETUP_CHECK_INTERVAL_MS = 60_000;
const MONTH_MS = 30 * 24 * 3_600_000;
/** How often this process records in Redis that a queue or workflow uses a rate limit, in ms. */
const USE_RECORD_INTERVAL_MS = 3_600_000;
/**
 * While a queue's tasks wait for a rate limit, a Redis key records the wait. The key is refreshed at this interval, in
 * ms, and expires after three intervals.
 */
export const WAIT_RECORD_INTERVAL_MS = 10_000;

/** Maximum number of reservations per script call, because a running script blocks Redis. */
const MAX_PER_SCRIPT = 50;

/**
 * A client for the rate limits stored in one Redis. All methods are safe to retry, for example after a lost connection.
 * They throw UnavailableError while Redis is unavailable, and ValidationError for out-of-range values.
 */
export class RateLimits {
  /** Names of the rate limits that this process has used. If such a rate limit goes missing, Redis has lost data. */
  private readonly seen = new Set<string>();
  /** The declarations that have not reached Redis yet, by rate limit name and node ID. */
  private readonly declared = new Map<string, Map<string, Declaration>>();
  private readonly recorded = new Map<string, { at: number; version: unknown }>();
  private readonly batcherOf = memoize(
    (name: string) =>
      new Batcher((asks: readonly Ask[]) => this.reserveAll(name, asks), MAX_PER_SCRIPT),
  );

  constructor(private readonly redis: RateLimitRedis) {}

  /**
   * Creates a rate limit. If Redis may have lost an earlier rate limit with this name, the provider may still be
   * counting its requests. The new rate limit then starts with a warm-up: it grants nothing until those requests have
   * left the provider's window.
   */
  async create(
    name: string,
    limits: RateLimitOptions,
    { ifThere, skipWarmUp, owner, paused = false }: CreateOptions,
  ): Promise<CreateResult> {
    const { keys } = this.redis;
    readSettings(rateLimitNameSchema, name);
    const text = JSON.stringify(readSettings(rateLimitSchema, limits));
    // If the name is already registered, the rate limit existed before and Redis may have lost its data. In a Redis
    // Cluster, the set of names can survive such a loss, because it may be on another node.
    const known = await this.redis.ask((client) => client.sismember(keys.rateLimits(), name));
    const lost = this.seen.has(name) || known === 1;
    const knowledge = skipWarmUp ? 'new' : lost ? 'lost' : 'unsure';
    const args = { limits: text, owner, paused, ifThere, knowledge } as const;
    const [kind, warmUpMs] = await createRateLimitScript.run(this.redis, this.keysOf(name), args);
    await openCounts(this.redis, keys.rateLimitCounts(name));
    if (known === 0) await this.redis.ask((client) => client.sadd(keys.rateLimits(), name));
    return kind === 'created' ? { kind, warmUpMs: Number(warmUpMs) } : { kind };
  }

  /** Names of all rate limits, sorted. */
  async names(): Promise<string[]> {
    const { keys } = this.redis;
    return (await this.redis.ask((client) => client.smembers(keys.rateLimits()))).sort();
  }

  /** Returns the rate limits that a queue's tasks have used in the last month. */
  async ofQueue(queueId: string): Promise<string[]> {
    const key = this.redis.keys.queueRateLimits(queueId);
    return await this.redis.ask((client) => client.smembers(key));
  }

  /**
   * Like `ofQueue`, for a workflow. Includes workflows with the same ID in other n8n installations that share this
   * Redis.
   */
  async ofWorkflow(workflowId: string): Promise<string[]> {
    const key = this.redis.keys.workflowRateLimits(workflowId);
    return await this.redis.ask((client) => client.smembers(key));
  }

  /** Filters `names` to the rate limits that the queue's tasks are currently waiting for. */
  async waitedFor(queueId: string, names: readonly string[]): Promise<string[]> {
    if (names.length === 0) return [];
    const keys = names.map((name) => this.redis.keys.rateLimitWait(queueId, name));
    const found = await this.redis.ask((client) => client.mget(keys));
    return names.filter((_name, at) => found[at] !== null);
  }

  /**
   * Sets or ends a model node's limits. Call it before each of the node's requests. The declaration is sent with this
   * process's next reservation in that rate limit, even that of an earlier request which is still waiting, so it needs
   * no round trip of its own. Also ends the limits that the node set on other rate limits before it was edited.
   */
  async declare(
    name: string,
    limits: RateLimitLimits | undefined,
    owner: ModelOwner,
  ): Promise<void> {
    const { id } = owner.model;
    const declared = this.declared.get(name) ?? new Map<string, Declaration>();
    this.declared.set(name, declared.set(id, { limits: limits && JSON.stringify(limits), owner }));
    await this.endEarlierLimits(owner, name);
  }

  /**
   * Ends the limits that a node set before it was edited.
   *
   * @param current the rate limit that the node uses now, where its declaration replaces its earlier limits
   */
  async endEarlierLimits({ model }: ModelOwner, current?: string): Promise<void> {
    // The check is repeated, because executions that began before the edit can set the old limits again.
    const check = () => this.endEarlierSetups(model, current);
    await this.atMostEvery(SETUP_CHECK_INTERVAL_MS, model.id, check, model.setup);
  }

  /** Returns who set which limits, oldest first. The last entry applies. */
  async owners(name: string): Promise<OwnedLimits[]> {
    const reply = await readOwnersScript.run(this.redis, this.keysOf(name), {});
    return (JSON.parse(reply) as OwnedLimits<string>[]).map((entry) => ({
      ...entry,
      limits: rateLimitSchema.parse(JSON.parse(entry.limits)),
    }));
  }

  /**
   * Removes the limits of all owners. A model node that still has limits sets them again with its next request.
   *
   * @returns whether the rate limit exists
   */
  async removeLimits(name: string): Promise<boolean> {
    return (await removeLimitsScript.run(this.redis, this.keysOf(name), {})) === 1;
  }

  /** Records that a queue's tasks use a rate limit, so that the trigger can adapt its prefetch to that limit. */
  async addToQueue(queueId: string, name: string): Promise<void> {
    await this.addTo(this.redis.keys.queueRateLimits(queueId), name);
  }

  /** Records that a workflow uses a rate limit. A trigger falls back on this if no limit is recorded for its queue. */
  async addToWorkflow(workflowId: string, name: string): Promise<void> {
    await this.addTo(this.redis.keys.workflowRateLimits(workflowId), name);
  }

  /**
   * Records that a task from this queue is waiting for a rate limit. Call it every `WAIT_RECORD_INTERVAL_MS` during the
   * wait.
   */
  async noteWait(queueId: string, name: string): Promise<void> {
    const { keys } = this.redis;
    const [key, all] = [keys.rateLimitWait(queueId, name), keys.queueRateLimits(queueId)];
    await this.atMostEvery(WAIT_RECORD_INTERVAL_MS / 2, key, async () => {
      const waitMs = 3 * WAIT_RECORD_INTERVAL_MS;
      // Also add the name to the queue's set of rate limits again, in case Redis has lost that set.
      await this.redis.ask((client) =>
        client.multi().set(key, 1, 'PX', waitMs).sadd(all, name).pexpire(all, MONTH_MS).exec(),
      );
    });
  }

  /**
   * Tries to reserve capacity. Calls made in the same event loop turn are batched, and calls with the same ID share a
   * reservation.
   */
  async reserve(name: string, ask: AskOptions): Promise<ReserveResult> {
    const result = await this.batcherOf(name).call(readSettings(askSchema, ask));
    if (result.kind !== 'unknown' && !this.seen.has(name)) {
      this.seen.add(name);
      // The metrics hash may be missing, and scripts must not create it, so create it in the background.
      openCounts(this.redis, this.redis.keys.rateLimitCounts(name)).catch(() => undefined);
    }
    return result;
  }

  /** Like `reserve`, but creates the rate limit if it is missing, either on first use or after Redis has lost it. */
  async reserveOrCreate(
    name: string,
    ask: AskOptions,
    limits: RateLimitOptions,
    owner?: LimitsOwner,
  ): Promise<ReserveResult> {
    const result = await this.reserve(name, ask);
    if (result.kind !== 'unknown') return result;
    await this.create(name, limits, { ifThere: 'keep', owner });
    return await this.reserve(name, ask);
  }

  /** Renews reservations of one rate limit. */
  async extend(name: string, reservations: readonly Reservation[]): Promise<ExtendResult[]> {
    if (reservations.length === 0) return [];
    return await extendReservationScript.run(this.redis, this.keysOf(name), {
      leaseMs: Math.max(...reservations.map(({ leaseMs }) => leaseMs)),
      reservations: reservations.map(({ id, tenant, reserved }) => ({ id, tenant, ...reserved })),
    });
  }

  /** Ends the reservation of a request that was sent, and charges its actual usage. */
  async reconcile(reservation: Reservation, usage: UsageOptions = {}): Promise<EndResult> {
    const { requests, input, output, ok, refused, provider } = readSettings(usageSchema, usage);
    const { rateLimit, id, tenant, learn, reserved } = reservation;
    const keys = { ...this.keysOf(rateLimit), learned: this.learnedKey(rateLimit, learn) };
    return await reconcileReservationScript.run(this.redis, keys, {
      id,
      tenant,
      reservedInput: reserved.input,
      reservedOutput: reserved.output,
      requests,
      input,
      output,
      result: refused ? 'refused' : ok ? 'good' : 'failed',
      reportedLimits: provider ? JSON.stringify(provider) : undefined,
    });
  }

  /**
   * Adds one request's usage to a reservation that covers a whole run. The total is charged when the reservation ends.
   *
   * @param id the reservation ID
   * @param call the request ID, which makes the report idempotent
   */
  async report(name: string, id: string, call: string, used: UsageOptions): Promise<ReportResult> {
    const { requests = 0, input = 0, output = 0 } = readSettings(usageSchema, used);
    const args = { id, call, requests, input, output };
    return await reportUsageScript.run(this.redis, this.keysOf(name), args);
  }

  /** Refunds the reservation of a request that was definitely not sent, or removes the request from the wait queue. */
  async release(name: string, id: string): Promise<EndResult> {
    return await releaseReservationScript.run(this.redis, this.keysOf(name), { id });
  }

  /**
   * Blocks the rate limit after the provider has rejected a request. The caller must still `reconcile` that request's
   * reservation. A block longer than a minute admits occasional probe requests, and ends when a probe succeeds.
   *
   * @param ms the retry delay that the provider requested. Defaults to exponential backoff
   * @param id the request's reservation ID, or a new ID. A rejection is counted once per ID
   * @returns ms until the block ends, or undefined if the rate limit does not exist
   */
  async block(
    name: string,
    ms?: number,
    id: string = randomUUID(),
    { reason = 'the provider asks to wait', overloaded = false }: BlockReason = {},
  ): Promise<number | undefined> {
    const args = {
      ms: ms === undefined ? undefined : Math.max(0, Math.ceil(ms)),
      id,
      reason: truncate(mask(reason), MAX_REASON),
      overloaded,
    };
    const left = Number(await blockRateLimitScript.run(this.redis, this.keysOf(name), args));
    return left < 0 ? undefined : left;
  }

  /** @returns whether this changed the rate limit, or undefined if it does not exist */
  async setPaused(name: string, to: 'pause' | 'resume' | 'unblock'): Promise<boolean | undefined> {
    const reply = await pauseRateLimitScript.run(this.redis, this.keysOf(name), { action: to });
    return reply < 0 ? undefined : reply === 1;
  }

  async endLongBlock(name: string): Promise<void> {
    await pauseRateLimitScript.run(this.redis, this.keysOf(name), { action: 'unblock_long' });
  }

  async state(name: string): Promise<RateLimitState<RateLimitLimits> | undefined> {
    const reply = await readRateLimitScript.run(this.redis, this.keysOf(name), {});
    return reply.length === 0 ? undefined : parseState(reply);
  }

  /** Whether a request waits for its reservation, or cannot ask for one because the rate limit is paused or blocked. */
  async holdsUp(name: string, id: string): Promise<boolean> {
    const { counters } = this.keysOf(name);
    const record = await this.redis.ask((client) => client.hget(counters, `h:${id}`));
    if (record !== null) return (JSON.parse(record) as { s: string }).s === 'waiting';
    const state = await this.state(name);
    return state !== undefined && (state.paused || state.nextTryMs > 0);
  }

  private async endEarlierSetups({ id, setup }: ModelNode, current?: string): Promise<void> {
    const key = this.redis.keys.nodeRateLimits(id);
    for (const member of await this.redis.ask((client) => client.smembers(key))) {
      const [earlier, name] = JSON.parse(member) as [setup: string, name: string];
      if (earlier === setup) continue;
      // Remove the member first. In the other order, limits that are set again in between would be missing from the set.
      await this.redis.ask((client) => client.srem(key, member));
      if (name === current) continue;
      await removeLimitsScript.run(this.redis, this.keysOf(name), { node: id, setup: earlier });
    }
  }

  private async addTo(key: string, name: string, version?: unknown): Promise<void> {
    const add = async () => {
      await this.redis.ask((client) =>
        client.multi().sadd(key, name).pexpire(key, MONTH_MS).exec(),
      );
    };
    await this.atMostEvery(USE_RECORD_INTERVAL_MS, `${key}\n${name}`, add, version);
  }

  /**
   * Throttles a Redis write, so that this process does not write the same data for every request.
   *
   * @param ms the minimum time between writes
   * @param what the key by which writes are throttled
   * @param note performs the write
   * @param version if it differs from that of the last write, the write is not throttled
   */
  private async atMostEvery(
    ms: number,
    what: string,
    note: () => Promise<void>,
    version?: unknown,
  ): Promise<void> {
    const last = this.recorded.get(what);
    if (last && last.version === version && performance.now() - last.at < ms) return;
    this.recorded.set(what, { at: performance.now(), version });
    try {
      await note();
    } catch (error) {
      this.recorded.delete(what);
      throw error;
    }
  }

  private async reserveAll(name: string, asks: readonly Ask[]): Promise<ReserveResult[]> {
    const learned = asks.map(({ learn }) => this.learnedKey(name, learn));
    const pending = this.declared.get(name);
    const declared = [...(pending?.values() ?? [])];
    const [since, replies] = await reserveScript.run(
      this.redis,
      { ...this.keysOf(name), learned },
      {
        asks: asks.map((ask) => ({ ...ask, outputOnArrival: ask.outputOnArrival ?? ask.output })),
        declared,
      },
    );
    // A missing rate limit has stored no declaration, so keep them for the attempt that follows its creation.
    for (const [at, sent] of replies[0]?.[0] === 'unknown' ? [] : declared.entries()) {
      const { id, setup } = sent.owner.model;
      if (pending?.get(id) === sent) pending.delete(id);
      if (!sent.limits) continue;
      // Record the name for `endEarlierSetups`, and again whenever the limits were set anew, because it may have removed
      // the name meanwhile. If this fails, the limits still expire.
      const key = this.redis.keys.nodeRateLimits(id);
      await this.addTo(key, JSON.stringify([setup, name]), since[at]).catch(() => undefined);
    }
    return asks.map(({ id }, index) => parseReserveResult(id, replies[index]));
  }

  /**
   * Returns the key of the response length histogram for `kind`. The scripts expect one key per request, so the rate
   * limit's own key serves as a placeholder if `kind` is empty.
   */
  private learnedKey(name: string, kind: string): string {
    const { keys } = this.redis;
    return kind === '' ? keys.rateLimitKeys(name).limiter : keys.learned(name, kind);
  }

  private keysOf(name: string) {
    const { keys } = this.redis;
    return { ...keys.rateLimitKeys(name), minutes: keys.rateLimitMinutes(name) };
  }
}

/** Creates a rate limit's metrics hash if it is missing. The Lua scripts update the hash but never create it. */
async function openCounts(redis: Pick<RedisClient, 'ask'>, key: string): Promise<void> {
  await redis.ask((client) => client.hsetnx(key, 'since', Date.now()));
}
