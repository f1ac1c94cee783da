import { supplyModel } from '../../../nodes/RateLimitedChatModel/supplyModel';
import * as engine from '../../../src';
import type { DeliveryItem, RunEnd, RunHost } from '../../../src';
import { Gateway } from '../../../src/llm/prices/gateways';
import { readStoredPriceList } from '../../../src/llm/prices/storedPriceList';
import { readCurrentBudgets } from '../../../src/llm/costReports/today';
import { readPause } from '../../../src/engine/queues/controls';
import { readTask } from '../../../src/base/redis/taskRecord';
import { listSwarms } from '../../../src/operations/swarmTree/lookup';
import { readTaskInput } from '../../../src/engine/tasks/lists/inputs';
import { listTasks, listTenants } from '../../../src/engine/tasks/lists/listTasks';
import {
  BACKLOG,
  GATEWAY_URL,
  LARGE_RESULT,
  LONG_RESPONSE,
  OPERATIONS_SINCE,
  PRICE_LIST,
  RECEIVER_PAUSE_MS,
  TRIGGERS,
} from '../../support/releases/scenes/operationsScene';
import { clientOf, INSTALLATION, itemsOf, runOf } from '../../support/engine/engineClient';
import { requestLlm } from '../../support/llm/llmRequest';
import { type Receiver, startReceiver } from '../../support/mocks/receiver';
import { isSince, releasesSince } from '../../support/releases/release';
import { awayFromMidnight, bodyOf } from '../../support/releases/storedData';
import { eventually, until } from '../../support/time/until';
import { type MoreStart, TestHost } from '../../support/engine/world';
import { inScope } from '../operations/swarmTree/scriptedSwarm';
import { printedByBothClis } from './printedByCli';
import { headersOf, recordedDataOf } from './recordedData';

/*
 * The current engine must finish the work that a release left behind, as recorded by
 * `test/support/releases/scenes/operationsScene.ts`. The tests assert what the stored data means, not how it is stored.
 */

const manualHost = () => new TestHost(() => undefined);
const hostWith = (members: Partial<RunHost>) => Object.assign(new TestHost(), members);
const idsOf = (host: TestHost) => itemsOf(host).map(({ task_id }) => task_id);

describe.each(releasesSince(OPERATIONS_SINCE))('after an upgrade from %s', (version) => {
  const scene = recordedDataOf(version, 'operations');
  const { stored, restore, reaches, drained } = scene;
  const client = () => clientOf(engine, scene.world);
  const inRedis: engine.WithRedis = (act) => client().withRedis(act);
  const consume = (trigger: keyof typeof TRIGGERS, host?: TestHost, more?: MoreStart) =>
    scene.world.consume(TRIGGERS[trigger], host, { instance: INSTALLATION, ...more });
  const queueIdOf = async (queue: string) => (await client().nameOf(queue, '')).queueId;
  /** Finds a task of the queue `results` by its task ID or ref. */
  const find = async (id: string, kind: engine.NameKind = 'task_id') => {
    const name = await client().nameOf('results', id);
    const match = await inRedis((redis) => engine.resolveTask(redis, name, [kind]));
    return { ...name, key: match?.key ?? 'not found' };
  };
  const resultOf = async (id: string) => await client().task('results', (await find(id)).key);

  test('the CLI prints the same tasks, queues and metrics as the old CLI', async () => {
    const queues = ['results', 'waits', 'retries', 'paused', 'backlog', 'restarts', 'swarm'];
    await restore(queues, { withoutDelayed: true });
    const { today, released } = await printedByBothClis(scene.release, scene.world, stored, queues);
    // The message for `not_requested` names a size limit, which was lower in 1.2.0.
    const reworded = JSON.stringify(released, (name, value: { reason?: string }) =>
      name === 'result_omitted' && value.reason === 'not_requested'
        ? { reason: value.reason }
        : value,
    );
    expect(today).toMatchObject(JSON.parse(reworded) as object);
    expect(today).toMatchObject({
      'task scheduled --queue retries': [{ state: 'retrying' }],
      'task in place --queue waits': [{ state: 'waiting' }],
    });
  });

  test('finished tasks are found by task ID and ref, and are listed with their inputs and results', async () => {
    await restore([]);
    const finished = ['automatic', 'large', 'omitted', 'unreported'];
    expect(await Promise.all(finished.map(resultOf))).toMatchObject([
      { state: 'done', result: { pages: 3 } },
      { state: 'done', result: LARGE_RESULT },
      { state: 'done', result_omitted: { reason: 'not_requested' } },
      { state: 'done', result_omitted: { reason: 'not_reported' } },
    ]);
    const task = await find('large');
    expect(await find('pg:large', 'ref')).toEqual(task);
    await inRedis(async (redis) => {
      const query = { state: 'done', order: 'asc', mayReadInput: true, limit: 10 } as const;
      const { rows } = await listTasks(redis, [task.queueId], query);
      expect(rows.toSorted((one, other) => one.name.localeCompare(other.name))).toMatchObject(
        finished.map((taskId) => ({ taskId, tenant: 'north', workflowId: 'results' })),
      );
      expect(await listTenants(redis, [task.queueId])).toEqual(['north']);
      expect(JSON.stringify(await readTaskInput(redis, task))).toContain('About large');
    });
  });

  test('an output reported without a trigger becomes the result, and a task canceled by its ID does not run', async () => {
    await restore(['results']);
    const { host, settled } = await consume('results', hostWith({ reportsOutputs: true }));
    await settled(2);
    expect(await resultOf('outlived')).toMatchObject({ state: 'done', result: { pages: 7 } });
    expect(await resultOf('canceled')).toMatchObject({ state: 'canceled' });
    expect(host.runs).toEqual([]);
  });

  test('a task whose execution died while waiting in place is retried, and a suspended task reports its unmetered node', async () => {
    await restore(['waits'], { downtimeMs: 10_000 });
    const endOf = (execution: string) =>
      Promise.resolve<RunEnd>({ kind: execution === '62' ? 'succeeded' : 'waiting' });
    const { host } = await consume('waits', hostWith({ endOf }));
    await reaches('done', 'waits', 'in place', 'suspended');
    expect(itemsOf(host)).toMatchObject([{ task_id: 'in place', swarm: { attempt: 2 } }]);
    const { usage } = await client().task('waits', 'suspended');
    expect(usage?.unmetered_nodes).toEqual(['Transcribe']);
  });

  test('a task whose lease was released at a shutdown runs again, and no crash is counted', async () => {
    await restore(['shutdown']);
    const { host } = await consume('shutdown');
    await reaches('done', 'shutdown', 'unstarted');
    expect(itemsOf(host)).toMatchObject([{ task_id: 'unstarted', swarm: { attempt: 1 } }]);
    const task = await client().nameOf('shutdown', 'unstarted');
    expect(await inRedis((redis) => readTask(redis, task, 'crashes'))).toEqual({ crashes: 0 });
  });

  test("a task from the HTTP API keeps its client's tenant", async () => {
    await restore(['api']);
    const { host } = await consume('api');
    const { item, delivery } = await runOf(host, 'posted');
    expect([item.tenant, client().tokenOf(delivery).client]).toEqual(['acme', 'shop']);
  });

  test('Retry Now starts each retry once, and the original retry messages are dropped when they arrive', async () => {
    await restore(['retries'], { withoutDelayed: true });
    const { host, settled } = await consume('retries');
    await reaches('done', 'retries', 'released', 'running early');
    expect((await client().retryNow('retries', 'scheduled')).counts).toEqual({ released: 1 });
    await settled(3);
    const originals = stored.messages.filter(
      (message) =>
        message.queue.startsWith('swarm.wait.') &&
        headersOf(message)['x-swarm-queue'] === 'retries',
    );
    for (const message of originals) {
      await scene.world.plain.publish('retries', bodyOf(message), message.properties);
    }
    const dropped = (await settled(7)).slice(3);
    expect(dropped.map(({ result }) => result.kind)).toEqual(Array(4).fill('redundant'));
    const pages = itemsOf(host).map(({ data }) => (data as { page: string }).page);
    expect(pages.sort()).toEqual(['released', 'running early', 'scheduled']);
  });

  test('a paused queue stays paused, and after Resume runs the tasks that the pause handed back in order', async () => {
    await restore(['paused']);
    const { host, event, settled } = await consume('paused');
    await event('paused');
    const queueId = await queueIdOf('paused');
    expect(await inRedis((redis) => readPause(redis, queueId))).toMatchObject({ by: 'Ada' });
    expect(await scene.world.plain.depth('paused')).toMatchObject({ ready: 2, consumers: 0 });
    await inRedis((redis) => engine.resumeQueue(redis, queueId));
    await settled(2);
    expect(itemsOf(host).map(({ data }) => data)).toEqual([{ version: 'B' }, { version: 'A' }]);
  });

  test("a tenant's tasks in a spill lane each run once, in order", async () => {
    await restore(['backlog']);
    const { host } = await consume('backlog');
    await reaches('done', 'backlog', ...BACKLOG, 'small');
    await drained('backlog.lane.0');
    // The task that was running waits for its lease to expire, so later tasks may overtake it.
    const [crashed, ...waiting] = BACKLOG;
    const others = idsOf(host).filter((id) => id !== crashed && id !== 'small');
    expect([others, host.runs.length]).toEqual([waiting, BACKLOG.length + 1]);
  });

  test('the messages of a conversation whose run was interrupted are each answered once', async () => {
    await restore(['restarts']);
    const { host } = await consume('restarts');
    await reaches('done', 'restarts', 'stopping 2', 'restarted 2');
    const texts = itemsOf(host).map(({ data }) => (data as { text: string }).text);
    // The run that had not stopped yet is repeated after the crash, so its next message gets a run of its own.
    expect(texts.sort()).toEqual(['restarted 1\nrestarted 2', 'stopping 1', 'stopping 2']);
  });

  describe("a group that did not fit into its task's record", () => {
    const closedBy = async () => {
      const group = await inRedis((redis) => engine.getGroup(redis, stored.notes.groups.loop));
      return group.closed_by;
    };

    test('is canceled with the task', async () => {
      await restore([]);
      expect(await closedBy()).not.toBe('canceled');
      const task = await client().nameOf('loop', 'loop');
      await inRedis((redis) => engine.cancelTask(redis, task));
      expect(await closedBy()).toBe('canceled');
    });

    test('is canceled when a user has stopped the suspended execution', async () => {
      await restore([], { downtimeMs: 10_000 });
      const wasStopped = jest.fn().mockResolvedValue(true);
      await consume('loop', hostWith({ resume: () => Promise.resolve(), wasStopped }));
      await eventually(async () => expect(await closedBy()).toBe('canceled'));
      expect(wasStopped.mock.calls[0]).toMatchObject([{ execution: '81', secret: 'secret of 81' }]);
    });
  });

  describe('callbacks', () => {
    let receiver: Receiver;
    beforeEach(async () => {
      receiver = await startReceiver();
      await awayFromMidnight(30_000);
      // Silence the error that LangChain logs for each rejected request.
      jest.spyOn(console, 'error').mockReturnValue();
    });
    afterEach(async () => {
      jest.restoreAllMocks();
      await receiver.stop();
    });
    const restoreAfter = (downtimeMs: number, queues: readonly string[]) =>
      restore(queues, { downtimeMs, receiverPort: Number(new URL(receiver.url).port) });
    const allowed = () => ({
      callbacks: engine.readCallbackSettings({ AGENT_SWARM_CALLBACK_URLS: receiver.url }),
    });

    test('a receiver that asked the sender to wait gets no callback from another queue either', async () => {
      await restoreAfter(0, []);
      await consume('swarm', undefined, allowed());
      await client().dispatch('swarm', { taskId: 'next', callbackUrl: `${receiver.url}/next` });
      const error = await until('the postponed callback', async () => {
        const { callbacks } = await client().task('swarm', 'next');
        return callbacks?.[0]?.error;
      });
      expect([error, receiver.calls]).toEqual([expect.stringContaining('429'), []]);
    });

    test('a callback is delivered with its large result when the pause that its receiver asked for is over', async () => {
      await restoreAfter(RECEIVER_PAUSE_MS, []);
      await consume('throttled', undefined, allowed());
      await receiver.waitFor(1);
      expect(receiver.calls).toMatchObject([
        { path: '/busy', json: { task_id: 'throttled', result: LARGE_RESULT } },
      ]);
    });

    test("a swarm continues within its cost limit, and its root's callbacks report the result of the join", async () => {
      // After this downtime, the request that was in flight is charged at its estimate of $0.10.
      await restoreAfter(RECEIVER_PAUSE_MS, ['swarm']);
      const { swarms } = await inScope(scene.world, (scope) => listSwarms(scope, 0, 10));
      expect(swarms.find(({ first }) => first.group === stored.notes.groups.swarm)).toMatchObject({
        ...{ state: 'running', root: { key: 'root' }, progress: { total: 2, done: 1 } },
        usage: { cost_usd: 0.3, unmetered_nodes: ['Search'] },
      });
      const { host } = await consume('swarm', manualHost(), allowed());
      const { item, delivery, end } = await runOf(host, 'running');
      const ask = (prompt: string, task: DeliveryItem = item) =>
        requestLlm({ engine, supplyModel }, scene.world.redis, task, {
          ...{ prompt, respond: () => `New: ${prompt}` },
        });
      // Earlier releases cached this response under a key without the responder.
      if (isSince('1.3.0', version)) expect(await ask('Plan')).toBe(LONG_RESPONSE);
      expect(await ask('Revise')).toBe('New: Revise');
      await client().complete(delivery, 'written');
      end();

      await host.started(2);
      const join = itemsOf(host)[1] as DeliveryItem;
      const { swarm: group } = stored.notes.groups;
      const children = await inRedis((redis) => engine.getChildren(redis, group, 0, 2));
      expect(children).toMatchObject([{ result: LARGE_RESULT }, { result: 'written' }]);
      await client().complete(join.swarm.delivery, 'merged');
      host.runs[1]?.end({ kind: 'succeeded' });
      await receiver.waitFor(2);
      const json = { task_id: 'root', state: 'done', result: 'merged' };
      expect(
        receiver.calls.toSorted((one, other) => one.path.localeCompare(other.path)),
      ).toMatchObject([
        { path: '/late', json },
        { path: '/swarm', json },
      ]);
      const usage = await until('the costs', async () => {
        const { swarm_usage: total } = await client().task('swarm', 'root');
        return total?.calls === 6 && total;
      });
      expect(usage).toMatchObject({ cost_usd: 0.5, unpriced_calls: 1, cached_tokens: 200 });
      await expect(ask('Merge', join)).rejects.toThrow(
        /Max Cost per Swarm is \$0\.55, \$0\.50 has been spent/,
      );
    });
  });

  describe('costs', () => {
    beforeEach(async () => {
      await awayFromMidnight(30_000);
      await restore([]);
    });
    const costsOf = (period: engine.CostPeriod) =>
      inRedis((redis) => engine.readCostRange(redis, period));

    test('reports have the rolled-up month, and mark unpriced and estimated requests', async () => {
      const now = new Date();
      const month = new Date(Date.UTC(now.getUTCFullYear(), now.getUTCMonth() - 2));
      expect(await costsOf({ kind: 'month', text: month.toISOString().slice(0, 7) })).toMatchObject(
        {
          total: { calls: 1, cost_usd: 3, input_tokens: 900, cached_tokens: 200 },
          tenants: [{ tenant: 'north', cost_usd: 3 }],
        },
      );
      expect(await costsOf({ kind: 'thisMonth' })).toMatchObject({
        total: { calls: 5, cost_usd: 2.3, unmetered_nodes: ['Search'] },
        tenants: [
          { tenant: 'estimated', cost_usd: 2, is_estimated: true },
          { tenant: 'unpriced', cost_usd: null },
        ],
      });
    });

    test('a monthly budget keeps its limit and its spending', async () => {
      expect(await inRedis((redis) => readCurrentBudgets(redis, 0))).toMatchObject([
        { workflowId: 'agents', isMonthly: true, limit_usd: 5, spent_usd: 0.3, timeZone: 'UTC' },
      ]);
    });

    test('the loaded price list and the prices of a gateway are still known', async () => {
      await inRedis(async (redis) => {
        expect((await readStoredPriceList(redis))?.providers).toEqual(PRICE_LIST);
        const gateway = await Gateway.load(redis, inRedis, GATEWAY_URL);
        const used = { input: 200, output: 200, by: 'provider' } as const;
        expect(gateway.estimate('house-model', used)).toBe(3000);
        expect(gateway.markupOf('house-model')).toBe(1.5);
      });
    });
  });
});
