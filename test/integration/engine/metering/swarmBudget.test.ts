import { type BudgetSettings, getTask, type LiveToken } from '../../../../src';
import type { DeliveryItem } from '../../../../src/base/domain/host';
import { DOLLAR } from '../../../../src/base/domain/usage';
import { withRedis, withRedisOf } from '../../../../src/base/redis/client';
import { BudgetRefusal } from '../../../../src/engine/metering/budgetRules';
import {
  CHILDREN,
  childIn,
  childrenOf,
  declareQueue,
  type FanOutPlan,
  fanOutFrom,
  backlogKeyIn,
  groupOf,
  liveToken,
  PARENTS,
  SUCCEEDED,
} from '../../../support/engine/groups';
import { type CostsOptions, costsWith } from '../../../support/engine/rateLimitCallback';
import { TestHost, useServers, type RunningConsumer } from '../../../support/engine/world';

const world = useServers();
beforeEach(() => declareQueue(world, CHILDREN));

const CENT = DOLLAR / 100;

/** Simulates an LLM request that costs ten cents, and returns whether the budgets allowed it. */
async function request(
  tasks: readonly LiveToken[],
  budget: Partial<BudgetSettings> = {},
  more: CostsOptions = {},
): Promise<boolean> {
  const costs = costsWith({
    prices: { input: 0, output: 10_000 },
    budget: { ifUsedUp: 'next_day', ...budget },
    withRedis: withRedisOf(world.redis),
    tasks: { tasks, isAlone: tasks.length === 1 },
    ...more,
  });
  try {
    const asked = { model: 'm', input: 1, output: 10, maxOutput: 10 };
    const charge = await costs.reserve(asked, { maxMs: 30_000 });
    charge.start(10);
    await charge.book(charge.bookingOf({ input: 1, output: 10, by: 'provider' }));
    return true;
  } catch (error) {
    if (error instanceof BudgetRefusal) return false;
    throw error;
  }
}

const itemsOf = ({ host }: RunningConsumer) => host.runs.flatMap(({ items }) => items);
const reportOf = (item: DeliveryItem) =>
  withRedis(world.redis, (redis) => getTask(redis, liveToken(item)));

async function working(queue: string, started: number) {
  const running = await world.consume({ queue, prefetch: 20 }, new TestHost(() => undefined));
  await running.host.started(started);
  return running;
}

async function startParent(taskId = 'parent', given?: RunningConsumer) {
  const parents = given ?? (await working(PARENTS, 0));
  const before = parents.host.runs.length;
  await world.plain.publish(PARENTS, { task_id: taskId, intent: 'plan' });
  await parents.host.started(before + 1);
  return { parents, parent: itemsOf(parents).at(-1) as DeliveryItem };
}

async function childrenAtWork(parent: DeliveryItem | undefined, plan: FanOutPlan) {
  const { group_id: group } = await fanOutFrom(world, parent, plan);
  const workers = await working(CHILDREN, plan.count ?? 3);
  return { group, workers, tokens: itemsOf(workers).map(liveToken) };
}

const allowedOf = async (tokens: readonly LiveToken[], budget?: Partial<BudgetSettings>) =>
  (await Promise.all(tokens.map((token) => request([token], budget)))).filter(Boolean).length;

test('`swarm_usage` includes grandchildren and join tasks, while `usage` covers only the task itself', async () => {
  await declareQueue(world, 'leaves');
  const { parents, parent } = await startParent();
  await request([liveToken(parent)]);
  const { group, workers, tokens } = await childrenAtWork(parent, { count: 2 });
  await allowedOf(tokens);
  const [nested] = itemsOf(workers) as [DeliveryItem];
  await fanOutFrom(world, nested, { request: (index) => childIn('leaves', index) });
  const leaves = await working('leaves', 3);
  await allowedOf(itemsOf(leaves).map(liveToken));
  for (const { host } of [parents, workers, leaves]) host.runs.forEach((run) => run.end(SUCCEEDED));
  await workers.host.started(3);
  await request([liveToken(itemsOf(workers)[2] as DeliveryItem)]);
  workers.host.runs[2]?.end(SUCCEEDED);
  await parents.host.started(2);
  const join = itemsOf(parents)[1] as DeliveryItem;
  await request([liveToken(join)]);

  expect(await reportOf(parent)).toMatchObject({
    usage: { calls: 1, cost_usd: 0.1 },
    swarm_usage: { calls: 8, output_tokens: 80, cost_usd: 0.8 },
  });
  expect((await reportOf(nested)).swarm_usage).toMatchObject({ cost_usd: 0.5 });
  const ofGroup = { usage: { cost_usd: 0.3 }, swarm_usage: { cost_usd: 0.6 } };
  expect(await groupOf(world, group)).toMatchObject(ofGroup);
  expect(backlogKeyIn(join)).toMatchObject(ofGroup);
  const children = await childrenOf(world, group);
  expect(children.map(({ swarm_usage: all }) => all?.cost_usd)).toEqual([0.5, undefined]);
});

test.each([
  ["the planner's model", { planner: { perSwarm: 45 * CENT } }],
  ['the fan-out', { swarmLimit: 45 * CENT }],
  ["the children's model", { workers: { perSwarm: 45 * CENT } }],
])(
  'a swarm budget set on %s caps the combined cost of a parent and its ten concurrent children',
  async (_where, limits) => {
    const {
      planner,
      swarmLimit,
      workers: ofWorkers,
    } = limits as { planner?: object; swarmLimit?: number; workers?: object };
    const { parent } = await startParent();
    expect(await request([liveToken(parent)], planner)).toBe(true);
    const { tokens, workers } = await childrenAtWork(parent, { count: 10, more: { swarmLimit } });
    expect(await allowedOf(tokens, ofWorkers)).toBe(3);
    expect(await request([liveToken(parent)], ofWorkers)).toBe(false);
    expect((await reportOf(parent)).swarm_usage).toMatchObject({ cost_usd: 0.4 });
    workers.host.runs.forEach((run) => run.end(SUCCEEDED));
    await workers.settled(10);
    const reasons = (await Promise.all(itemsOf(workers).map(reportOf))).flatMap(
      ({ reason }) => reason ?? [],
    );
    expect(reasons).toEqual(Array(7).fill('budget_exceeded'));
  },
);

test('an execution that fans out without a parent task shares a budget with its children, but not with other executions', async () => {
  const ofExecution = (rootExecution: string) => request([], {}, { rootExecution });
  await ofExecution('chat 1');
  const more = { queueId: 'nobody', rootExecution: 'chat 1', swarmLimit: 30 * CENT };
  const { tokens } = await childrenAtWork(undefined, { count: 5, more });
  expect(await allowedOf(tokens)).toBe(2);
  expect([await ofExecution('chat 1'), await ofExecution('chat 2')]).toEqual([false, true]);
});

test('a swarm budget still applies after the record of the parent task is deleted from Redis', async () => {
  const { parent } = await startParent();
  await request([liveToken(parent)]);
  const { tokens } = await childrenAtWork(parent, { count: 5, more: { swarmLimit: 30 * CENT } });
  const { queueId, key } = liveToken(parent);
  await withRedis(world.redis, (redis) =>
    redis.ask((client) => client.del(redis.keys.task(queueId, key))),
  );
  expect(await allowedOf(tokens)).toBe(2);
});

test("an LLM request shared by two swarms is rejected if it exceeds one swarm's budget, without failing their tasks", async () => {
  const { parents, parent } = await startParent('poor');
  await fanOutFrom(world, parent, { count: 1, more: { swarmLimit: CENT } });
  await fanOutFrom(world, (await startParent('rich', parents)).parent, { count: 1 });
  const items = itemsOf(await working(CHILDREN, 2));
  expect(await request(items.map(liveToken))).toBe(false);
  const reports = await Promise.all(items.map(reportOf));
  expect(reports.map(({ state, outcome }) => outcome ?? state)).toEqual(['running', 'running']);
});
