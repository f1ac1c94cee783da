import { ALERT_TYPES } from '../../../../src/operations/monitoring/problems/catalog';
import { monitorSchema } from '../../../../src/operations/monitoring/settings';
import type { DeliveryItem } from '../../../../src/base/domain/host';
import { checkAlertsNow } from '../../../../src/operations/monitoring/monitor';
import { startServer } from '../../../../src/server/server';
import { redisOf, runCli } from '../../../support/clients/cli';
import { askBudget, payFor } from '../../../support/engine/costs';
import { useNodeRunner } from '../../../support/nodes/useNodeRunner';
import { liveToken } from '../../../support/engine/groups';
import { TestHost } from '../../../support/engine/world';

const RED = '<img src=x>\nred "1"';

const { world, n8n } = useNodeRunner();
beforeAll(async () => {
  const { redis } = world;
  const { host } = await world.consume({ prefetch: 2 }, new TestHost(() => undefined));
  for (const id of ['a/1', 'b']) {
    await world.plain.publish('work', { task_id: id, intent: 'x' }, { messageId: id });
  }
  await host.started(2);
  const tokens = host.runs.map(({ items: [item] }) => liveToken(item as DeliveryItem));
  const [task, other] = tokens.sort((one, next) => one.key.localeCompare(next.key));
  await payFor(redis, { task, tenant: RED, cost: 0.9 });
  await payFor(redis, { task, tenant: 'blue', cost: 0.25 });
  const unknown = { provider: 'ollama', model: 'llama3:8b', cost: undefined };
  await payFor(redis, { task: other, tenant: 'new', ...unknown });
  await payFor(redis, { task, tenant: 'blue', cost: 0.07, day: '2026-02-28' });
  for (const tenant of [RED, 'blue']) await askBudget(redis, { tenant, limit: 1 });
});

test('Cost: Get returns costs per tenant, queue, workflow or model, and cannot be used as an agent tool', async () => {
  const get = async (more: object, asTool = false) => {
    const parameters = { resource: 'cost', operation: 'get', day: 'today', ...more };
    const { items, error } = await n8n.run({ parameters, items: [{ json: {} }], asTool });
    return error?.message ?? items.map(({ json: { day: _day, ...json } }) => json);
  };
  expect(await get({})).toEqual([
    { tenant: RED, cost_usd: 0.9 },
    { tenant: 'blue', cost_usd: 0.25 },
    // The cost is `null` rather than 0, because this tenant's only request has no known price.
    { tenant: 'new', cost_usd: null },
  ]);
  const all = { calls: 3, input_tokens: 2700, cached_tokens: 0, output_tokens: 300 };
  const cost = { ...all, cost_usd: 1.15, unpriced_calls: 1 };
  const { vhost } = world.broker;
  expect(await get({ groupBy: 'queue' })).toEqual([{ queue: 'work', vhost, ...cost }]);
  expect(await get({ groupBy: 'workflow' })).toEqual([
    { workflow: 'Agents <b>', workflow_id: 'w1', ...cost },
  ]);
  expect(await get({ groupBy: 'model' })).toMatchObject([
    { provider: 'openai', model: 'gpt-5-mini', calls: 2, cost_usd: 1.15 },
    { provider: 'ollama', model: 'llama3:8b', calls: 1, cost_usd: null },
  ]);
  expect(await get({ day: 'yesterday' })).toEqual([]);
  for (const date of ['2026-02-28', '28.02.2026', '2026-02-28T00:00:00.000+01:00']) {
    expect(await get({ day: 'date', date })).toEqual([{ tenant: 'blue', cost_usd: 0.07 }]);
  }
  for (const date of ['2026-02-30', '01/02/2026']) {
    expect(await get({ day: 'date', date })).toContain(`Date is "${date}"`);
  }
  expect(await get({}, true)).toContain('cannot be used as a tool');
});

test('the dashboard shows daily costs and nearly exhausted budgets, and escapes HTML in names', async () => {
  const { broker, redis } = world;
  const server = await startServer({
    ...{ broker, redis, env: {}, log: () => undefined },
    listen: { host: '127.0.0.1', port: 0 },
    page: { name: '', editorUrl: '', readOnly: false, logAct: () => undefined },
  });
  try {
    const secret = new URL(server.loginUrl ?? '').searchParams.get('token') ?? '';
    const { headers } = await fetch(`${server.url}/login`, {
      method: 'POST',
      redirect: 'manual',
      headers: { origin: server.url },
      body: new URLSearchParams({ name: 'ada', secret }),
    });
    const cookie = headers.getSetCookie().join().split(';')[0] ?? '';
    const read = async (path: string) =>
      (await (await fetch(`${server.url}/${path}`, { headers: { cookie } })).text()).replace(
        /\s+/g,
        ' ',
      );
    const [overview, costs] = [await read(''), await read('costs')];
    expect(overview).toContain('is almost exhausted: $0.90 of $1.00 spent today (UTC).');
    expect(overview).toContain('<small>at least </small>$1.15');
    expect(costs).toContain('1 without a price');
    expect(costs).toContain('<b>&lt;img src=x&gt; red &quot;1&quot;');
    expect(costs).toContain('>90%<');
    expect(costs).toMatch(/llama3:8b <span class="aside">ollama.*?unknown/);
    expect(costs).toContain('<a href="task?queue=work&amp;key=a%2F1">a/1</a>');
    expect(overview + costs).not.toMatch(/<img|Agents <b>/);
    expect(await read('costs?day=2026-01-01')).toContain('No LLM request was metered');
    expect(await read('costs?day=x')).toContain('Date is &quot;x&quot;');
  } finally {
    await server.close();
  }
});

test('LLM spending appears in the metrics and raises budget alerts', async () => {
  const servers = ['--rabbitmq', world.vhostUrl, ...redisOf(world)];
  const { out } = await runCli(['metrics', ...servers]);
  const labels = `queue="work",vhost="${world.broker.vhost}",provider="openai",model="gpt-5-mini"`;
  expect(out).toContain(`agent_swarm_model_calls_total{${labels}} 3\n`);
  expect(out).toContain(`agent_swarm_model_tokens_total{${labels},direction="input"} 2700\n`);
  expect(out).toContain(`agent_swarm_model_cost_dollars_total{${labels}} 1.22\n`);
  expect(out).toMatch(/model_unpriced_calls_total{.*"llama3:8b"} 1\n/);
  expect(out).not.toMatch(/model_cost_dollars_total{.*"llama3:8b"}/);
  expect(out).not.toContain('img');
  const { out: top } = await runCli(['top', '--once', ...servers]);
  expect(top).toContain('LLM usage today (UTC): cost at least $1.15, 3 requests (1 without');

  const watched = async (watch?: (typeof ALERT_TYPES)[number][]) =>
    (await checkAlertsNow(monitorSchema.parse({ watch }), world)).alerts;
  expect(await watched()).toEqual([]);
  expect(await watched([...ALERT_TYPES])).toMatchObject([
    { alert: 'budget_almost_used', name: 'Agents <b>', tenant: RED, value: 90, limit: 80 },
  ]);
  // The budget counts as exhausted once it rejects a request, although only 90% has been spent.
  expect(await askBudget(world.redis, { tenant: RED, limit: 1, cost: 0.2 })).toBe('used_up');
  expect(await watched([...ALERT_TYPES])).toMatchObject([{ alert: 'budget_used_up', value: 90 }]);
  await askBudget(world.redis, { tenant: RED, limit: 2 });
  expect(await watched([...ALERT_TYPES])).toEqual([]);
});
