import { HEADER } from '../../../../src/base/domain/names';
import { apiForEachTest, apiKeyOf } from '../../../support/clients/apiClients';
import { replayed } from '../../../support/engine/deadLetters';
import { failure } from '../../../support/engine/failingRuns';
import { SUCCEEDED } from '../../../support/engine/groups';
import { TestHost, useServers } from '../../../support/engine/world';

const world = useServers();
const startApi = apiForEachTest(world);
const CLIENTS = { shop: { tenant: 'shop' }, desk: { tenant: 'desk' }, agency: {} };
const ROUTING_KEY = { tenantFrom: 'routing_key' } as const;

const itemsOf = ({ runs }: TestHost) => runs.flatMap(({ items }) => items);
const tenantsOf = (host: TestHost) => itemsOf(host).map(({ tenant }) => tenant);

test("an API client's configured tenant overrides the tenant in the request body, in every body format", async () => {
  const { host } = await world.consume({ prefetch: 30 });
  const { post } = await startApi(CLIENTS);
  const tenants = ['shop', undefined, null, '', 7, { name: 'shop' }, 'x'.repeat(300)];
  const tasks = tenants.map((tenant) => ({ intent: 'a', tenant }));
  const lines = tasks.map((task) => JSON.stringify(task)).join('\n');
  for (const body of [...tasks, tasks, lines]) {
    expect(await post('desk', body)).toMatchObject({ status: 202 });
  }
  await host.started(3 * tasks.length);
  expect(new Set(tenantsOf(host))).toEqual(new Set(['desk']));
});

test('an API client with a configured tenant gets a warning if it sends a different tenant', async () => {
  const { host } = await world.consume({});
  const { post } = await startApi(CLIENTS);
  const sent = [{ tenant: 'shop' }, { Tenant: 'shop', 'TENANT ': 'shop' }, { tenant: 'desk' }, {}];
  const { tasks } = await post(
    'desk',
    sent.map((fields) => ({ intent: 'a', ...fields })),
  );
  const warning = (field: string) => `"${field}" is ignored: the tenant of this client is "desk"`;
  expect(tasks.map(({ warnings }) => warnings)).toEqual([
    [warning('tenant')],
    [warning('Tenant'), warning('TENANT ')],
    undefined,
    undefined,
  ]);
  await host.started(4);
  expect(JSON.stringify(itemsOf(host))).not.toContain('"shop"');
});

test("an API client with a configured tenant can neither use another tenant's concurrency limit nor exceed its own", async () => {
  const host = new TestHost(() => undefined);
  await world.consume({ tenantAtOnce: 1, prefetch: 10 }, host);
  const { post } = await startApi(CLIENTS);
  await post('desk', { intent: 'a', tenant: 'shop' });
  await host.started(1);
  await post('desk', [{ intent: 'a' }, { intent: 'a', tenant: 'other' }]);
  await post('shop', { intent: 'a' });
  await host.started(2);
  expect(tenantsOf(host)).toEqual(['desk', 'shop']);
  for (const [ended, started] of [
    [0, 3],
    [2, 4],
  ] as const) {
    host.runs[ended]?.end(SUCCEEDED);
    await host.started(started);
  }
  host.runs.forEach((run) => run.end(SUCCEEDED));
  expect(tenantsOf(host)).toEqual(['desk', 'shop', 'desk', 'desk']);
});

test.each([
  ['Message Format: Any', { message: { format: 'any' } }, 'chosen'],
  ['Tenant Source: Routing Key', ROUTING_KEY, 'work'],
] as const)(
  'an API client\'s tasks keep the client\'s configured tenant when the trigger is set to "%s"',
  async (_name, options, other) => {
    const { host } = await world.consume({ ...options, prefetch: 1 });
    const { post } = await startApi(CLIENTS);
    for (const client of ['desk', 'agency']) await post(client, { intent: 'a', tenant: 'chosen' });
    await host.started(2);
    expect(tenantsOf(host)).toEqual(['desk', other]);
    expect(itemsOf(host)[0]?.swarm.message).toMatchObject({ routing_key: 'work' });
  },
);

test("a task keeps its API client's configured tenant through a delay, a retry and a replay", async () => {
  const host: TestHost = new TestHost(() => (host.runs.length < 2 ? failure() : SUCCEEDED));
  await world.consume({ ...ROUTING_KEY, queue: 'strict', retry: { attempts: 2 } }, host);
  const { post } = await startApi(CLIENTS);
  await post('desk', { intent: 'a', delay: 1 }, 'strict');
  await world.plain.waitForDepth('strict.dead', 1);
  await replayed(world, {}, { broker: world.broker, queue: 'strict.dead' });
  await host.started(3);
  expect(tenantsOf(host)).toEqual(['desk', 'desk', 'desk']);
});

test('the x-swarm-fixed-tenant header is ignored in an unsigned message', async () => {
  const { host } = await world.consume(ROUTING_KEY);
  const headers = { [HEADER.fixedTenant]: [1] };
  await world.plain.publish('work', { task_id: 'a', intent: 'a', tenant: 'shop' }, { headers });
  await host.started(1);
  expect(tenantsOf(host)).toEqual(['work']);
});

test.each(['message', 'routing_key'] as const)(
  "with tenantFrom %s, an API client's chat messages are combined into one run under its configured tenant",
  async (tenantFrom) => {
    const conversation = {
      from: 'data.chat',
      maxMessages: 2,
      quietMs: 600_000,
      maxWaitMs: 600_000,
    };
    const { host } = await world.consume({ conversation, tenantFrom });
    const { post } = await startApi(CLIENTS);
    for (const tenant of ['shop', undefined]) {
      await post('desk', { intent: 'a', tenant, data: { chat: 1, text: 'hello' } });
    }
    await host.started(1);
    const messages = [{ tenant: 'desk' }, { tenant: 'desk' }];
    expect(itemsOf(host)).toMatchObject([{ tenant: 'desk', data: { messages } }]);
  },
);

test('two API clients with the same configured tenant and task ID get separate tasks and status URLs', async () => {
  const host = new TestHost(([item]) => (item?.intent === 'held' ? undefined : SUCCEEDED));
  const { settled } = await world.consume({}, host);
  const { post } = await startApi({ web: { tenant: 7 }, app: { tenant: '7' } });
  const web = await post('web', { task_id: 'a', intent: 'held' });
  const app = await post('app', { task_id: 'a', intent: 'quick' });
  await Promise.all([host.started(2), settled(1)]);
  const states = [web, app].map(async ({ status_url }) => (await fetch(status_url)).json());
  expect(await Promise.all(states)).toMatchObject([{ state: 'running' }, { state: 'done' }]);
  expect(tenantsOf(host)).toEqual(['7', '7']);
  host.runs.forEach((run) => run.end(SUCCEEDED));
});

test('the OpenAPI document shows an API client its own configured tenant, but not the tenants of other clients', async () => {
  const { url } = await startApi(CLIENTS);
  const documentOf = async (client: string) => {
    const headers = { authorization: `Bearer ${apiKeyOf(client)}` };
    return await (await fetch(`${url}/openapi.json`, { headers })).text();
  };
  expect(await documentOf('desk')).toContain('the tenant of this client is \\"desk\\"');
  expect(await documentOf('desk')).not.toContain('shop');
  expect(await documentOf('agency')).not.toMatch(/shop|desk/);
});
