import { retryWhileUnavailable } from '../core/retryWhileUnavailable';
import { DAY_MS, currentTime } from '../core/time';
import { type GroupMembership, parseMembership, serializeMembership } from '../domain/groups';
import type { LiveToken } from '../domain/task';
import { STORED_FIELDS, type StoredUsage, SWARM, type Usage, USED } from '../domain/usage';
import type { RedisClient, WithRedis } from '../redis/client';
import { luaScript } from '../redis/script';
import { DAYS_KEPT, HISTORY_TTL_MS, maintainHistory } from './history';
import { monthOf, UTC } from './periods';
import { addToSwarm, groupJoinedBy, readLineage } from './swarms';

/** One LLM request, and who pays for it. */
export interface PaidCall {
  /** Each task pays an equal share. */
  readonly tasks: readonly LiveToken[];
  /** The swarm of the execution, for a request without a task. */
  readonly swarm?: string | undefined;
  readonly workflow: { readonly id: string; readonly name: string };
  readonly provider: string;
  readonly model: string;
  /** Empty for none. */
  readonly tenant: string;
  /** Names of the budgets that it counts toward, with or without a limit. */
  readonly budgets: readonly string[];
  /** The date on which it began. */
  readonly day: string;
  /** ID of its reservation in these budgets. */
  readonly reservation?: string | undefined;
  readonly used: Omit<Usage, 'shared'>;
  /** Whether `used` is an estimate. */
  readonly isEstimate?: boolean | undefined;
  /** Date of the price list from which the cost comes, such as `2026-10-15`. */
  readonly listDate?: string | undefined;
  /** The time zone of `day`. UTC by default. */
  readonly timeZone?: string | undefined;
}

/** A request as it is stored: without the grants in the tokens of its tasks, which a booking does not need. */
export const withoutGrants = (call: PaidCall): PaidCall => ({
  ...call,
  tasks: call.tasks.map((task) => ({ ...task, rights: undefined })),
});

/** The date in UTC, such as `2026-12-24`. */
export const dayOf = (now = currentTime()): string => new Date(now).toISOString().slice(0, 10);

/** How long the budgets and tasks of a day are kept, ms. Its other figures move to their month: see history.ts. */
export const KEEP_MS = DAYS_KEPT * DAY_MS;
/** How long a booking waits for an unavailable Redis, ms. After that a tracked request counts with its estimate. */
const RECORD_WAIT_MS = 60_000;

/** Retries an operation of a booking while Redis is unavailable. */
export const persist = <T>(
  withRedis: WithRedis,
  operation: (redis: RedisClient) => Promise<T>,
): Promise<T> => retryWhileUnavailable(() => withRedis(operation), { limitMs: RECORD_WAIT_MS });

/** Ties a booking to a request in flight: see inFlight.ts. */
export interface Tracking {
  readonly id: string;
  /** For the estimate of an abandoned request: add it, or subtract it again. Each step applies at most once. */
  readonly step?: 'book' | 'revoke';
}

/**
 * Books a request for its tasks, their groups and swarms, and its day. If a reply from Redis is lost with the connection,
 * the request may count twice: a budget is used up too early rather than too late.
 */
export async function recordCosts(withRedis: WithRedis, call: PaidCall): Promise<void> {
  await recordTracked(withRedis, call, { id: '' });
}

/** @returns whether another process may have booked the estimate of this request */
export async function recordTracked(
  withRedis: WithRedis,
  call: PaidCall,
  tracking: Tracking,
): Promise<boolean> {
  return await record(
    withRedis,
    call,
    usageOf(call, tracking.step === 'revoke' ? -1 : 1),
    tracking,
  );
}

/** Amounts of a booking, with the number of requests whose cost is an estimate. */
export type Amounts = Omit<RequestUsage, 'list_date'>;

export const bookedAmounts = ({ used, isEstimate }: PaidCall): Amounts => ({
  ...used,
  estimated: isEstimate ? used.calls : 0,
});

/** Adds amounts for the payers of a request, which may be booked already. Negative amounts are subtracted. */
export async function recordAmounts(
  withRedis: WithRedis,
  call: Omit<PaidCall, 'used' | 'isEstimate'>,
  amounts: Amounts,
): Promise<void> {
  if (Object.values(amounts).every((amount) => amount === 0)) return;
  await record(withRedis, call, { ...amounts, list_date: listDateOf(call) }, { id: '' });
}

async function record(
  withRedis: WithRedis,
  call: Omit<PaidCall, 'used'>,
  usage: RequestUsage,
  tracking: Tracking,
): Promise<boolean> {
  const share = shareOf(usage, call.tasks.length);
  const totals = await Promise.all(
    call.tasks.map((task) => addToTask(withRedis, task, share, tracking)),
  );
  const { swarm } = call;
  // Before the day, which ends the reservation.
  if (swarm) await persist(withRedis, (redis) => addToSwarm(redis, swarm, usage.cost, tracking));
  const costs = totals.flatMap(({ total }) => total);
  return await persist(withRedis, (redis) => addToDay(redis, call, usage, costs, tracking));
}

type RequestUsage = Omit<StoredUsage, 'shared' | 'unmetered'>;

/** What is added to the usage of a task. `unmetered` is as `usageFields.lua` takes it. */
type Share = Partial<Omit<StoredUsage, 'unmetered'>> & { readonly unmetered?: string };

const listDateOf = ({ listDate = '' }: Pick<PaidCall, 'listDate'>): number =>
  Number(listDate.replaceAll('-', ''));

function usageOf(call: PaidCall, sign: 1 | -1): RequestUsage {
  return {
    ...mapAmounts(bookedAmounts(call), (amount) => sign * amount),
    list_date: listDateOf(call),
  };
}

function shareOf({ cost, list_date, ...amounts }: RequestUsage, tasks: number): Share {
  return {
    ...mapAmounts(amounts, (amount) => amount / tasks),
    // A whole number, rounded by magnitude so that revoking subtracts exactly what was added.
    cost: Math.sign(cost) * Math.round(Math.abs(cost) / tasks),
    list_date,
    shared: tasks > 1 ? amounts.calls / tasks : 0,
  };
}

function mapAmounts<T extends Record<string, number>>(amounts: T, map: (n: number) => number): T {
  return Object.fromEntries(Object.entries(amounts).map(([name, n]) => [name, map(n)])) as T;
}

/**
 * Adds usage to a task, its group and its ancestors.
 *
 * @returns `total`: the task's cost so far and its name, or nothing if the usage was not added. `swarmLimit`: the Max Cost
 *   per Swarm that it has inherited
 */
export async function addToTask(
  withRedis: WithRedis,
  task: LiveToken,
  share: Share,
  { id, step }: Tracking = { id: '' },
): Promise<{ readonly total: string[]; readonly swarmLimit?: number | undefined }> {
  const { queueId, key, fingerprint, fence } = task;
  const amounts = amountsOf(share, USED);
  const [cost, group, rootOf] = (await persist(withRedis, (redis) =>
    redis.run(
      addUsageScript,
      [redis.keys.task(queueId, key), ...(step ? [redis.keys.costEstimate(id, task)] : [])],
      ['fingerprint', fingerprint, fence, step ?? '', ...amounts],
    ),
  )) as string[];
  const child = parseMembership(group);
  if (child) {
    await persist(withRedis, (redis) => {
      const [hash = ''] = redis.keys.group(child.group);
      return redis.run(addUsageScript, [hash], ['writer', child.nonce, '', '', ...amounts]);
    });
  }
  if (cost === undefined) return { total: [] };
  const swarmLimit = await rollUp(withRedis, task, child, rootOf, share);
  return { total: [cost, `${queueId}\n${key}`], swarmLimit };
}

const amountsOf = (share: Share, prefix: string): (string | number)[] =>
  STORED_FIELDS.flatMap((name) => (share[name] ? [prefix + name, share[name]] : []));

/**
 * Adds a task's share of a request to its swarm, its ancestors and their groups.
 *
 * @param rootOf empty unless it is a root
 * @returns the limit of its lineage
 */
async function rollUp(
  withRedis: WithRedis,
  task: LiveToken,
  child: GroupMembership | undefined,
  rootOf: string | undefined,
  share: Share,
): Promise<number | undefined> {
  const { cost } = share;
  const above = groupJoinedBy(task) ?? child;
  const lineage = above && (await persist(withRedis, (redis) => readLineage(redis, above)));
  const { swarm = rootOf, ancestors = [] } = lineage ?? {};
  // A join has the same place as the task that it continues.
  const own = child && serializeMembership(child);
  const outer = ancestors
    .flatMap((one) => one.child ?? [])
    .filter((one) => serializeMembership(one) !== own);
  const addToChild = (
    redis: RedisClient,
    { group, nonce, index }: GroupMembership,
    isNested: 0 | 1,
  ) =>
    redis.run(addNestedUsageScript, redis.keys.group(group), [
      nonce,
      index,
      isNested,
      ...amountsOf(share, ''),
    ]);
  await Promise.all([
    swarm && cost !== undefined && persist(withRedis, (redis) => addToSwarm(redis, swarm, cost)),
    child && persist(withRedis, (redis) => addToChild(redis, child, 0)),
    ...outer.map((one) => persist(withRedis, (redis) => addToChild(redis, one, 1))),
    ...ancestors.map(({ queueId, key, fingerprint, fence }) =>
      persist(withRedis, (redis) =>
        redis.run(
          addUsageScript,
          [redis.keys.task(queueId, key)],
          ['fingerprint', fingerprint, fence, '', ...amountsOf(share, SWARM)],
        ),
      ),
    ),
  ]);
  return lineage?.limit;
}

async function addToDay(
  redis: RedisClient,
  call: Omit<PaidCall, 'used'>,
  usage: RequestUsage,
  taskTotals: readonly string[],
  { id, step }: Tracking,
): Promise<boolean> {
  const { workflow, provider, model, tenant, budgets, reservation = '', timeZone = UTC } = call;
  const { keys } = redis;
  const day = keys.costs(call.day);
  const queueId = call.tasks[0]?.queueId;
  const named = `${provider}:${model}`;
  const lists = [
    // Most requests have no estimate, so that field is not written as 0.
    Object.entries(usage)
      .filter(([name, amount]) => name !== 'estimated' || amount !== 0)
      .flat(),
    [
      'all\n\n',
      `workflow\n${workflow.id}\n`,
      `model\n${named}\n`,
      ...(queueId === undefined ? [] : [`queue\n${queueId}\n`]),
    ],
    // Prometheus takes a counter that falls for a reset.
    Object.values(usage).some((amount) => amount < 0) ? [] : [`${queueId ?? ''}\n${named}\n`],
    budgets,
    taskTotals,
    [`workflow\n${workflow.id}\nname`, workflow.name],
  ];
  const reply = await redis.run(
    recordCostsScript,
    [
      ...[day.usage, day.tenants, day.unpricedTenants, day.estimatedTenants, day.tasks],
      ...[day, keys.costs(monthOf(call.day))].flatMap((period) => [
        period.budgets,
        period.limits,
        period.shares,
        period.running,
        period.sums,
      ]),
      ...[keys.costTotals(), keys.costTimeZones()],
      ...[...keys.inFlightRequests(), keys.costEstimate(id)],
    ],
    [
      ...[KEEP_MS, HISTORY_TTL_MS, reservation, id, step ?? '', usage.cost, tenant, timeZone],
      ...lists.flatMap((list) => [list.length, ...list]),
    ],
  );
  await maintainHistory(redis);
  return reply === 1;
}

/**
 * Ends the reservation and the tracking of a request that was not sent.
 *
 * @returns as `recordTracked`
 */
export async function recordNotSent(
  redis: RedisClient,
  { day, reservation = '' }: Pick<PaidCall, 'day' | 'reservation'>,
  trackingId = '',
): Promise<boolean> {
  const { keys } = redis;
  const periods = [day, monthOf(day)].map((period) => keys.costs(period));
  const reply = await redis.run(
    endReservationScript,
    [...periods.flatMap(({ running, sums }) => [running, sums]), ...keys.inFlightRequests()],
    [reservation, trackingId],
  );
  return reply === 1;
}

const addUsageScript = luaScript(__dirname, 'addUsage');
const addNestedUsageScript = luaScript(__dirname, 'addNestedUsage');
const recordCostsScript = luaScript(__dirname, 'recordCosts');
const endReservationScript = luaScript(__dirname, 'endReservation');
