import { join } from 'node:path';

import type { InternalId } from '../../../nodes/lib/n8nInternals/access/catalog';
import { brokerSchema } from '../../../src';
import type { Finding } from '../../../src/cli/doctor/findings';
import { startServer } from '../../../src/server/server';
import { runCli } from '../../support/clients/cli';
import { launchBrowser } from '../../support/browser/editor';
import { freePort } from '../../support/process/freePort';
import type { CredentialReference } from '../../support/n8n/n8nRecords';
import { atVersion } from '../../support/nodes/nodeParameters';
import { startProvider, type Provider } from '../../support/llm/provider';
import { eventuallyWithBackoff, until, untilWithBackoff } from '../../support/time/until';
import { draft, inTurn, nodesOf, publish, type NodeDraft } from '../../support/nodes/workflowNodes';
import { useOwnN8n } from '../../support/n8n/useOwnN8n';

/**
 * A real n8n that `changedN8n.cjs` patches to simulate incompatible versions. A workflow named "without <ID>" runs
 * without that n8n internal.
 */
const world = useOwnN8n({
  env: { NODE_OPTIONS: `--require "${join(__dirname, 'changedN8n.cjs')}"` },
  lacksInternals: true,
});
let provider: Provider;
let openAi: CredentialReference;
beforeAll(async () => {
  provider = await startProvider();
  const data = { apiKey: 'any', url: provider.url };
  openAi = await world.n8n.api.createCredential({ name: 'model', type: 'openAiApi', data });
});
afterAll(() => provider?.stop());

const node = () => nodesOf(world.credentials, world.witness.url);
const namesOf = (nodes: readonly NodeDraft[]) => nodes.map(({ name }) => name);
const logLinesWith = (text: string) =>
  world.n8n
    .logs()
    .split('\n')
    .filter((line) => line.includes(text));

async function doctor(): Promise<{ code: number; findings: Finding[] }> {
  const flags = ['--redis', world.redisServer.url, '--prefix', world.keys.prefix, '--json'];
  const env = { RABBITMQ_URL: `amqp://127.0.0.1:${world.broker.port}/${world.keys.prefix}` };
  const { code, out } = await runCli(['doctor', ...flags], { env });
  const findings = (JSON.parse(out) as Finding[]).filter(({ check }) => check === 'n8n_internals');
  return { code, findings };
}

/**
 * Waits until `agent-swarm doctor` reports a missing n8n internal with `text` in its message, and checks that n8n has
 * logged the message once.
 */
async function reported(text: string): Promise<Finding> {
  const finding = await until(`the report of ${text}`, async () =>
    (await doctor()).findings.find(({ message }) => message.includes(text)),
  );
  expect(finding.message).toMatch(/^On n8n \d+\.\d+\.\d+, /);
  expect(logLinesWith(`Agent Swarm: ${finding.message}`)).toHaveLength(1);
  return finding;
}

/** Publishes a workflow whose LLM chain uses Rate-Limited Chat Model, and sends it one task. */
async function sendToChain(name: string, form: object, after: readonly NodeDraft[] = []) {
  const queue = name.replaceAll(' ', '-');
  const retries = { maxAttempts: after.length > 0 ? 3 : 1, initialBackoffSeconds: 0.1 };
  const main = [node().trigger(queue, retries), node().chain(), ...after];
  const model = node().model(openAi);
  const nodes = [...main, node().limitedModel(queue, form), model];
  const links = [
    ...inTurn(...namesOf(main)),
    { from: 'Model', to: 'Limited Model', as: 'ai_languageModel' } as const,
    { from: 'Limited Model', to: 'Chain', as: 'ai_languageModel' } as const,
  ];
  await publish(world.n8n, draft(name, nodes, links));
  const before = provider.calls.length;
  await world.plain.publish(queue, { task_id: queue, intent: 'ask' });
  return {
    inState: (state: string) => world.tasks.inState(queue, state),
    requests: () => provider.calls.length - before,
  };
}

test('with all n8n internals available, a task with budgets is metered and no problem is reported', async () => {
  const budget = { maxCostPerTask: 5, maxCostPerDay: 5 };
  const task = await sendToChain('complete', { budget, reuseAnswers: true });
  expect(await task.inState('done')).toMatchObject({ used_calls: '1' });
  expect((await doctor()).findings).toEqual([]);
  expect(logLinesWith('Agent Swarm: On n8n')).toEqual([]);
});

test('a tool that an MCP client calls outside any execution causes no warning about missing n8n internals', async () => {
  const server = {
    name: 'MCP',
    type: '@n8n/n8n-nodes-langchain.mcpTrigger',
    typeVersion: 2,
    parameters: { path: 'tools' },
    webhookId: 'tools',
  };
  const tool = node().taskTool('Store', 'store', { resource: 'payload' });
  await publish(
    world.n8n,
    draft('mcp', [server, tool], [{ from: 'Store', to: 'MCP', as: 'ai_tool' }]),
  );
  const headers = new Headers({
    'content-type': 'application/json',
    accept: 'application/json, text/event-stream',
  });
  const call = async (method: string, params: object) => {
    const body = JSON.stringify({ jsonrpc: '2.0', id: method, method, params });
    const response = await fetch(`${world.n8n.url}/mcp/tools`, { method: 'POST', headers, body });
    headers.set('mcp-session-id', response.headers.get('mcp-session-id') ?? '');
    return await response.text();
  };
  const clientInfo = { name: 'test', version: '1' };
  await call('initialize', { protocolVersion: '2025-03-26', capabilities: {}, clientInfo });
  expect(await call('tools/call', { name: 'Store', arguments: { payload: { a: 1 } } })).toContain(
    'claim:',
  );
  expect(logLinesWith('Agent Swarm: On n8n')).toEqual([]);
});

test.each<[InternalId, string, object, string]>([
  ['trigger_items', 'Max Cost per Task', { maxCostPerTask: 5 }, "the trigger's items"],
  ['model_callbacks', 'Max Cost per Day', { maxCostPerDay: 5 }, 'its list of callbacks'],
  ['model_identity', 'Max Cost per Day', { maxCostPerDay: 5 }, 'clientConfig'],
])(
  'if n8n lacks the internal API %s, an LLM request is blocked when %s is set, but sent when there is no budget',
  async (internal, label, budget, text) => {
    const limited = await sendToChain(`without ${internal}`, { budget });
    const { error } = await limited.inState('dead_lettered');
    expect(error).toContain(`${label} cannot be enforced`);
    expect(error).toContain(text);
    expect(limited.requests()).toBe(0);

    const unlimited = await sendToChain(`without ${internal} or budget`, {});
    await unlimited.inState('done');
    expect(unlimited.requests()).toBe(1);
    await reported(text);
  },
);

test('a model that bypasses the response cache is charged for every request', async () => {
  const form = { reuseAnswers: true };
  const task = await sendToChain('without model_methods', form, [node().stop()]);
  expect(await task.inState('dead_lettered')).toMatchObject({ used_calls: '3' });
  expect(task.requests()).toBe(3);
  await reported('_generate');
});

test('if a model\'s internal retries cannot be throttled, "agent-swarm doctor" says so and a task with a budget still runs', async () => {
  const task = await sendToChain('without model_retries', { budget: { maxCostPerDay: 5 } });
  expect(await task.inState('done')).toMatchObject({ used_calls: '1' });
  await reported('onFailedAttempt');
});

test.each<[InternalId, string, string]>([
  ['node_types', 'workflow.nodeTypes', 'Model'],
  ['sub_executions', 'a sub-workflow cannot be observed', 'Called by sub_executions / Model'],
  ['execution_events', 'is not announced', 'Called by execution_events / Model'],
])(
  'if n8n lacks the internal API %s, the workflow runs, lists its unmetered nodes and warns that no budget applies',
  async (internal, text, name) => {
    const paid = [
      { ...node().chain(), parameters: { promptType: 'define', text: 'Hi' } },
      node().model(openAi),
    ];
    const feeds = { from: 'Model', to: 'Chain', as: 'ai_languageModel' } as const;
    const create = (title: string, nodes: NodeDraft[]) => {
      const links = [
        ...inTurn(...namesOf(nodes.slice(0, 2))),
        ...(nodes.length > 2 ? [feeds] : []),
      ];
      return publish(world.n8n, draft(title, nodes, links));
    };
    const calls = internal !== 'node_types';
    const rest = calls
      ? [node().call((await create(`Called by ${internal}`, [node().called(), ...paid])).id)]
      : paid;
    const newest = node().trigger(internal, { budget: { maxCostPerTask: 5 } });
    // Version 4 meters a sub-workflow even if it cannot observe the call.
    const trigger = internal === 'sub_executions' ? atVersion(newest, 3) : newest;
    const { id: workflowId } = await create(`without ${internal}`, [trigger, ...rest]);
    await world.plain.publish(internal, { task_id: internal, intent: 'ask' });
    const task = await world.tasks.inState(internal, 'done');
    expect(Object.keys(JSON.parse(task.used_unmetered ?? '{}') as object)).toEqual([name]);
    const [execution] = await world.n8n.api.recorded(1, { workflowId, status: 'success' });
    expect(execution?.data?.resultData.runData[calls ? 'Call' : 'Model']?.[0]?.hints).toMatchObject(
      [{ message: expect.stringContaining('The budget does not apply') }],
    );
    await reported(text);
  },
);

test('"agent-swarm doctor" reports a problem if n8n does not call the trigger\'s execute method', async () => {
  const nodes = [node().trigger('skipped'), node().effect()];
  await publish(world.n8n, draft('without trigger_execute', nodes, inTurn(...namesOf(nodes))));
  for (const id of ['a', 'b', 'c', 'd']) {
    await world.plain.publish('skipped', { task_id: `skipped-${id}`, intent: 'x' });
    await world.tasks.named(`skipped-${id}`, 'done');
  }
  await reported('execute method');
});

test('Run in Parallel fails instead of passing its input through if n8n changes how it resumes a node', async () => {
  const children = [node().trigger('children'), node().effect('child')];
  await publish(world.n8n, draft('children', children, inTurn(...namesOf(children))));
  const trigger = node().trigger('parent', { maxAttempts: 1 });
  const parallel = {
    ...trigger,
    name: 'Run in Parallel',
    type: 'n8n-nodes-agent-swarm.runInParallel',
    parameters: { childrenFrom: 'list', children: '={{ ["a"] }}', queue: 'children' },
  };
  const nodes = [trigger, parallel, node().effect('after')];
  await publish(world.n8n, draft('without resume_node', nodes, inTurn(...namesOf(nodes))));
  await world.plain.publish('parent', { task_id: 'parent', intent: 'x' });
  await world.tasks.inState('parent', 'dead_lettered');
  await reported('is not disabled');
  expect(world.witness.counts().get('after')).toBeUndefined();
});

test('if n8n lacks an internal API, "agent-swarm doctor" and the dashboard say which feature is affected', async () => {
  await publish(world.n8n, draft('without execution_lookup', [node().trigger('lookup')], []));
  const finding = await reported('getRunExecutionData');
  expect(finding).toMatchObject({ level: 'problem', hint: expect.stringContaining('Update') });
  expect(finding.message).toContain('after a Wait node is unknown');
  expect((await doctor()).code).toBe(1);

  const hosts = [{ host: '127.0.0.1', port: world.broker.port }];
  const server = await startServer({
    broker: brokerSchema.parse({ hosts, vhost: world.keys.prefix }),
    redis: world.redis,
    env: {},
    listen: { host: '127.0.0.1', port: 0 },
    page: { name: 'test', editorUrl: world.n8n.url, readOnly: false, logAct: () => undefined },
    log: () => undefined,
  });
  const browser = await launchBrowser();
  try {
    const page = await browser.newPage();
    await page.goto(server.loginUrl ?? '');
    await page.fill('input[name=name]', 'ada');
    await page.click('text=Open');
    expect(await page.innerText('#problems')).toContain(finding.message);
  } finally {
    await browser.close();
    await server.close();
  }
});

test('a monitor with the default alerts fires when n8n lacks an internal API that budgets need', async () => {
  const monitor = {
    ...node().trigger(''),
    type: 'n8n-nodes-agent-swarm.agentSwarmMonitorTrigger',
    parameters: { options: { checkIntervalSeconds: 1 } },
  };
  const { api } = world.n8n;
  await sendToChain('without model_callbacks to alert', {});
  const { message, hint } = await reported('its list of callbacks');
  const { id: workflowId } = await publish(world.n8n, draft('alerts', [monitor], []));
  const alert = await untilWithBackoff('the alert', async () =>
    (await api.executions({ workflowId }))
      .map(({ data }) => data?.resultData.runData.Trigger?.[0]?.data?.main?.[0]?.[0]?.json)
      .find((one) => one?.text === message),
  );
  expect(alert).toMatchObject({ alert: 'missing_internal', status: 'firing', name: 'n8n', hint });
  await api.deactivate(workflowId);
});

describe("n8n's Engine v2", () => {
  const REFUSAL = "This workflow is set to n8n's Engine v2, which Agent Swarm does not support";
  const withEngine = (engineType: 'v1' | 'v2') => ({ executionOrder: 'v1', engineType }) as const;

  test.each([
    ['agentSwarmTrigger', { queue: 'engine' }],
    ['agentSwarmMonitorTrigger', {}],
  ])('a workflow with %s cannot be published on Engine v2', async (type, parameters) => {
    const trigger = {
      ...node().trigger('engine'),
      parameters,
      type: `n8n-nodes-agent-swarm.${type}`,
    };
    const workflow = draft('engine', [trigger], [], withEngine('v2'));
    await expect(publish(world.n8n, workflow)).rejects.toThrow(REFUSAL);
  });

  test('a published workflow stops when switched to Engine v2, and its tasks wait without using an attempt', async () => {
    const { api } = world.n8n;
    const trigger = node().trigger('switched', { prefetch: 1, maxAttempts: 1 });
    const nodes = [trigger, node().effect()];
    const { id } = await publish(world.n8n, draft('switched', nodes, inTurn(...namesOf(nodes))));
    await api.updateWorkflow(id, { settings: withEngine('v2') });
    const ids = ['first', 'second', 'third'];
    for (const task of ids) await world.plain.publish('switched', { task_id: task, intent: 'x' });
    await world.plain.waitForConsumers('switched', 0);
    await eventuallyWithBackoff(async () => {
      const error = await api.rest<string | null>('GET', `/active-workflows/error/${id}`);
      expect(error).toContain(REFUSAL);
    });

    const restored = await api.updateWorkflow(id, { settings: withEngine('v1') });
    await api.deactivate(id);
    await api.activate(restored);
    for (const task of ids) {
      expect(await world.tasks.named(`:task:${task}`, 'done')).toMatchObject({ attempts: '0' });
      expect(world.witness.counts().get(task)).toBe(1);
    }
  });
});

test('if n8n lacks the internal API node_types, a retry starts at the trigger and says why', async () => {
  const store = node().http('Store', `http://127.0.0.1:${await freePort()}`);
  const nodes = [
    node().trigger('stateless', { maxAttempts: 2 }),
    node().effect('stateless'),
    store,
  ];
  await publish(world.n8n, draft('without node_types, retried', nodes, inTurn(...namesOf(nodes))));
  await world.plain.publish('stateless', { task_id: 'a', intent: 'ask' });
  expect((await world.tasks.inState('stateless', 'dead_lettered')).start).toContain(
    'missing_internal',
  );
  expect(world.witness.bodies('stateless')).toHaveLength(2);
});
