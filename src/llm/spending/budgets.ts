import { randomUUID } from 'node:crypto';
import { isDeepStrictEqual } from 'node:util';

import { ClosedError } from '../../base/core/errors';
import { retryWhileUnavailable } from '../../base/core/retryWhileUnavailable';
import { sleep } from '../../base/core/timers';
import type { TaskName } from '../../base/domain/task';
import type { RedisClient, WithRedis } from '../../base/redis/client';
import { luaScript } from '../../base/redis/script';
import { lua } from '../../base/redis/scriptTypes';
import { bookAbandonedRequests } from './inFlight';
import { dayIn, daysOfMonth, endOf, monthOf, UTC } from './periods';
import { KEEP_MS, recordNotSent } from './recordCosts';
import { costOfSwarm, costOfTask, type ChargedSwarm } from './swarmLedger';

/*
 * Enforces budgets across processes. Before an LLM request is sent, its estimated cost is reserved atomically in all of
 * its budgets, so that concurrent requests cannot spend the same money. The reservation is a lease, renewed while the
 * request is in flight. It ends when the actual cost is recorded, when the request is not sent, or when the lease
 * expires.
 */

/** A spending limit in billionths of a dollar. It applies per day unless `isMonthly`, `task` or `swarm` is set. */
export interface Budget {
  readonly name: string;
  readonly limit: number;
  readonly isMonthly?: boolean | undefined;
  /** If set, the limit applies to the total cost of this task. */
  readonly task?: TaskName | undefined;
  /** If set, the limit applies to the total cost of this swarm (a root task and everything it fans out). */
  readonly swarm?: ChargedSwarm | undefined;
}

/** The amount set aside for an LLM request in its budgets, until the actual cost is recorded. */
export interface BudgetReservation {
  readonly day: string;
  readonly id: string;
  /** How long the request waited for other requests to release their reservations. */
  readonly waitedMs: number;
  /** Stops renewing the reservation's lease. Must be called when the request ends. */
  stopRenewing(): void;
}

export type BudgetResult =
  | { readonly kind: 'reserved'; readonly reservation: BudgetReservation }
  /** The wait timed out while other requests held reservations on the remaining budget. */
  | { readonly kind: 'timed_out' }
  | { readonly kind: 'used_up'; readonly budget: Budget; readonly spent: number };

export interface ReservationRequest {
  readonly budgets: readonly Budget[];
  /** The amount to reserve, in billionths of a dollar. */
  readonly cost: number;
  /**
   * The request is rejected if any budget has less than this amount left. The amount may be lower than `cost`. If a
   * budget covers this amount but not `cost`, the request waits until no other request holds a reservation.
   */
  readonly required: number;
  /** The time zone that determines when daily and monthly budgets reset. */
  readonly timeZone: string;
  /** Names the workflow's budgets in alerts and on the dashboard, even if no request has been paid for yet. */
  readonly workflow?: { readonly id: string; readonly name: string };
  /** Called once if the request has to wait for others. `left` is what has not been spent of that budget. */
  waits?(budget: Budget, left: number): void;
}

export interface ReservationWait {
  readonly maxMs: number;
  readonly signal?: AbortSignal | undefined;
}

/** A budget as `reserveBudgets.lua` receives it. */
interface Limit extends Pick<Budget, 'name' | 'limit'> {
  readonly period: 'day' | 'month';
  readonly spent: number | undefined;
  readonly reservedName: string;
}

type Reply =
  [kind: 'reserved' | 'abandoned'] | [kind: 'wait' | 'used_up', index: string, spent: string];

/**
 * TTL of a reservation, in ms. The process keeps renewing the reservation during the request. If the process dies, the
 * reservation expires within this time.
 */
const LEASE_MS = 30_000;
/** Poll interval while other requests have reserved the remaining budget, in ms, before jitter. */
const POLL_INTERVAL_MS = 200;

/**
 * Atomically reserves an LLM request's estimated cost in all of its budgets. If in-flight requests have reserved what
 * is left of a budget, waits for those requests, because they may cost less than they reserved. Also waits while Redis
 * is unavailable.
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
    const full = hasWaited ? undefined : budgets[Number(at)];
    if (full) request.waits?.(full, full.limit - Number(spent));
    await sleep(Math.min(left(), POLL_INTERVAL_MS * (1 + Math.random())), signal);
  }
}

/** Shorthand for `waitForBudgets` that requires the full `cost` to be available and uses UTC days. */
export function reserveBudgets(
  withRedis: WithRedis,
  budgets: readonly Budget[],
  cost: number,
  { maxMs, signal }: { readonly maxMs: number; readonly signal?: AbortSignal | undefined },
): Promise<BudgetResult> {
  const request = { budgets, cost, required: cost, timeZone: UTC };
  return waitForBudgets(withRedis, request, { maxMs, signal });
}

/** Releases the reservation of a request that was never sent. */
export async function releaseBudgets(
  withRedis: WithRedis,
  { day, id }: BudgetReservation,
): Promise<void> {
  await release(withRedis, day, id);
}

const release = (withRedis: WithRedis, day: string, reservation: string): Promise<boolean> =>
  withRedis((redis) => recordNotSent(redis, { day, reservation }));

/** Tries to reserve the cost, without waiting for other requests. Returns the reply of `reserveBudgets.lua`. */
async function reserve(
  withRedis: WithRedis,
  request: ReservationRequest,
  day: string,
  id: string,
): Promise<Reply> {
  const readLimits = () => withRedis((redis) => prepareLimits(redis, request.budgets));
  for (;;) {
    const limits = await readLimits();
    const reply = await withRedis((redis) => runScript(redis, request, day, id, limits));
    if (reply[0] === 'abandoned') {
      await bookAbandonedRequests(withRedis);
      continue;
    }
    // The script cannot read how much a task or swarm has spent, because those totals are in other Redis Cluster hash
    // slots. They were read beforehand and may be stale: if another request finished in between, the script saw neither
    // its reservation nor its cost. So read the totals again, and start over if they have changed.
    if (reply[0] !== 'reserved' || isDeepStrictEqual(await readLimits(), limits)) return reply;
    await release(withRedis, day, id);
  }
}

/**
 * Escapes a budget name for use in a reservation ID, where zero bytes separate the names. A name may contain a tenant
 * chosen by the task's sender. Without escaping, the sender could charge another budget by including a zero byte, or by
 * imitating the name of a task or swarm budget.
 */
function reservedName({ name, task, swarm }: Budget): string {
  const escaped = name.replaceAll('\x01', '\x011').replaceAll('\0', '\x010');
  return !task && !swarm && /^task\n.*\n/s.test(name) ? `\x012${escaped}` : escaped;
}

/** Converts budgets to the arguments of `reserveBudgets.lua`, and reads what their tasks and swarms have spent. */
async function prepareLimits(redis: RedisClient, budgets: readonly Budget[]): Promise<Limit[]> {
  const all = budgets.map(async (budget): Promise<Limit> => {
    const { name, limit, isMonthly, task, swarm } = budget;
    const period = isMonthly ? 'month' : 'day';
    const ofTask = task && (await costOfTask(redis, task));
    const spent = swarm ? await costOfSwarm(redis, swarm) : ofTask;
    return { name, limit, period, spent, reservedName: reservedName(budget) };
  });
  return await Promise.all(all);
}

/**
 * Runs `reserveBudgets.lua`.
 *
 * @param limits the budgets to check. Pass none to renew a reservation: its LLM request may already be in flight, so no
 *   budget may reject it
 */
async function runScript(
  redis: RedisClient,
  { budgets, cost, required, timeZone, workflow }: ReservationRequest,
  day: string,
  id: string,
  limits: readonly Limit[],
): Promise<Reply> {
  const { keys } = redis;
  const month = keys.costs(monthOf(day));
  const days = budgets.some(({ isMonthly }) => isMonthly) ? daysOfMonth(monthOf(day)) : [];
  return await reserveBudgetsScript.run(
    redis,
    {
      ...keys.costs(day),
      monthBudgets: month.budgets,
      monthLimits: month.limits,
      monthRunning: month.running,
      monthRefused: month.refused,
      monthSums: month.sums,
      monthShares: month.shares,
      monthEnds: month.ends,
      inFlight: keys.inFlightRequests().inFlight,
      days: days.map((each) => keys.costs(each).budgets),
    },
    {
      reservation: id,
      cost,
      required,
      leaseMs: LEASE_MS,
      keepMs: KEEP_MS,
      dayEndsAt: endOf(day, timeZone),
      monthEndsAt: endOf(monthOf(day), timeZone),
      workflowId: workflow?.id,
      workflowName: workflow?.name,
      budgets: limits,
    },
  );
}

const reserveBudgetsScript = luaScript(__dirname, 'reserveBudgets', {
  keys: {
    budgets: lua.key,
    limits: lua.key,
    running: lua.key,
    refused: lua.key,
    sums: lua.key,
    shares: lua.key,
    ends: lua.key,
    monthBudgets: lua.key,
    monthLimits: lua.key,
    monthRunning: lua.key,
    monthRefused: lua.key,
    monthSums: lua.key,
    monthShares: lua.key,
    monthEnds: lua.key,
    usage: lua.key,
    inFlight: lua.key,
    days: lua.list(lua.key),
  },
  args: {
    reservation: lua.text,
    cost: lua.number,
    required: lua.number,
    leaseMs: lua.number,
    keepMs: lua.number,
    dayEndsAt: lua.numeral,
    monthEndsAt: lua.numeral,
    workflowId: lua.optional(lua.text),
    workflowName: lua.optional(lua.text),
    budgets: lua.list({
      name: lua.text,
      limit: lua.number,
      period: lua.choice<Limit['period']>(),
      spent: lua.optional(lua.number),
      reservedName: lua.text,
    }),
  },
  reply: lua.reply<Reply>(),
});
