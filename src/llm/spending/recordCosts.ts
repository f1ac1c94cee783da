import { retryWhileUnavailable } from '../../base/core/retryWhileUnavailable';
import { DAY_MS, currentTime } from '../../base/core/time';
import {
  type GroupMembership,
  parseMembership,
  serializeMembership,
} from '../../base/domain/groups';
import type { LiveToken } from '../../base/domain/task';
import {
  STORED_FIELDS,
  type StoredUsage,
  SWARM,
  type SummedUsage,
  USED,
} from '../../base/domain/usage';
import type { RedisClient, WithRedis } from '../../base/redis/client';
import { luaScript } from '../../base/redis/script';
import { lua } from '../../base/redis/scriptTypes';
import { DAYS_KEPT, HISTORY_TTL_MS, maintainHistory } from './history';
import { monthOf, UTC } from './periods';
import {
  addAssumedToSwarm,
  addToSwarm,
  groupJoinedBy,
  readLineage,
  swarmRootedAt,
} from './swarmLedger';

/** The usage of one LLM request, and the tasks, workflow, tenant and budgets it is charged to. */
export interface PaidCall {
  /** The tasks that the request was made for. The cost is split equally between them. */
  readonly tasks: readonly LiveToken[];
  /** The swarm to charge if the execution is not running a task. */
  readonly swarm?: string | undefined;
  readonly workflow: { readonly id: string; readonly name: string };
  readonly provider: string;
  readonly model: string;
  /** The tenant, or an empty string if there is none. */
  readonly tenant: string;
  /** The names of the budgets that the request counts towards, including budgets without a limit. */
  readonly budgets: readonly string[];
  /** The date on which the request started. */
  readonly day: string;
  /** The ID of the request's budget reservation. */
  readonly reservation?: string | undefined;
  readonly used: Omit<SummedUsage, 'shared'>;
  /**
   * What counts against budgets besides the cost, in billionths of a dollar: the assumed price of an unpriced request,
   * or the rest of an aborted request's reservation. No report includes it.
   */
  readonly assumed?: number | undefined;
  /** Whether `used` is an estimate. */
  readonly isEstimate?: boolean | undefined;
  /** Date of the price list from which the cost comes, such as `2026-10-15`. */
  readonly listDate?: string | undefined;
  /** The time zone of `day`. UTC by default. */
  readonly timeZone?: string | undefined;
}

/**
 * Returns a copy of a request's cost record without its tasks' access permissions (grants). The copy is stored in
 * Redis, and recording costs does not need them.
 */
export const withoutGrants = (call: PaidCall): PaidCall => ({
  ...call,
  tasks: call.tasks.map((task) => ({ ...task, rights: undefined })),
});

/** The date in UTC, such as `2026-12-24`. */
export const dayOf = (now = currentTime()): string => new Date(now).toISOString().slice(0, 10);

/** TTL of a day's per-budget and per-task costs, in ms. Other costs are rolled up into the month: see history.ts. */
export const KEEP_MS = DAYS_KEPT * DAY_MS;
/**
 * How long to keep trying to record an LLM request's cost while Redis is unavailable, in ms. If this time runs out, the
 * request is later charged at its estimated cost (see inFlight.ts).
 */
const RECORD_WAIT_MS = 60_000;

/** Runs a Redis operation, retrying for up to `RECORD_WAIT_MS` while Redis is unavailable. */
export const persist = <T>(
  withRedis: WithRedis,
  operation: (redis: RedisClient) => Promise<T>,
): Promise<T> => retryWhileUnavailable(() => withRedis(operation), { limitMs: RECORD_WAIT_MS });

/** Identifies the in-flight entry of the request whose cost is being recorded: see inFlight.ts. */
export interface Tracking {
  readonly id: string;
  /**
   * Set only if the request's process was presumed dead. `book` adds the request's estimated cost, and `revoke`
   * subtracts it again. Both are idempotent.
   */
  readonly step?: 'book' | 'revoke';
}

/**
 * Adds an LLM request's usage to its tasks, their groups and swarms, and the daily totals. If a Redis reply is lost,
 * the retry may count the request twice, which errs on the side of exhausting a budget early.
 */
export async function recordCosts(withRedis: WithRedis, call: PaidCall): Promise<void> {
  await recordTracked(withRedis, call, { id: '' });
}

/**
 * Like `recordCosts`, but also removes the request's in-flight entry.
 *
 * @returns whether another process may have treated the request as abandoned and recorded its estimated cost
 */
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

/** The usage counters to record, including the number of requests whose cost is an estimate. */
export type Amounts = Omit<RequestUsage, 'list_date'>;

export const bookedAmounts = ({ used, assumed = 0, isEstimate }: PaidCall): Amounts => ({
  ...used,
  assumed,
  estimated: isEstimate ? used.calls : 0,
});

/**
 * Adds `amounts` to every total that a request is charged to. Amounts may be negative, to correct a request that has
 * already been recorded.
 */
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
  // Add the cost to the swarm's total before `addToDay` releases the request's budget reservation. In the opposite
  // order, the cost would briefly count as neither reserved nor spent.
  if (swarm) await persist(withRedis, (redis) => addToSwarm(redis, swarm, usage.cost, tracking));
  if (swarm && usage.assumed)
    await persist(withRedis, (redis) => addAssumedToSwarm(redis, swarm, usage.assumed, tracking));
  const costs = totals.flatMap(({ total }) => total ?? []);
  return await persist(withRedis, (redis) => addToDay(redis, call, usage, costs, tracking));
}

type RequestUsage = Omit<StoredUsage, 'shared' | 'unmetered'> & { readonly assumed: number };

/** One task's share of a request's usage. `unmetered` is JSON in the format described in `usageFields.lua`. */
type Share = Partial<Omit<StoredUsage, 'unmetered'>> & {
  readonly unmetered?: string;
  readonly assumed?: number;
};

/** A task's cost so far, under the task's name in the day's ranking. */
interface TaskTotal {
  readonly name: string;
  readonly cost: string;
}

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
    // Round symmetrically around zero, so that revoking an estimate subtracts exactly what was added.
    cost: Math.sign(cost) * Math.round(Math.abs(cost) / tasks),
    list_date,
    shared: tasks > 1 ? amounts.calls / tasks : 0,
  };
}

function mapAmounts<T extends Record<string, number>>(amounts: T, map: (n: number) => number): T {
  return Object.fromEntries(Object.entries(amounts).map(([name, n]) => [name, map(n)])) as T;
}

/**
 * Adds usage to a task, its fan-out group and its ancestor tasks. Returns:
 *
 * - `total`: the task's cost so far and the task's name, or undefined if the usage was not added
 * - `swarmLimit`: the Max Cost per Swarm that the task inherits from its ancestors
 */
export async function addToTask(
  withRedis: WithRedis,
  task: LiveToken,
  share: Share,
  { id, step }: Tracking = { id: '' },
): Promise<{ readonly total?: TaskTotal; readonly swarmLimit?: number | undefined }> {
  const { queueId, key, fingerprint, fence } = task;
  const usage = amountsOf(share, USED);
  const assumed = share.assumed ? [{ name: 'assumed_cost', amount: String(share.assumed) }] : [];
  const [cost, group, rootOf] = await persist(withRedis, (redis) =>
    addUsageScript.run(
      redis,
      {
        hash: redis.keys.task(queueId, key),
        markers: step ? [redis.keys.costEstimate(id, task)] : [],
      },
      { identity: 'fingerprint', prefix: fingerprint, fence, step, usage: [...usage, ...assumed] },
    ),
  );
  const child = parseMembership(group);
  if (child) {
    await persist(withRedis, (redis) => {
      const hash = redis.keys.groupKeys(child.group).group;
      const args = { identity: 'writer', prefix: child.nonce, usage } as const;
      return addUsageScript.run(redis, { hash, markers: [] }, args);
    });
  }
  if (cost === undefined) return {};
  const swarmLimit = await rollUp(withRedis, task, child, rootOf, share);
  return { total: { name: `${queueId}\n${key}`, cost }, swarmLimit };
}

const amountsOf = (share: Share, prefix: string) =>
  STORED_FIELDS.flatMap((name) =>
    share[name] ? [{ name: prefix + name, amount: String(share[name]) }] : [],
  );

/**
 * Adds a task's share of an LLM request's usage to the totals of its swarm, its ancestor tasks and their groups.
 *
 * @param rootOf the swarm ID if the task is a swarm's root, otherwise empty
 * @returns the Max Cost per Swarm inherited from the task's ancestors
 */
async function rollUp(
  withRedis: WithRedis,
  task: LiveToken,
  child: GroupMembership | undefined,
  rootOf: string | undefined,
  share: Share,
): Promise<number | undefined> {
  const { cost, assumed } = share;
  const above = groupJoinedBy(task) ?? child;
  const lineage = above && (await persist(withRedis, (redis) => readLineage(redis, above)));
  const { swarm = rootOf, ancestors = [] } = lineage ?? {};
  // Do not add the usage to the same group twice. This could happen for a join task, which collects the results of a
  // fan-out. A join task belongs to the same group as the ancestor that started the fan-out.
  const own = child && serializeMembership(child);
  const outer = ancestors
    .flatMap((one) => one.child ?? [])
    .filter((one) => serializeMembership(one) !== own);
  const addToChild = (redis: RedisClient, member: GroupMembership, isNested: boolean) => {
    const args = { ...member, isNested, usage: amountsOf(share, '') };
    return addNestedUsageScript.run(redis, redis.keys.groupKeys(member.group), args);
  };
  await Promise.all([
    swarm && cost !== undefined && persist(withRedis, (redis) => addToSwarm(redis, swarm, cost)),
    assumed &&
      persist(withRedis, (redis) =>
        addAssumedToSwarm(redis, swarm || swarmRootedAt(task), assumed),
      ),
    child && persist(withRedis, (redis) => addToChild(redis, child, false)),
    ...outer.map((one) => persist(withRedis, (redis) => addToChild(redis, one, true))),
    ...ancestors.map(({ queueId, key, fingerprint, fence }) =>
      persist(withRedis, (redis) =>
        addUsageScript.run(
          redis,
          { hash: redis.keys.task(queueId, key), markers: [] },
          { identity: 'fingerprint', prefix: fingerprint, fence, usage: amountsOf(share, SWARM) },
        ),
      ),
    ),
  ]);
  return lineage?.limit;
}

async function addToDay(
  redis: RedisClient,
  call: Omit<PaidCall, 'used'>,
  { assumed, ...usage }: RequestUsage,
  tasks: readonly TaskTotal[],
  { id, step }: Tracking,
): Promise<boolean> {
  const { workflow, provider, model, tenant, budgets, reservation, timeZone = UTC } = call;
  const { keys } = redis;
  const day = keys.costs(call.day);
  const queueId = call.tasks[0]?.queueId;
  const named = `${provider}:${model}`;
  const isCorrection = Object.values(usage).some((amount) => amount < 0);
  const reply = await recordCostsScript.run(
    redis,
    {
      ...day,
      ...keys.inFlightRequests(),
      totals: keys.costTotals(),
      timeZones: keys.costTimeZones(),
      marker: keys.costEstimate(id),
      periods: [day, keys.costs(monthOf(call.day))],
    },
    {
      keepMs: KEEP_MS,
      historyMs: HISTORY_TTL_MS,
      reservation,
      request: id,
      step,
      cost: usage.cost,
      charged: usage.cost + assumed,
      tenant,
      timeZone,
      workflowField: `workflow\n${workflow.id}\nname`,
      workflowName: workflow.name,
      // Omit `estimated` when it is 0, as it is for most requests.
      usage: Object.entries(usage)
        .filter(([name, amount]) => name !== 'estimated' || amount !== 0)
        .map(([name, amount]) => ({ name, amount })),
      dayPrefixes: [
        'all\n\n',
        `workflow\n${workflow.id}\n`,
        `model\n${named}\n`,
        ...(queueId === undefined ? [] : [`queue\n${queueId}\n`]),
      ],
      // Skip the metrics totals for negative corrections: Prometheus interprets a decreasing counter as a reset.
      totalPrefixes: isCorrection ? [] : [`${queueId ?? ''}\n${named}\n`],
      budgets,
      tasks,
    },
  );
  await maintainHistory(redis);
  return reply === 1;
}

/**
 * Releases the budget reservation and the in-flight entry of a request that was never sent.
 *
 * @returns whether another process may have treated the request as abandoned and recorded its estimated cost
 */
export async function recordNotSent(
  redis: RedisClient,
  { day, reservation }: Pick<PaidCall, 'day' | 'reservation'>,
  trackingId?: string,
): Promise<boolean> {
  const { keys } = redis;
  const periods = [day, monthOf(day)].map((period) => keys.costs(period));
  const args = { reservation, request: trackingId };
  return (
    (await endReservationScript.run(redis, { ...keys.inFlightRequests(), periods }, args)) === 1
  );
}

/** `SummedUsage` fields and their amounts. An amount is text, because that of `unmetered` is JSON. */
const SHARE = lua.list({ name: lua.text, amount: lua.text });
const STEP = lua.optional(lua.choice<NonNullable<Tracking['step']>>());

const addUsageScript = luaScript(__dirname, 'addUsage', {
  keys: { hash: lua.key, markers: lua.list(lua.key) },
  args: {
    identity: lua.choice<'fingerprint' | 'writer'>(),
    prefix: lua.text,
    fence: lua.optional(lua.number),
    step: STEP,
    usage: SHARE,
  },
  reply: lua.reply<[cost: string, membership: string, rootOf: string] | []>(),
});

const addNestedUsageScript = luaScript(__dirname, 'addNestedUsage', {
  keys: { group: lua.key, children: lua.key },
  args: { nonce: lua.text, index: lua.numeral, isNested: lua.flag, usage: SHARE },
});

const recordCostsScript = luaScript(__dirname, 'recordCosts', {
  keys: {
    usage: lua.key,
    tenants: lua.key,
    unpricedTenants: lua.key,
    estimatedTenants: lua.key,
    tasks: lua.key,
    totals: lua.key,
    timeZones: lua.key,
    inFlight: lua.key,
    estimates: lua.key,
    marker: lua.key,
    periods: lua.list({
      budgets: lua.key,
      limits: lua.key,
      shares: lua.key,
      running: lua.key,
      sums: lua.key,
    }),
  },
  args: {
    keepMs: lua.numeral,
    historyMs: lua.numeral,
    reservation: lua.optional(lua.text),
    request: lua.optional(lua.text),
    step: STEP,
    cost: lua.numeral,
    charged: lua.numeral,
    tenant: lua.optional(lua.text),
    timeZone: lua.text,
    workflowField: lua.text,
    workflowName: lua.text,
    usage: lua.list({ name: lua.text, amount: lua.numeral }),
    dayPrefixes: lua.list(lua.text),
    totalPrefixes: lua.list(lua.text),
    budgets: lua.list(lua.text),
    tasks: lua.list({ cost: lua.text, name: lua.text }),
  },
  reply: lua.reply<0 | 1>(),
});

const endReservationScript = luaScript(__dirname, 'endReservation', {
  keys: {
    inFlight: lua.key,
    estimates: lua.key,
    periods: lua.list({ running: lua.key, sums: lua.key }),
  },
  args: { reservation: lua.optional(lua.text), request: lua.optional(lua.text) },
  reply: lua.reply<0 | 1>(),
});
