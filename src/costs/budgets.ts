import { randomUUID } from 'node:crypto';

import { ClosedError, retryWhileUnavailable, sleep } from '../core/retryWhileUnavailable';
import type { TaskName } from '../domain/task';
import type { RedisClient, WithRedis } from '../redis/client';
import { luaScript } from '../redis/script';
import { readTask } from '../redis/taskRecord';
import { bookAbandonedRequests } from './inFlight';
import { dayIn, daysOfMonth, endOf, monthOf, UTC } from './periods';
import { KEEP_MS, recordNotSent } from './recordCosts';
import { costOfSwarm, type Swarm } from './swarms';

/** A spending limit in billionths of a dollar: for a day, unless it is for a month, a task or a swarm. */
export interface Budget {
  readonly name: string;
  readonly limit: number;
  readonly isMonthly?: boolean | undefined;
  /** The limit is for all requests of this task. */
  readonly task?: TaskName | undefined;
  /** The limit is for all requests of this swarm. */
  readonly swarm?: Swarm | undefined;
}

/** What a request has reserved in its budgets. Booking the request replaces it with the real cost. */
export interface BudgetReservation {
  readonly day: string;
  readonly id: string;
  /** How long other reservations were in the way. */
  readonly waitedMs: number;
  /** Must be called when the request has ended. */
  stopRenewing(): void;
}

export type BudgetResult =
  | { readonly kind: 'reserved'; readonly reservation: BudgetReservation }
  /** There would be room without the other reservations. */
  | { readonly kind: 'timed_out' }
  | { readonly kind: 'used_up'; readonly budget: Budget; readonly spent: number };

export interface ReservationRequest {
  readonly budgets: readonly Budget[];
  /** What is reserved, in billionths of a dollar. */
  readonly cost: number;
  /**
   * A budget with less than this left refuses the request. If it is below `cost`, a request whose reservation does not
   * fit runs when no other one is reserved.
   */
  readonly required: number;
  /** In which days and months begin. */
  readonly timeZone: string;
}

export interface ReservationWait {
  readonly maxMs: number;
  readonly signal?: AbortSignal | undefined;
}

/** A reservation expires soon after its process has died, ms. */
const LEASE_MS = 30_000;
/** How often a request asks again while other reservations are in the way, ms. */
const POLL_INTERVAL_MS = 200;

/**
 * Reserves what a request may cost in all of its budgets at once. Waits for requests in flight, because they may cost
 * less than they reserved, and while Redis is unavailable.
 *
 * @throws ClosedError when the signal aborts; UnavailableError when Redis is unavailable for longer than `maxMs`
 */
export async function waitForBudgets(
  withRedis: WithRedis,
  request: ReservationRequest,
  { maxMs, signal }: ReservationWait,
): Promise<BudgetResult> {
  const { budgets, cost, timeZone } = request;
  const startedAt = performance.now();
  const left = () => Math.max(0, startedAt + maxMs - performance.now());
  const names = new Set(budgets.map(reservedName));
  const id = [cost, randomUUID(), ...names, ''].join('\0');
  for (let hasWaited = false; ; hasWaited = true) {
    // A request that waits past midnight belongs to the new day.
    const day = dayIn(timeZone);
    const attempt = () => reserve(withRedis, request, day, id);
    const [kind, at, spent] = await retryWhileUnavailable(attempt, { signal, limitMs: left() });
    if (signal?.aborted) {
      await release(withRedis, day, id).catch(() => undefined);
      throw new ClosedError('closed');
    }
    if (kind === 'reserved') {
      const renew = () => withRedis((redis) => runScript(redis, request, day, id, []));
      const renewing = setInterval(() => void renew().catch(() => undefined), LEASE_MS / 3).unref();
      const waitedMs = hasWaited ? performance.now() - startedAt : 0;
      const stopRenewing = () => clearInterval(renewing);
      return { kind, reservation: { day, id, waitedMs, stopRenewing } };
    }
    if (kind === 'used_up') {
      return { kind, budget: budgets[Number(at)] as Budget, spent: Number(spent) };
    }
    if (left() === 0) return { kind: 'timed_out' };
    await sleep(Math.min(left(), POLL_INTERVAL_MS * (1 + Math.random())), signal);
  }
}

/** `waitForBudgets` for a request that costs at most `cost`, with days in UTC. */
export function reserveBudgets(
  withRedis: WithRedis,
  budgets: readonly Budget[],
  cost: number,
  { maxMs, signal }: { readonly maxMs: number; readonly signal?: AbortSignal | undefined },
): Promise<BudgetResult> {
  const request = { budgets, cost, required: cost, timeZone: UTC };
  return waitForBudgets(withRedis, request, { maxMs, signal });
}

/** For a request that was not sent. */
export async function releaseBudgets(
  withRedis: WithRedis,
  { day, id }: BudgetReservation,
): Promise<void> {
  await release(withRedis, day, id);
}

const release = (withRedis: WithRedis, day: string, reservation: string): Promise<boolean> =>
  withRedis((redis) => recordNotSent(redis, { day, reservation }));

/** One attempt. @returns the reply of `reserveBudgets.lua` */
async function reserve(
  withRedis: WithRedis,
  request: ReservationRequest,
  day: string,
  id: string,
): Promise<string[]> {
  const readLimits = () => withRedis((redis) => limitsOf(redis, request.budgets));
  for (;;) {
    const limits = await readLimits();
    const reply = await withRedis((redis) => runScript(redis, request, day, id, limits));
    if (reply[0] === 'abandoned') {
      await bookAbandonedRequests(withRedis);
      continue;
    }
    // The cost of a task or swarm is in another hash slot, so it is read before the script. If a parallel request was
    // booked in between, the script saw neither its reservation nor its cost.
    if (reply[0] !== 'reserved' || String(await readLimits()) === String(limits)) return reply;
    await release(withRedis, day, id);
  }
}

/**
 * The name of a budget in reservations. Senders choose the tenant in it, so two things are escaped: zero bytes, which
 * separate the names, and the form of a task's or swarm's budget. Either would charge the reservation to another budget.
 */
function reservedName({ name, task, swarm }: Budget): string {
  const escaped = name.replaceAll('\x01', '\x011').replaceAll('\0', '\x010');
  return !task && !swarm && /^task\n.*\n/s.test(name) ? `\x012${escaped}` : escaped;
}

/** The budgets as the script takes them. */
async function limitsOf(redis: RedisClient, budgets: readonly Budget[]): Promise<string[]> {
  const all = budgets.map(async (budget) => {
    const { name, limit, isMonthly, task, swarm } = budget;
    const period = isMonthly ? 'month' : 'day';
    const ofTask = task && (await readTask(redis, task, 'cost')).cost;
    const scope = swarm ? await costOfSwarm(redis, swarm) : (ofTask ?? period);
    return [name, limit, scope, reservedName(budget)].map(String);
  });
  return (await Promise.all(all)).flat();
}

/** @param limits empty for a renewal, which must succeed because the request may be in flight */
async function runScript(
  redis: RedisClient,
  { budgets, cost, required, timeZone }: ReservationRequest,
  day: string,
  id: string,
  limits: readonly string[],
): Promise<string[]> {
  const { keys } = redis;
  const periods = [day, monthOf(day)];
  const [inFlight] = keys.inFlightRequests();
  const days = budgets.some(({ isMonthly }) => isMonthly) ? daysOfMonth(monthOf(day)) : [];
  const periodKeys = periods.flatMap((period) => {
    const { budgets: spent, limits, running, refused, sums, shares, ends } = keys.costs(period);
    return [spent, limits, running, refused, sums, shares, ends];
  });
  const ends = periods.map((period) => endOf(period, timeZone));
  return (await redis.run(
    reserveBudgetsScript,
    [...periodKeys, inFlight, ...days.map((each) => keys.costs(each).budgets)],
    [id, cost, required, LEASE_MS, KEEP_MS, ...ends, ...limits],
  )) as string[];
}

const reserveBudgetsScript = luaScript(__dirname, 'reserveBudgets');
