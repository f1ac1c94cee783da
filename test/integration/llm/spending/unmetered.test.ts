import { DAY_MS } from '../../../../src/base/core/time';
import { HISTORY_TTL_MS } from '../../../../src/llm/spending/history';
import { addMonths, dayIn, monthOf } from '../../../../src/llm/spending/periods';
import { readCostRange, warningsAbout } from '../../../../src/llm/costReports/rangeReport';
import { readToday } from '../../../../src/llm/costReports/today';
import { recordUnmetered } from '../../../../src/llm/spending/unmetered';
import { browse } from '../../../../src/engine/deadLetters/browse';
import type { DeliveryItem } from '../../../../src/base/domain/host';
import type { UnmeteredChange } from '../../../../src/base/domain/usage';
import { withRedis, withRedisOf } from '../../../../src/base/redis/client';
import { Keys } from '../../../../src/base/redis/keys';
import { getTask } from '../../../../src';
import { redisOf, runCli } from '../../../support/clients/cli';
import { payFor } from '../../../support/engine/costs';
import { queueOf, replayed } from '../../../support/engine/deadLetters';
import {
  CHILDREN,
  childIn,
  childrenOf,
  declareQueue,
  FAILED,
  fanOutFrom,
  backlogKeyIn,
  groupOf,
  hostOf,
  liveToken,
  startParents,
  SUCCEEDED,
} from '../../../support/engine/groups';
import { NO_RETRY, TestHost, useServers } from '../../../support/engine/world';
import { sendersIn } from '../../engine/callbacks/senders';

const world = useServers();
const senders = sendersIn(world);

const NOTHING = { calls: 0, input_tokens: 0, cached_tokens: 0, output_tokens: 0, cost_usd: null };
const only = (...names: string[]) => ({ ...NOTHING, unmetered_nodes: names });

const record = (item: DeliveryItem | undefined, change: Partial<UnmeteredChange>) =>
  recordUnmetered(withRedisOf(world.redis), item ? [liveToken(item)] : [], {
    ...{ added: [], removed: [], workflow: { id: 'w1', name: 'Agents' }, timeZone: 'UTC' },
    ...change,
  });

const taskOf = (item: DeliveryItem) =>
  withRedis(world.redis, (redis) => getTask(redis, liveToken(item)));
const itemOf = (host: TestHost, run: number) => host.runs[run]?.items[0] as DeliveryItem;
const working = (queue: string) =>
  world.consume({ queue, ...NO_RETRY }, new TestHost(() => undefined));

test('a task with no metered requests lists its unmetered nodes in its callback, its dead letter and the CLI', async () => {
  const receiver = await senders.receiver(() => 200);
  const names = ['Message a Model', 'Ünter / "list_date"\nname'];
  const host = hostOf(async (item) => {
    await record(item, { added: names.toReversed() });
    return FAILED;
  });
  const { settled } = await world.consume(NO_RETRY, host, senders.allowing(receiver));
  await senders.dispatch('a', `${receiver.url}/`);
  await settled(1);
  await receiver.until(() => receiver.requests.length === 1);
  expect(receiver.requests[0]?.json).toMatchObject({ usage: only(...names) });
  const { deadLetters } = await browse({ broker: world.broker, queue: 'work.dead' }, {});
  expect(deadLetters[0]?.usage).toEqual(only(...names));
  const { out } = await runCli(['task', deadLetters[0]?.key ?? '', ...redisOf(world)]);
  expect(out).toContain(
    'cost unknown, 0 requests, 0 input tokens, 0 output tokens, not metered: "Message a Model", ',
  );
});

test("an unmetered node stays listed in a task's usage until a new task reuses the key", async () => {
  const { host, settled } = await working('work');
  await world.plain.publish('work', { task_id: 'a', intent: 'b' });
  await host.started(1);
  await record(itemOf(host, 0), { added: ['HTTP'] });
  host.runs[0]?.end(FAILED);
  await settled(1);
  await replayed(world, {}, queueOf(world, 'work.dead'));
  await host.started(2);
  await record(itemOf(host, 1), { added: ['HTTP', 'Reported'] });
  await record(itemOf(host, 1), { removed: ['HTTP', 'Reported'] });
  expect((await taskOf(itemOf(host, 1))).usage).toEqual(only('HTTP'));
  host.runs[1]?.end(FAILED);
  await settled(2);

  await world.plain.publish('work', { task_id: 'a', intent: 'other' });
  await host.started(3);
  await record(itemOf(host, 1), { added: ['Late'] });
  expect((await taskOf(itemOf(host, 2))).usage).toBeUndefined();
});

test('the unmetered nodes of a subtask are listed in the usage of its group, the join task and all ancestors', async () => {
  await Promise.all([declareQueue(world, CHILDREN), declareQueue(world, 'leaves')]);
  const parents = await startParents(world, { count: 2, more: { swarmLimit: 1e9 } });
  const group = await parents.group;
  const { host } = await working(CHILDREN);
  await host.started(2);
  const [nested, plain] = [itemOf(host, 0), itemOf(host, 1)];
  await payFor(world.redis, { task: liveToken(nested), tenant: '', cost: 1 });
  expect(await record(plain, { added: ['Child', 'Reported'] })).toBe(true);
  await record(plain, { removed: ['Reported'] });
  await fanOutFrom(world, nested, { count: 1, request: (index) => childIn('leaves', index) });
  const leaves = await working('leaves');
  await leaves.host.started(1);
  await record(itemOf(leaves.host, 0), { added: ['Leaf'] });
  for (const run of [...host.runs, ...leaves.host.runs]) run.end(SUCCEEDED);
  await host.started(3);
  host.runs[2]?.end(SUCCEEDED);

  const all = { calls: 1, unmetered_nodes: ['Child', 'Leaf'] };
  const ofGroup = { usage: { calls: 1, unmetered_nodes: ['Child'] }, swarm_usage: all };
  expect(backlogKeyIn(await parents.join())).toMatchObject(ofGroup);
  expect(await groupOf(world, group)).toMatchObject(ofGroup);
  expect(await taskOf(itemOf(parents.host, 0))).toMatchObject({
    usage: undefined,
    swarm_usage: all,
  });
  const children = await childrenOf(world, group);
  const childOf = (item: DeliveryItem) => children.find(({ ref }) => ref === item.ref);
  expect(childOf(plain)?.usage).toEqual(only('Child'));
  expect(childOf(plain)).not.toHaveProperty('swarm_usage');
  expect(childOf(nested)?.swarm_usage).toMatchObject({ calls: 1, unmetered_nodes: ['Leaf'] });
});

test('cost reports list the unmetered nodes of a workflow, even after daily costs are rolled up into a month', async () => {
  const month = addMonths(monthOf(dayIn('UTC')), -3);
  const days = [`${month}-01`, `${month}-02`];
  await payFor(world.redis, { day: `${month}-01`, tenant: '', cost: 1 });
  for (const day of days) await record(undefined, { day, added: ['Both', day] });
  const read = () =>
    withRedis(world.redis, (redis) => readCostRange(redis, { kind: 'month', text: month }));
  const report = await read();
  expect(report.workflows).toMatchObject([{ cost_usd: 1, unmetered_nodes: [...days, 'Both'] }]);
  expect(warningsAbout(report)).toEqual([expect.stringContaining('unmetered nodes: "')]);
  for (const day of days) {
    const { usage } = new Keys(world.redis.prefix).costs(day);
    await world.keys.client.pexpire(usage, HISTORY_TTL_MS - 40 * DAY_MS);
    expect(await read()).toEqual(report);
    expect(await world.keys.client.exists(usage)).toBe(0);
  }
});

test('the daily usage stores at most 20 names of unmetered nodes', async () => {
  const names = Array.from({ length: 30 }, (_, at) => `Node ${10 + at}`);
  await record(undefined, { added: names.slice(0, 15) });
  await record(undefined, { added: names.slice(15) });
  expect(await withRedis(world.redis, (redis) => readToday(redis))).toEqual(
    only(...names.slice(0, 20)),
  );
  const stored = await world.keys.hash(new Keys(world.redis.prefix).costs(dayIn('UTC')).usage);
  expect(Object.keys(JSON.parse(stored['all\n\nunmetered'] ?? '') as object)).toHaveLength(20);
});
