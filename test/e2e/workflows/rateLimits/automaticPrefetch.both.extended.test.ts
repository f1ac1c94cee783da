import { withRedis } from '../../../../src/base/redis/client';
import { queueIdOfQueue } from '../../../../src/engine/queues/queues';
import { readQueueState } from '../../../../src/engine/queues/queueState';
import { MODE } from '../../../support/n8n/mode';
import type { WorkflowDraft } from '../../../support/n8n/n8nRecords';
import { eventually } from '../../../support/time/until';
import { CONTINUES } from '../../../support/workflows/retrySteps';
import { core, type Flow } from '../../../support/workflows/shapes/flow';
import { editAndPublish } from '../../../support/workflows/shapes/publishedShape';
import { byId, call, chain } from '../../../support/workflows/shapes/steps';
import { stepServices } from '../retries/stepServices';

const { world, worker, service, withCredential } = stepServices();

const AUTOMATIC = { prefetch: undefined };
const REPORTS = { requestsPerMinute: 5000 };

const bottleneckOf = (queue: string) =>
  withRedis(world.redis, async (redis) => {
    const state = await readQueueState(redis, await queueIdOfQueue(redis, queue));
    return state.bottleneck;
  });
const reaches = (queue: string, bottleneck: object) =>
  eventually(async () => expect(await bottleneckOf(queue)).toMatchObject(bottleneck));

const sendAll = (flow: { send(key: string): Promise<unknown> }, count: number, prefix = 't') =>
  Promise.all(Array.from({ length: count }, (_, at) => flow.send(`${prefix}${at}`)));

/** Starts a service that holds every request until `open` is called. */
async function gate() {
  let open = () => {};
  const opened = new Promise<void>((resolve) => (open = resolve));
  const seen = { now: 0, most: 0, answered: 0 };
  const { ask } = await service(async () => {
    seen.most = Math.max(seen.most, (seen.now += 1));
    await opened;
    seen.now -= 1;
    seen.answered += 1;
    return [200];
  });
  world.onStop(async () => open());
  const finish = async (count: number) => {
    open();
    await eventually(() => expect(seen.answered).toBe(count));
  };
  return { seen, finish, node: ask('Held', 'GET', 'held') };
}

test("grows while the provider's reported limit has room, within n8n's slots and below 100", async () => {
  const held = await gate();
  const build = (made: Flow) => [chain(made), made.append(held.node)];
  const flow = await worker('grows', build, { trigger: AUTOMATIC, provider: REPORTS });
  await sendAll(flow, 110);
  const most =
    MODE === 'queue'
      ? { kind: 'slots', name: '--concurrency', prefetch: 20 }
      : { kind: 'maximum', prefetch: 99 };
  await reaches('grows', most);
  await eventually(() => expect(held.seen.now).toBe(most.prefetch));
  await held.finish(110);
  expect(held.seen.most).toBeLessThanOrEqual(most.prefetch);
});

test('stays at 10 for a model that reports no limit, and grows once Model Limits has it', async () => {
  const [first, second] = [await gate(), await gate()];
  const build = (made: Flow) => [chain(made, { vendor: 'gemini' }), made.append(first.node)];
  const flow = await worker('silent', build, { trigger: AUTOMATIC });
  await sendAll(flow, 20);
  await reaches('silent', { kind: 'no_limits', name: expect.stringContaining('silent-1') });
  await eventually(() => expect(first.seen.now).toBe(10));
  await first.finish(20);
  expect(first.seen.most).toBe(10);

  const ownersOf = async () => {
    const name = (await world.rateLimits.names()).find((one) => one.includes('silent-1')) ?? '';
    const entries = await world.rateLimits.owners(name);
    return entries.map(({ limits, owner }) => [limits.minute.requests, owner?.node]);
  };
  const publishOptions = (options: object) =>
    editAndPublish(world, flow.id, 'Trigger', { options: { itemShape: 'task', ...options } });
  const models = [{ model: ' Models/Mock-Silent-1', limits: { requestsPerMinute: 5000 } }];
  await editAndPublish(world, flow.id, 'Held', second.node.parameters);
  await publishOptions({ modelLimits: { models } });
  await sendAll(flow, 20, 'limited');
  await eventually(() => expect(second.seen.now).toBe(20));
  await second.finish(20);
  expect(await ownersOf()).toEqual([[5000, 'Trigger']]);

  await publishOptions({});
  await flow.run('unlimited');
  expect(await ownersOf()).toEqual([]);
});

test.each([
  ['a model', (made: Flow) => chain(made, { vendor: 'gemini' })],
  ['a sub-workflow', (made: Flow) => call(made, (inner) => chain(inner, { vendor: 'gemini' }))],
  ['a Rate-Limited Chat Model', (made: Flow) => chain(made, { vendor: 'gemini', isLimited: true })],
])('Model Limits holds back the requests of %s', async (what, build) => {
  const queue = `limits-${what.length}`;
  const models = [{ model: `mock-${queue}-1`, limits: { requestsPerDay: 2 } }];
  const trigger = { ...AUTOMATIC, modelLimits: { models } };
  const flow = await worker(queue, build, { trigger });
  await sendAll(flow, 3);
  await eventually(async () => {
    const { rateLimits } = await withRedis(world.redis, async (redis) =>
      readQueueState(redis, await queueIdOfQueue(redis, queue)),
    );
    const [state, owners] = await Promise.all([
      world.rateLimits.state(rateLimits[0] ?? ''),
      world.rateLimits.owners(rateLimits[0] ?? ''),
    ]);
    expect(state).toMatchObject({
      day: { requests: 2 },
      calls: 0,
      limits: { day: { requests: 2 } },
    });
    expect(owners).toHaveLength(1);
  });
  expect(flow.provider.calls).toHaveLength(2);
  await world.n8n.api.deactivate(flow.id);
});

test('runs one task at a time as soon as a Google Sheets append is published', async () => {
  const held = await gate();
  const build = (made: Flow) => [
    made.append(held.node),
    made.append(made.node.when('Never', 'a', 'b')),
  ];
  const flow = await worker('sheet', build, { trigger: AUTOMATIC });
  const append = core('Sheet', 'googleSheets', 4.7, {
    ...{ authentication: 'serviceAccount', operation: 'append', options: {} },
    ...{ documentId: byId('document'), sheetName: byId('0') },
    columns: { mappingMode: 'autoMapInputData', value: {} },
  });
  const sheet = await withCredential(append, 'googleApi', { email: 'a@b.test', privateKey: 'k' });
  const { api } = world.n8n;
  const { nodes, connections } = await api.rest<WorkflowDraft>('GET', `/workflows/${flow.id}`);
  const edited = {
    nodes: [...nodes, { ...sheet, position: [0, 0] }],
    connections: { ...connections, Never: { main: [[{ node: 'Sheet', type: 'main', index: 0 }]] } },
  };
  await api.activate(await api.updateWorkflow(flow.id, edited as never));
  await sendAll(flow, 6);
  await reaches('sheet', { kind: 'overwrites', name: '"Sheet"', prefetch: 1 });
  await held.finish(6);
  expect(held.seen.most).toBe(1);
});

test('shrinks after 429 responses that a node of a sub-workflow ignores', async () => {
  const held = await gate();
  const { ask } = await service(() => [429]);
  const build = async (made: Flow) => {
    await call(made, (inner) => inner.append({ ...ask('Mail', 'POST', 'mail'), ...CONTINUES }));
    made.append(held.node);
  };
  const flow = await worker('refused', build, { trigger: AUTOMATIC });
  await sendAll(flow, 15);
  await reaches('refused', { kind: 'refusals', name: 'Mail' });
  expect((await bottleneckOf('refused'))?.prefetch).toBeLessThan(10);
  await held.finish(15);
});

test('a number in Parallel Tasks stays the ceiling', async () => {
  const held = await gate();
  const build = (made: Flow) => [chain(made), made.append(held.node)];
  const flow = await worker('typed', build, { trigger: { prefetch: 12 }, provider: REPORTS });
  await sendAll(flow, 16);
  await reaches('typed', { kind: 'setting', prefetch: 12 });
  await eventually(() => expect(held.seen.now).toBe(12));
  await held.finish(16);
  expect(held.seen.most).toBe(12);
});
