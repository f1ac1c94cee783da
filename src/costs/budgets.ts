import { randomUUID } from 'node:crypto';

import { ClosedError, retryWhileUnavailable, sleep } from '../core/retryWhileUnavailable';
import type { TaskName } from '../domain/task';
import type { RedisClient, WithRedis } from '../redis/client';
import { luaScript } from '../redis/script';
import { readTask } from '../redis/taskRecord';
import { dayOf, KEEP_MS } from './recordCosts';

/** A limit in money, in billionths of a dollar. */
export interface Budget {
  readonly name: string;
  readonly limit: number;
  /** It is for all calls of this task. Others are for a day. */
  readonly task?: TaskName | undefined;
}

/** What a running call has reserved in its budgets. `recordCosts` replaces it by what the call did cost. */
export interface BudgetReservation {
  readonly day: string;
  readonly id: string;
  /** How long other calls were in the way. */
  readonly waitedMs: number;
  /** Must be called when the call has ended. */
  stopRenewing(): void;
}

export type BudgetResult =
  | { readonly kind: 'reserved'; readonly reservation: BudgetReservation }
  /** There would be room without the calls that run. */
  | { readonly kind: 'timed_out' }
  | { readonly kind: 'used_up'; readonly budget: Budget; readonly spent: number };

/** A reservation expires soon after its process has died, ms. */
const LEASE_MS = 30_000;
/** How often a call asks again while others run, ms. */
const POLL_INTERVAL_MS = 200;

/**
 * Reserves what a call may cost in all of its budgets at once. Waits for calls that run, because they may cost less than
 * they reserved, and while Redis is unavailable.
 *
 * @param cost billionths of a dollar
 * @throws ClosedError when the signal aborts; UnavailableError when Redis is unavailable for longer than `maxMs`
 */
export async function reserveBudgets(
  withRedis: WithRedis,
  budgets: readonly Budget[],
  cost: number,
  { maxMs, signal }: { readonly maxMs: number; readonly signal?: AbortSignal | undefined },
): Promise<BudgetResult> {
  const startedAt = performance.now();
  const until = startedAt + maxMs;
  const left = () => Math.max(0, until - performance.now());
  const id = [cost, randomUUID(), ...budgets.map(({ name }) => name), ''].join('\0');
  for (let isFirst = true; ; isFirst = false) {
    // A call that has waited over midnight belongs to the new day.
    const day = dayOf();
    const attempt = () => withRedis((redis) => reserve(redis, day, id, cost, budgets));
    const [kind, at, spent] = await retryWhileUnavailable(attempt, { signal, limitMs: left() });
    // What it may have reserved expires.
    if (signal?.aborted) throw new ClosedError('closed');
    if (kind === 'reserved') {
      const renew = () => void attempt().catch(() => undefined);
      const renewing = setInterval(renew, LEASE_MS / 3).unref();
      const waitedMs = isFirst ? 0 : performance.now() - startedAt;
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

async function reserve(
  redis: RedisClient,
  day: string,
  id: string,
  cost: number,
  budgets: readonly Budget[],
): Promise<string[]> {
  const { budgets: spent, limits, running, refused, sums, shares } = redis.keys.costs(day);
  const requested = budgets.map(async ({ name, limit, task }) => [
    name,
    limit,
    task ? (await readTask(redis, task, 'cost')).cost : '',
  ]);
  const args = [id, cost, LEASE_MS, KEEP_MS, ...(await Promise.all(requested)).flat()];
  return (await redis.run(
    reserveBudgetsScript,
    [spent, limits, running, refused, sums, shares],
    args,
  )) as string[];
}

/** The call was not made. */
export async function releaseBudgets(
  withRedis: WithRedis,
  { day, id }: BudgetReservation,
): Promise<void> {
  await withRedis((redis) => {
    const { running, sums } = redis.keys.costs(day);
    return redis.run(endReservationScript, [running, sums], [id]);
  });
}

const reserveBudgetsScript = luaScript(__dirname, 'reserveBudgets');
const endReservationScript = luaScript(__dirname, 'endReservation');
