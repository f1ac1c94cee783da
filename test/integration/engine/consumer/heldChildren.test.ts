import { HOUR_MS, MINUTE_MS } from '../../../../src/base/core/time';
import type { GroupOptions } from '../../../../src/base/domain/groups';
import type { DeliveryItem } from '../../../../src/base/domain/host';
import type { RunEnd } from '../../../../src/base/domain/outcome';
import { withPublisher } from '../../../../src/base/rabbitmq/publisher';
import { withRedis } from '../../../../src/base/redis/client';
import { awaitGroup } from '../../../../src/engine/groups/awaitGroup';
import { fanOut } from '../../../../src/engine/groups/fanOut';
import {
  backlogKeyIn,
  childIn,
  childrenOf,
  consumeWith,
  FAILED,
  fanOutFrom,
  groupOf,
  hostOf,
  liveToken,
  SUCCEEDED,
} from '../../../support/engine/groups';
import { useServers } from '../../../support/engine/world';
import { eventually } from '../../../support/time/until';
import { controlsOf, untilSettled } from './controls';
import { atDailyQuota, rejectByBudget, type Spent } from './holds';

const world = useServers();
const { retryAll, send } = controlsOf(world);

const FAILS = { ifHeld: 'fail_if_awaited' } as const;
const HELD = /^The task was held: Max Cost \(\$[\d.]+\) is exhausted until /;

type Refuse = (item: DeliveryItem) => Promise<RunEnd | undefined>;
const byBudget =
  (spent?: Spent): Refuse =>
  (item) =>
    rejectByBudget(world, item, spent);

/** Starts the trigger of `work`. Its first `passes` runs succeed, and the others are refused until `raise`. */
async function startWorker(refuse: Refuse, passes = 0, prefetch = 1) {
  let left = passes;
  const host = hostOf(async (item) => (left-- > 0 ? SUCCEEDED : await refuse(item)));
  const options = { prefetch, retry: { atDailyQuota: 'hold' } } as const;
  const trigger = await world.consume(options, host, { backlogCapacity: 4 });
  const raise = () => {
    left = Infinity;
    return retryAll();
  };
  return { trigger, host, raise };
}

interface Rows {
  readonly queue?: string;
  readonly tenantOf?: (index: number) => string;
  readonly hasCaller?: boolean;
  readonly parent?: DeliveryItem;
}

/** Sends children as Run in Parallel does, and returns the ID of their group. */
async function sendRows(count: number, settings: GroupOptions, rows: Rows = {}) {
  const { queue = 'work', tenantOf, hasCaller = true, parent } = rows;
  const { group_id } = await withPublisher(world.broker, (publisher) =>
    fanOut(
      {
        ...{ count, settings, publisher, place: 'Parallel', parent: parent && liveToken(parent) },
        request: (at) => ({ ...childIn(queue, at), tenant: tenantOf?.(at) }),
        withRedis: (act) => withRedis(world.redis, act),
      },
      { installation: 'n8n', asked: [], hasCaller },
    ),
  );
  return group_id;
}

async function resultsOf(group: string) {
  const wait = { deadlineMs: HOUR_MS, signal: new AbortController().signal };
  await awaitGroup((act) => withRedis(world.redis, act), group, wait);
  return await childrenOf(world, group);
}

const untilNoted = (group: string, count: number, note = HELD) =>
  eventually(async () =>
    expect(await childrenOf(world, group)).toMatchObject(
      Array(count).fill({ state: 'open', message: expect.stringMatching(note) }),
    ),
  );

describe('if a caller waits', () => {
  test('held rows fail at once, also in an overflow queue, and never run. Finished rows stay done.', async () => {
    const { trigger, host, raise } = await startWorker(byBudget(), 2);
    const rows = await resultsOf(await sendRows(20, FAILS));
    expect(rows).toMatchObject([
      ...Array(2).fill({ state: 'done' }),
      ...Array(18).fill({
        state: 'canceled',
        reason: 'budget_exceeded',
        message: expect.stringMatching(HELD),
      }),
    ]);
    await raise();
    await send('after');
    await untilSettled(trigger, 'done', 3);
    await trigger.idle();
    expect(host.runs).toHaveLength(4);
  });

  test('rows that are sent during a hold fail without an execution, and name a daily quota', async () => {
    const { trigger, host } = await startWorker(async () => atDailyQuota());
    await send('first');
    await trigger.event('budget_hold');
    const failed = { reason: 'quota_exceeded', message: expect.stringContaining('node "Send"') };
    expect(await resultsOf(await sendRows(3, FAILS))).toMatchObject(Array(3).fill(failed));
    expect(host.runs).toHaveLength(1);
  });

  test.each<[string, Refuse, string]>([
    ['a budget', byBudget(), 'budget_exceeded'],
    ['a daily quota', async () => atDailyQuota(), 'quota_exceeded'],
  ])('all rows of a batch that meets %s fail', async (_name, refuse, reason) => {
    const options = { prefetch: 3, batchSize: 3, batchWaitMs: MINUTE_MS };
    const host = hostOf(refuse);
    await world.consume({ ...options, retry: { atDailyQuota: 'hold' } }, host);
    expect(await resultsOf(await sendRows(9, FAILS))).toMatchObject(Array(9).fill({ reason }));
    expect(host.runs[0]?.items).toHaveLength(3);
  });

  test('only the rows of a held tenant fail', async () => {
    const refuse = byBudget({ tenant: 'acme' });
    await startWorker(async (item) => (item.tenant === 'acme' ? await refuse(item) : SUCCEEDED));
    const tenantOf = (at: number) => (at % 2 ? 'globex' : 'acme');
    const rows = await resultsOf(await sendRows(4, FAILS, { tenantOf }));
    expect(rows.map(({ state }) => state)).toEqual(['canceled', 'done', 'canceled', 'done']);
  });

  test.each([
    ['succeed if the hold ends', true, 'done'],
    ['fail if the hold continues', false, 'canceled'],
  ])('rows sit out a hold of minutes, and %s', async (_name, isRaised, state) => {
    let until = Date.now() + 4 * MINUTE_MS;
    const { raise } = await startWorker((item) => rejectByBudget(world, item, { until }));
    const group = await sendRows(8, FAILS);
    await untilNoted(group, 8);
    until += HOUR_MS;
    await (isRaised ? raise() : retryAll());
    expect(await resultsOf(group)).toMatchObject(Array(8).fill({ state }));
  });

  test('rows fail at once if a hold of minutes outlasts their deadline', async () => {
    await startWorker(byBudget({ until: Date.now() + 4 * MINUTE_MS }));
    const group = await sendRows(2, { ...FAILS, deadlineMs: 3 * MINUTE_MS });
    expect(await resultsOf(group)).toMatchObject(Array(2).fill({ state: 'canceled' }));
  });

  test('rows wait for a running trial', async () => {
    let refuse = byBudget();
    const { trigger, host, raise } = await startWorker((item) => refuse(item), 0, 3);
    await send('first');
    await trigger.event('budget_hold');
    refuse = async () => undefined;
    await retryAll();
    await host.started(2);
    const group = await sendRows(2, FAILS);
    await untilNoted(group, 2);
    await raise();
    host.runs[1]?.end(SUCCEEDED);
    const rows = await resultsOf(group);
    expect(rows.map(({ state, message }) => message ?? state)).toEqual(['done', 'done']);
  });

  test('rows with Wait Until the Next Day are dead-lettered', async () => {
    await startWorker(byBudget({ ifUsedUp: 'next_day' }));
    const failed = {
      state: 'dead_lettered',
      message: expect.stringMatching(/^The budget.*Max Cost/),
    };
    expect(await resultsOf(await sendRows(2, FAILS))).toMatchObject([failed, failed]);
  });
});

test.each<[string, GroupOptions, Rows, Spent]>([
  ['nobody waits', FAILS, { hasCaller: false }, {}],
  ['the group is set to wait', { ifHeld: 'wait' }, {}, {}],
  ['they wait for the next day', FAILS, { hasCaller: false }, { ifUsedUp: 'next_day' }],
])('if %s, held rows say why, and run after the release', async (_name, settings, rows, spent) => {
  const { raise } = await startWorker(byBudget(spent));
  const group = await sendRows(3, settings, rows);
  await untilNoted(group, 3, /^The task was held: .*Max Cost/);
  await raise();
  const results = await resultsOf(group);
  expect(results.map(({ state, message }) => message ?? state)).toEqual(Array(3).fill('done'));
});

test("a row still names the budget after it was canceled at its group's deadline, of which the trigger warns", async () => {
  const { trigger } = await startWorker(byBudget());
  const group = await sendRows(2, { deadlineMs: 3000 });
  await resultsOf(group);
  const late = { state: 'canceled', message: expect.stringMatching(HELD) };
  await eventually(async () => expect(await childrenOf(world, group)).toMatchObject([late, late]));
  await trigger.event('budget_hold', ({ text }) => text.includes('have a deadline before'));
});

describe('a held grandchild', () => {
  /** Starts the queue `middle`, whose tasks send two rows to `work`, and fail unless both are done. */
  const startMiddle = () =>
    consumeWith(world, 'middle', async (parent) => {
      const rows = await resultsOf(await sendRows(2, {}, { parent, hasCaller: false }));
      return rows.every(({ state }) => state === 'done') ? SUCCEEDED : FAILED;
    });

  test('fails at once for the caller at the top, whose row names the budget', async () => {
    await Promise.all([startWorker(byBudget()), startMiddle()]);
    const [row] = await resultsOf(await sendRows(1, FAILS, { queue: 'middle' }));
    expect(row?.message).toMatch(/^A subtask was held: Max Cost .* there is no such page$/);
  });

  test('is canceled at the deadline at the top', async () => {
    const [{ host, raise, trigger }, middle] = await Promise.all([
      startWorker(byBudget()),
      startMiddle(),
    ]);
    const [row] = await resultsOf(await sendRows(1, { deadlineMs: 4000 }, { queue: 'middle' }));
    expect(row).toMatchObject({ state: 'open', message: expect.stringContaining('Max Cost') });
    await untilSettled(middle, 'dead_lettered');
    await raise();
    await send('after');
    await untilSettled(trigger, 'done');
    await trigger.idle();
    expect(host.runs).toHaveLength(2);
  });

  test('is no longer named once it has started', async () => {
    let refuse = byBudget();
    const [{ host }] = await Promise.all([startWorker((item) => refuse(item)), startMiddle()]);
    const group = await sendRows(1, {}, { queue: 'middle' });
    await untilNoted(group, 1, /^A subtask was held/);
    await eventually(async () =>
      expect((await world.keys.keys()).filter((key) => key.includes('tenant-wait'))).toHaveLength(
        2,
      ),
    );
    refuse = async () => undefined;
    await retryAll();
    await host.started(2);
    expect((await childrenOf(world, group))[0]?.message).toBeUndefined();
    expect(await groupOf(world, group)).toMatchObject({ open: 1 });
    refuse = async () => SUCCEEDED;
    host.runs[1]?.end(SUCCEEDED);
    await resultsOf(group);
  });
});

test("the join of a conversation's task arrives at once, and its failures name the budget", async () => {
  await startWorker(byBudget());
  const plan = { count: 2, request: (at: number) => childIn('work', at), settings: FAILS };
  const chats = await world.consume(
    { queue: 'chats', conversation: { from: 'data.chat', quietMs: 100 } },
    hostOf(async (item) => {
      if (item.intent !== 'join') await fanOutFrom(world, item, plan);
      return SUCCEEDED;
    }),
  );
  await world.plain.publish('chats', { task_id: 'hello', intent: 'ask', data: { chat: 'c1' } });
  await chats.host.started(2);
  const failure = { reason: 'budget_exceeded', message: expect.stringMatching(HELD) };
  expect(backlogKeyIn(chats.host.runs[1]?.items[0] as DeliveryItem)).toMatchObject({
    failures: [failure, failure],
  });
});
