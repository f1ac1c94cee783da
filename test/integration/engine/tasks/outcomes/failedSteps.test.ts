import { getTask } from '../../../../../src';
import type { FailedStep } from '../../../../../src/base/domain/failedSteps';
import type { DeliveryItem } from '../../../../../src/base/domain/host';
import type { RunEnd } from '../../../../../src/base/domain/outcome';
import { withRedis, withRedisOf } from '../../../../../src/base/redis/client';
import { queueIdOfQueue } from '../../../../../src/engine/queues/queues';
import { followExecution } from '../../../../../src/engine/tasks/execution/runningExecution';
import { reportExecutionEnd } from '../../../../../src/engine/tasks/outcomes/reportOutcome';
import { startServer } from '../../../../../src/server/server';
import { unescaped } from '../../../../support/clients/dashboardVisitor';
import {
  CHILDREN,
  childrenOf,
  consumeWith,
  declareQueue,
  FAILED,
  handOffFrom,
  hostOf,
  liveToken,
  report,
  startParents,
  SUCCEEDED,
  untilJoinEnded,
} from '../../../../support/engine/groups';
import { useServers } from '../../../../support/engine/world';
import { eventually } from '../../../../support/time/until';
import { dashboardsOf } from '../../../server/dashboard/dashboards';
import { sendersIn } from '../../callbacks/senders';

const world = useServers();
const senders = sendersIn(world);
const open = dashboardsOf(world);

const step = (node: string, message = 'Service unavailable'): FailedStep => ({
  kind: 'tool',
  node,
  message,
  count: 1,
});
const [A, B] = [step('Helpdesk'), step('Calendar', 'No such calendar')];

/** Reports the end of an execution, as the process that ran it does. */
async function endWith(item: DeliveryItem, steps: FailedStep[], end = SUCCEEDED): Promise<RunEnd> {
  const token = liveToken(item);
  const failedSteps = new Map([[token.key, steps]]);
  await withRedis(world.redis, (redis) =>
    reportExecutionEnd(redis, token, { ...end, failedSteps }),
  );
  return end;
}

const taskOf = (key: string) =>
  withRedis(world.redis, async (redis) =>
    getTask(redis, { queueId: await queueIdOfQueue(redis, 'work'), key }),
  );

async function runTask(act: Parameters<typeof hostOf>[0], attempts = 1) {
  const { settled, host } = await consumeWith(world, 'work', act, { retry: { baseMs: 1 } });
  await world.plain.publish('work', { task_id: 'a', intent: 'x' });
  await settled(attempts);
  return host.runs.map(({ items }) => items[0] as DeliveryItem);
}

test('a task stores at most ten steps, with short and masked messages', async () => {
  const message = `Rejected sk-abcdefghijklmnopqrstuvwx ${'at length '.repeat(500)}`;
  const steps = Array.from({ length: 50 }, (_, at) => step(`Node ${at % 25}`, message));
  await runTask((item) => endWith(item, steps));
  const { failed_steps: stored = [] } = await taskOf('a');
  expect(stored.map(({ count }) => count)).toEqual(Array(10).fill(2));
  expect(stored[0]?.message).toHaveLength(300);
  expect(JSON.stringify(stored)).not.toContain('abcdefghijklmnop');
});

test('a task does not get the steps of a failed attempt, even if they are reported late', async () => {
  const failed: RunEnd = { kind: 'failed', error: { name: 'Error', message: 'Broken' } };
  const [first] = await runTask(
    (item) => (item.swarm.attempt === 1 ? endWith(item, [A], failed) : endWith(item, [])),
    2,
  );
  await endWith(first as DeliveryItem, [A]);
  expect(await taskOf('a')).toMatchObject({ state: 'done', failed_attempts: 1 });
  expect(await taskOf('a')).not.toHaveProperty('failed_steps');
});

test('a completed task of a batch gets its later steps although the batch fails', async () => {
  const { host, settled } = await consumeWith(world, 'work', () => Promise.resolve(undefined));
  for (const task_id of ['a', 'b']) await world.plain.publish('work', { task_id, intent: 'x' });
  await host.started(2);
  const items = host.runs.map((run) => run.items[0] as DeliveryItem);
  const options = { execution: '1', leaseMs: 60_000, taskTimeoutMs: 60_000 };
  const followed = await followExecution(withRedisOf(world.redis), items.map(liveToken), options);
  await report(world, items[0] as DeliveryItem, { kind: 'complete' });
  const failedSteps = new Map([
    ['a', [A]],
    ['b', [B]],
  ]);
  await followed.ended({ ...FAILED, failedSteps, outputs: new Map() });
  host.runs[0]?.end(SUCCEEDED);
  await settled(1);
  expect(await taskOf('a')).toMatchObject({ state: 'done', failed_steps: [A] });
  expect(await taskOf('b')).not.toHaveProperty('failed_steps');
});

test('neither the status URL nor a callback shows the steps', async () => {
  const receiver = await senders.receiver(() => 200);
  const host = hostOf((item) => endWith(item, [A]));
  const { settled } = await world.consume({}, host, senders.allowing(receiver));
  const key = 'a-key-of-sixteen-characters';
  const server = await startServer({
    ...{ broker: world.broker, redis: world.redis, env: { KEY: key }, log: () => undefined },
    intake: { queues: { work: {} }, clients: { shop: { key_env: 'KEY' } } },
    listen: { host: '127.0.0.1', port: 0 },
  });
  try {
    const accepted = await fetch(`${server.url}/tasks/work`, {
      method: 'POST',
      headers: { authorization: `Bearer ${key}` },
      body: JSON.stringify({ intent: 'x' }),
    });
    const { status_url: url } = (await accepted.json()) as { status_url: string };
    await settled(1);
    await senders.dispatch('called', `${receiver.url}/`);
    await receiver.until(() => receiver.requests.length === 1);
    const replies = [await (await fetch(url)).json(), receiver.requests[0]?.json];
    expect(replies).toMatchObject([{ state: 'done' }, { state: 'done' }]);
    expect(JSON.stringify(replies)).not.toContain(A.node);
  } finally {
    await server.close();
  }
});

describe("a child's entry in its group", () => {
  beforeEach(() => declareQueue(world, CHILDREN));

  async function runGroup(act: Parameters<typeof hostOf>[0], count = 1) {
    const { host } = await consumeWith(world, CHILDREN, act);
    const parents = await startParents(world, { count });
    await untilJoinEnded(world, parents);
    const group = await parents.group;
    const steps = async () => (await childrenOf(world, group)).map((child) => child.failed_steps);
    return { group, steps, item: host.runs[0]?.items[0] as DeliveryItem };
  }

  test('has the steps before Complete at once, and the later ones when the execution ends', async () => {
    const { steps, item } = await runGroup(async (child) => {
      await report(world, child, { kind: 'complete', result: 'ok', failedSteps: [A] });
      return SUCCEEDED;
    });
    expect(await steps()).toEqual([[A]]);
    await endWith(item, [A, B], FAILED);
    expect(await steps()).toEqual([[A, B]]);
  });

  test('has the steps before and after Hand Off, whatever their text', async () => {
    const odd = step('Odd', 'Half \ud83d a pair, "quotes" and a \\');
    await consumeWith(world, 'next', (item) => endWith(item, [odd]));
    const { steps } = await runGroup(async (child) => {
      await handOffFrom(world, child, 'next', '');
      await report(world, child, { kind: 'complete', failedSteps: [A] });
      return SUCCEEDED;
    });
    await eventually(async () => expect((await steps())[0]).toHaveLength(2));
    expect((await steps())[0]).toEqual(expect.arrayContaining([A, odd]));
  });

  test("leads from the swarm's screen to the list of such tasks, and to each task", async () => {
    const stepsByRef = [[A], [], [A, B]];
    const { group } = await runGroup(
      (child) => endWith(child, stepsByRef[Number(child.ref?.at(-1))] ?? []),
      3,
    );
    const visitor = await open();
    const swarm = `swarm?id=${group}`;
    await visitor.sees(swarm, '2 tasks are done with failed steps.');
    const [, list = ''] =
      /href="(tasks\?[^"]*steps=failed[^"]*)"/.exec(await visitor.html(swarm)) ?? [];
    await visitor.sees(unescaped(list), '1–2 of 2');
    await visitor.sees(unescaped(list), '"Helpdesk" and 1 more Service unavailable');
    const found = 'tasks?state=done&text=calendar';
    await visitor.sees(found, '1–1 of 1');
    const [, task = ''] = /href="(task\?[^"]+)"/.exec(await visitor.html(found)) ?? [];
    await visitor.sees(
      unescaped(task),
      '"Calendar" failed in its last call as a tool: No such calendar.',
    );
  });
});
