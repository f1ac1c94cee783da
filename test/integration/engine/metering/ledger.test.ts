import { randomUUID } from 'node:crypto';

import * as fc from 'fast-check';

import { bookAbandonedRequests, type BudgetSettings, type LiveToken } from '../../../../src';
import { currentTime } from '../../../../src/base/core/time';
import { reserveBudgets } from '../../../../src/llm/spending/budgets';
import { addDays, daysOfMonth, endOf, monthOf } from '../../../../src/llm/spending/periods';
import { dayOf, type PaidCall, recordCosts } from '../../../../src/llm/spending/recordCosts';
import { readBudgets, readCosts } from '../../../../src/llm/costReports/report';
import { recordUnmetered } from '../../../../src/llm/spending/unmetered';
import type { DeliveryItem } from '../../../../src/base/domain/host';
import { DOLLAR } from '../../../../src/base/domain/usage';
import { BudgetRefusal } from '../../../../src/engine/metering/budgetRules';
import type { Booking, Charge } from '../../../../src/engine/metering/requestCosts';
import { withRedis, withRedisOf, type WithRedis } from '../../../../src/base/redis/client';
import { Keys } from '../../../../src/base/redis/keys';
import { readTask } from '../../../../src/base/redis/taskRecord';
import { liveToken } from '../../../support/engine/groups';
import {
  type CostsOptions,
  costsWith,
  newCallback,
} from '../../../support/engine/rateLimitCallback';
import { eventually, until } from '../../../support/time/until';
import { TestHost, useServers } from '../../../support/engine/world';
import { modelRuns } from '../../../support/jest/seed';

// Mock `currentTime` rather than `Date.now`, because the package corrects `Date.now` to match the Redis clock.
jest.mock('../../../../src/base/core/time', () => ({
  ...jest.requireActual<object>('../../../../src/base/core/time'),
  currentTime: jest.fn(Date.now),
}));

const world = useServers();

/** Prices in dollars per million tokens: an output token costs one cent, and input is free. */
const PRICES = { input: 0, output: 10_000 };
const CENT = DOLLAR / 100;
const MAX_PREFETCH = 2000;
const AT_ONCE = { maxMs: 0 };

const setClock = (ms: number) => jest.mocked(currentTime).mockReturnValue(ms);

/** Each test has its own workflow, because an estimate depends on the workflow's earlier responses in this process. */
let ownWorkflow: { id: string; name: string };
beforeEach(() => void (ownWorkflow = { id: randomUUID(), name: 'Leads' }));

// Fix the clock at noon, so that no test crosses midnight.
beforeEach(() => void setClock(Date.parse('2026-12-15T12:00Z')));

const keys = () => new Keys(world.redis.prefix);

const costs = (budget: Partial<BudgetSettings>, more: CostsOptions = {}) =>
  costsWith({
    prices: PRICES,
    budget: { ifUsedUp: 'dead_letter', ...budget },
    withRedis: withRedisOf(world.redis),
    workflow: ownWorkflow,
    ...more,
  });

const requestOf = (maxOutput?: number) => ({ model: 'm', input: 1, output: 100, maxOutput });
const respond = (charge: Charge, output: number) =>
  charge.book(charge.bookingOf({ input: 1, output, by: 'provider' }));

const total = async () => (await withRedis(world.redis, (redis) => readCosts(redis))).total;

async function runningTasks(count: number): Promise<LiveToken[]> {
  const host = new TestHost(() => undefined);
  for (let left = count; left > 0; left -= MAX_PREFETCH) {
    await world.consume({ prefetch: Math.min(left, MAX_PREFETCH) }, host);
  }
  for (let at = 0; at < count; at += 1) {
    await world.plain.publish('work', { task_id: `t${at}`, intent: 'b' });
  }
  await host.started(count);
  return host.runs.map(({ items }) => liveToken(items[0] as DeliveryItem));
}

/**
 * Reserves budget for a request and marks it as in flight, as if from a separate process.
 *
 * @throws BudgetRefusal if a budget rejects the request
 */
async function send(
  budget: Partial<BudgetSettings>,
  max: number | undefined,
  more: CostsOptions = {},
) {
  const { client } = world.keys;
  const { inFlight: ids, estimates } = keys().inFlightRequests();
  let isCutOff = false;
  const connection: WithRedis = (operation) =>
    isCutOff ? Promise.reject(new Error('cut off')) : withRedis(world.redis, operation);
  const before = await client.hkeys(estimates);
  const charge = await costs(budget, { ...more, withRedis: connection }).reserve(
    requestOf(max),
    AT_ONCE,
  );
  charge.start(100);
  const id = await until('the registration', async () =>
    (await client.hkeys(estimates)).find((each) => !before.includes(each)),
  );
  return {
    charge,
    /**
     * Simulates a long disconnection from Redis, during which the request's in-flight record and reservation expire.
     */
    async vanish() {
      isCutOff = true;
      const { reservation = '', day } = JSON.parse((await client.hget(estimates, id)) ?? '');
      await client.zadd(ids, 'XX', 1, id);
      for (const period of [day, monthOf(day)]) {
        await client.zadd(keys().costs(period).running, 'XX', 1, reservation);
      }
    },
    reconnect: () => (isCutOff = false),
  };
}

test('for any sequence of request events, the recorded costs match the expected bill and stay within the budget', async () => {
  const RUNS = modelRuns(100);
  const LIMIT = 100;
  const tasks = await runningTasks(RUNS);
  const event = fc.record({
    kind: fc.constantFrom(
      'send',
      'send',
      'send',
      'respond',
      'time out',
      'unsent',
      'vanish',
      'sweep',
      'report',
      'report again',
      'run unmetered',
      'withdraw a name',
    ),
    which: fc.nat(5),
    tokens: fc.integer({ min: 1, max: 40 }),
  });
  const field = fc.constantFrom('perTask', 'perDay', 'perMonth', 'perTenant', 'perTenantMonth');
  let run = 0;
  const play = fc.property(
    field,
    fc.array(event, { minLength: 10, maxLength: 30 }),
    async (limit, events) => {
      const task = tasks[run] as LiveToken;
      const name = `run ${(run += 1)}`;
      const payer = {
        tasks: { tasks: [task], isAlone: true },
        tenant: name,
        workflow: { id: name, name },
      };
      const open: (Awaited<ReturnType<typeof send>> & {
        max: number;
        /** What is reported if the request is interrupted. */
        likely: number;
        hasVanished?: boolean;
      })[] = [];
      let longestResponse: number | undefined;
      /** Reports show `cents`, and budgets count `charged`. */
      const bill = { calls: 0, cents: 0, charged: 0, estimated: 0 };
      const add = (cents: number, charged: number, estimated: number) =>
        Object.assign(bill, {
          calls: bill.calls + 1,
          cents: bill.cents + cents,
          charged: bill.charged + charged,
          estimated: bill.estimated + estimated,
        });
      const paid: { call: PaidCall; cents: number; charged: number }[] = [];
      let hasReported = false;
      const sweep = () => bookAbandonedRequests(withRedisOf(world.redis));
      /**
       * The node names that should be listed as unmetered. Each unmetered run adds a name. Reporting the run's cost
       * removes that name.
       */
      const unmetered: string[] = [];
      const change = (added: string[], removed: string[]) =>
        recordUnmetered(withRedisOf(world.redis), [task], {
          added,
          removed,
          workflow: payer.workflow,
          timeZone: 'UTC',
        });
      for (const { kind, which, tokens } of events) {
        const request = open[which % open.length];
        if (kind === 'run unmetered') {
          unmetered.push(`Node ${which % 3}`);
          await change(unmetered.slice(-1), []);
        } else if (kind === 'withdraw a name') {
          await change([], unmetered.splice(which % (unmetered.length + 1), 1));
        } else if (kind === 'send') {
          const sent = await send({ [limit]: LIMIT * CENT }, tokens, payer).catch(
            (error: unknown) => {
              if (!(error instanceof BudgetRefusal)) throw error;
            },
          );
          const held = open.reduce((sum, { max }) => sum + max, 0);
          expect(sent !== undefined).toBe(bill.charged + held + tokens <= LIMIT);
          const likely = Math.min(tokens, longestResponse ?? tokens);
          if (sent) open.push({ ...sent, max: tokens, likely });
        } else if (kind === 'sweep') {
          await Promise.all([sweep(), sweep()]);
        } else if (kind.startsWith('report')) {
          const earlier = kind === 'report' ? undefined : paid.splice(0, which);
          const report = { model: 'm', requests: 1, input: 0, cached: 0, output: 0 };
          if (earlier?.length === 0) continue;
          const calls = earlier?.map(({ call }) => call);
          await costs({}, payer).report({ ...report, cost: tokens * CENT }, calls);
          bill.calls += earlier ? 0 : 1;
          for (const field of ['cents', 'charged'] as const)
            bill[field] += tokens - (earlier ?? []).reduce((sum, old) => sum + old[field], 0);
          bill.estimated -= (calls ?? []).filter(({ isEstimate }) => isEstimate).length;
          hasReported = true;
        } else if (request && kind === 'vanish') {
          if (!request.hasVanished) await request.vanish();
          request.hasVanished = true;
        } else if (request) {
          open.splice(open.indexOf(request), 1);
          request.reconnect();
          const { charge, max, likely } = request;
          const output = Math.min(tokens, max);
          if (kind === 'respond') longestResponse = Math.max(longestResponse ?? 0, output);
          const book = (booking: Booking, cents: number, charged: number, estimated: number) => {
            paid.push({ call: charge.callOf(booking), cents, charged });
            add(cents, charged, estimated);
            return charge.book(booking);
          };
          const response = charge.bookingOf({ input: 1, output, by: 'provider' });
          const ends = {
            respond: () => book(response, output, output, 0),
            'time out': () => book(charge.estimate, likely, max, 1),
            unsent: () => charge.release(),
          };
          // Sometimes race with a sweep, in which another process records the estimated cost of abandoned requests.
          await Promise.all([which % 2 === 0 && sweep(), ends[kind as keyof typeof ends]()]);
        }
      }
      for (const request of open) {
        if (!request.hasVanished) await request.vanish();
        add(request.likely, request.max, 1);
      }
      await sweep();

      const [report, { usage }] = await withRedis(world.redis, (redis) =>
        Promise.all([readCosts(redis), readTask(redis, task, 'usage')]),
      );
      const expected = [bill.calls, bill.cents, bill.estimated > 0];
      for (const found of [usage, report.workflows.find(({ id }) => id === name)]) {
        const { calls = 0, cost_usd: cost, is_estimated: isEstimated = false } = found ?? {};
        expect([calls, Math.round((cost ?? 0) * 100), isEstimated]).toEqual(expected);
        expect(found?.unmetered_nodes ?? []).toEqual([...new Set(unmetered)].sort());
      }
      // Costs passed to `report` are recorded even above the budget, so check the limit only if `report` was never
      // called.
      if (!hasReported) expect(bill.charged).toBeLessThanOrEqual(LIMIT);
      // Stop the heartbeat timers of the simulated dead processes.
      await Promise.all(open.map(({ charge }) => charge.release()));
    },
  );
  await fc.assert(play, { numRuns: RUNS, endOnFailure: true });
});

test('after a crash, the next LLM request records an estimated cost for the interrupted request, even without a budget', async () => {
  const crashed = await send({}, undefined);
  await crashed.vanish();
  const next = await send({}, undefined);
  await respond(next.charge, 7);
  await eventually(async () => expect((await total())?.calls).toBe(2));
  expect(await total()).toMatchObject({ cost_usd: 1.07, is_estimated: true });
  await crashed.charge.release();
});

test('image requests without a known price are allowed until their reported costs use up the budget', async () => {
  const ofImages = costs({ perDay: 10 * CENT }, { prices: undefined });
  const generate = () => ofImages.reserve({ ...requestOf(), mayBeUnpriced: true }, AT_ONCE);
  const report = { model: undefined, cost: 5 * CENT, requests: 1, input: 0, cached: 0, output: 0 };
  for (let count = 0; count < 2; count += 1) {
    const charge = await generate();
    charge.start(0);
    const booking = charge.bookingOf({ input: 0, by: 'estimate' });
    await charge.book(booking);
    await ofImages.report(report, [charge.callOf(booking)]);
    await ofImages.refuseIfExceeded(AT_ONCE);
  }
  expect(await total()).toEqual({
    ...{ calls: 2, cost_usd: 0.1 },
    ...{ input_tokens: 0, cached_tokens: 0, output_tokens: 0 },
  });
  await expect(generate()).rejects.toThrow('is $0.10, $0.10 has been spent');
  // The lifetime totals must never decrease, because Prometheus would treat that as a counter reset.
  expect(await world.keys.client.hgetall(keys().costTotals())).toMatchObject({
    '\nopenai:m\ncalls': '2',
    '\nopenai:m\ncost': String(10 * CENT),
  });
});

test('a reported cost that exceeds the budget is still recorded, and the following budget check fails', async () => {
  const reports = costs({ perDay: 10 * CENT });
  await reports.report({
    model: undefined,
    cost: 11 * CENT,
    requests: 1,
    input: 0,
    cached: 0,
    output: 0,
  });
  await expect(reports.refuseIfExceeded(AT_ONCE)).rejects.toThrow('$0.11 has been spent');
  expect(await total()).toMatchObject({ calls: 1, cost_usd: 0.11 });
});

describe('a failed LLM request', () => {
  const errorWith = (more: object, message = 'x') => Object.assign(new Error(message), more);
  const ESTIMATE = { calls: 1, cost_usd: 0.5, is_estimated: true };
  const completion = { usage: { prompt_tokens: 7, completion_tokens: 3 } };
  const NO_TOKENS = { calls: 1, input_tokens: 0, cached_tokens: 0, output_tokens: 0 };

  test.each<[what: string, error: object, booked: unknown]>([
    [
      'an estimate after a timeout',
      errorWith({}, 'Request timed out.'),
      expect.objectContaining(ESTIMATE),
    ],
    [
      'an estimate after a lost connection',
      errorWith({ code: 'ECONNRESET' }),
      expect.objectContaining(ESTIMATE),
    ],
    [
      'an estimate after a proxy timeout',
      errorWith({ status: 524 }),
      expect.objectContaining(ESTIMATE),
    ],
    [
      'an unknown amount after a server error',
      errorWith({ status: 500 }),
      { ...NO_TOKENS, cost_usd: null, unpriced_calls: 1 },
    ],
    [
      'nothing when the provider rejects it with HTTP 429',
      errorWith({ status: 429 }),
      { ...NO_TOKENS, cost_usd: 0 },
    ],
    [
      'for the usage that the provider reports with the error',
      { completion },
      { ...NO_TOKENS, input_tokens: 7, output_tokens: 3, cost_usd: 0.03 },
    ],
    [
      'nothing, and is not counted, if the connection is refused',
      errorWith({ code: 'ECONNREFUSED' }),
      undefined,
    ],
    [
      'nothing, and is not counted, with a bad certificate',
      errorWith({ code: 'CERT_HAS_EXPIRED' }),
      undefined,
    ],
  ])('is charged %s', async (_what, error, booked) => {
    const { callback, enter } = newCallback({ costs: costs({ perDay: DOLLAR }) });
    await enter('run', requestOf(50));
    const { running } = keys().costs(dayOf());
    // Otherwise the reservation would also disappear by expiring.
    await world.keys.client.pexpire(running, 3_600_000);
    await callback.fail('run', error);
    await eventually(async () => expect(await world.keys.client.exists(running)).toBe(0));
    expect(await total()).toEqual(booked);
  });

  test('is recorded in addition to its successful retry', async () => {
    const { callback, enter } = newCallback({ costs: costs({}) });
    await enter('run', requestOf(50));
    await callback.repeat(errorWith({ status: 500 }), 2);
    const message = { usage_metadata: { input_tokens: 7, output_tokens: 3 } };
    await callback.end('run', { generations: [[{ text: 'x', message }]] });
    await eventually(async () => expect((await total())?.calls).toBe(2));
    expect(await total()).toMatchObject({ cost_usd: 0.03, unpriced_calls: 1 });
  });
});

describe('budgets for requests without an output token limit', () => {
  const budget = { perDay: 10 * DOLLAR };
  const isBusy = (sending: Promise<unknown>) => expect(sending).rejects.toThrow('in flight');

  test('requests run one at a time when little budget is left, until it is exhausted', async () => {
    const first = await send(budget, undefined);
    await isBusy(send(budget, undefined));
    await isBusy(send(budget, 1));
    await respond(first.charge, 999);
    await respond((await send(budget, undefined)).charge, 1);
    await expect(send(budget, undefined)).rejects.toThrow(/is \$10\.00, \$10\.00 has been spent$/);
  });

  test('a request is rejected if its prompt alone exceeds the budget', async () => {
    const prices = { input: 1_000_000, output: 1 };
    const sending = send({ perDay: DOLLAR / 2 }, undefined, { prices });
    await expect(sending).rejects.toThrow('the request may cost $1.00');
  });

  test('later requests reserve more output tokens after a response exceeds its reservation', async () => {
    const more = { unboundedOutput: 100, workflow: { id: 'learns', name: '' } };
    const [first, second] = [
      await send(budget, undefined, more),
      await send(budget, undefined, more),
    ];
    await respond(first.charge, 400);
    await second.charge.release();
    const third = await send(budget, undefined, more);
    await isBusy(send(budget, undefined, more));
    await third.charge.release();
  });

  test('a response with neither usage nor text is charged its reserved amount', async () => {
    const { charge } = await send(budget, undefined, {
      unboundedOutput: 300,
      workflow: { id: 'empty', name: '' },
    });
    await charge.book(charge.bookingOf({ input: 1, by: 'estimate' }));
    expect(await total()).toMatchObject({ cost_usd: 3, is_estimated: true });
  });
});

test('an exhausted budget does not reject requests to a free model', async () => {
  await respond((await send({}, 100)).charge, 100);
  await expect(send({ perDay: CENT }, 1)).rejects.toThrow('exhausted');
  await (await send({ perDay: CENT }, 1, { prices: { input: 0, output: 0 } })).charge.release();
});

describe('a monthly budget', () => {
  const spend = (day: string, dollars: number) =>
    recordCosts(withRedisOf(world.redis), {
      ...{ tasks: [], workflow: ownWorkflow, provider: 'openai', model: 'm', day },
      ...{ tenant: 'acme', budgets: [ownWorkflow.id, `${ownWorkflow.id}\nacme`] },
      used: { calls: 1, input: 1, cached: 0, output: 1, cost: dollars * DOLLAR, unpriced: 0 },
    });

  test.each(['perMonth', 'perTenantMonth'])(
    'counts the costs of every day of the current month and of no other month (%s)',
    async (field) => {
      const month = monthOf(dayOf());
      const days = daysOfMonth(month);
      await spend(addDays(`${month}-01`, -1), 50);
      await spend(days[0] ?? '', 4);
      await spend(days.at(-1) ?? '', 4);
      const budget = { [field]: 10 * DOLLAR, perDay: 100 * DOLLAR };
      await respond((await send(budget, 200, { tenant: 'acme' })).charge, 150);
      expect(await withRedis(world.redis, (redis) => readBudgets(redis, 0.8, month))).toMatchObject(
        [{ spent_usd: 9.5, limit_usd: 10, isUsedUp: false }],
      );
      await expect(send(budget, 51, { tenant: 'acme' })).rejects.toThrow(
        /Month is \$10\.00, \$9\.50 has been spent/,
      );
    },
  );

  test('counts an in-flight reservation from the previous day', async () => {
    const month = monthOf(dayOf());
    const at = (day: string) => setClock(Date.parse(`${month}-${day}T12:00Z`));
    at('01');
    const { charge } = await send({ perMonth: DOLLAR }, 60);
    at('02');
    await expect(send({ perMonth: DOLLAR }, 60)).rejects.toThrow('in flight');
    await charge.release();
  });
});

test('a daily budget resets at midnight in its own time zone', async () => {
  const timeZone = 'Asia/Kolkata';
  const midnight = endOf(dayOf(), timeZone);
  setClock(midnight - 1);
  await respond((await send({ perDay: DOLLAR }, 100, { timeZone })).charge, 100);
  await expect(send({ perDay: DOLLAR }, 1, { timeZone })).rejects.toMatchObject({
    description: expect.stringContaining('wait until 00:00 (Asia/Kolkata)'),
  });
  setClock(midnight);
  await (await send({ perDay: DOLLAR }, 100, { timeZone })).charge.release();
});

test('a per-task budget counts a cost that is recorded while another request is reserving budget', async () => {
  const [task] = (await runningTasks(1)) as [LiveToken];
  const first = await send({ perTask: DOLLAR }, 60, { tasks: { tasks: [task], isAlone: true } });
  let operations = 0;
  // Bill the first request between the two Redis operations of a reservation: reading the task's cost, and reserving.
  const racing: WithRedis = async (operation) => {
    if ((operations += 1) === 2) await respond(first.charge, 60);
    return await withRedis(world.redis, operation);
  };
  const budget = { name: `task\n${task.queueId}\n${task.key}`, limit: DOLLAR, task };
  expect(await reserveBudgets(racing, [budget], 60 * CENT, AT_ONCE)).toMatchObject({
    kind: 'used_up',
  });
});

test.each(['perDay', 'perTask', 'perSwarm'] as const)(
  'an aborted request is reported at its expected cost, but %s counts its reservation',
  async (field) => {
    const tasks = { tasks: await runningTasks(1), isAlone: true };
    const budget = { [field]: 300 * CENT };
    const { charge } = await send(budget, 250, { tasks });
    await charge.book(charge.estimate);
    expect(await total()).toMatchObject({ cost_usd: 1, output_tokens: 100, is_estimated: true });
    await expect(send(budget, 51, { tasks })).rejects.toThrow('$2.50');
    await send(budget, 50, { tasks });
  },
);

test('an aborted request is reported no longer than the longest response so far', async () => {
  await respond((await send({}, 250)).charge, 7);
  const { charge } = await send({}, 250);
  await charge.book(charge.estimate);
  expect(await total()).toMatchObject({ calls: 2, output_tokens: 14 });
});
