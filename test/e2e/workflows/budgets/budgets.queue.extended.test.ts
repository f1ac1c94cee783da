import { readCosts, withRedis } from '../../../../src';
import { dayIn } from '../../../../src/llm/spending/periods';
import { attemptsOf as earlierAttempts } from '../../../../src/base/domain/task';
import { reportUsageIn } from '../../../../src/base/domain/usage';
import { atVersion } from '../../../support/nodes/nodeParameters';
import { inTurn, type NodeDraft } from '../../../support/nodes/workflowNodes';
import {
  agentRoot,
  calculator,
  chainRoot,
  MODEL_LINKS,
  TOOL_LINK,
} from '../../../support/workflows/agentWorld';
import { useSharedN8n } from '../../../support/n8n/useSharedN8n';
import {
  AFTER_FORGET,
  budgetedWorkflows,
  CHAIN,
  continuing,
  outcomes,
  TIME_ZONE,
  usage,
} from './budgetedWorkflows';

const world = useSharedN8n({
  provider: {
    usage,
    faults: [
      { kind: 'hang', tasks: ['hangs'] },
      { kind: 'status', status: 429, retryAfterSeconds: 1, times: 2, tasks: ['refused'] },
      { kind: 'status', status: 429, retryAfterSeconds: 50, tasks: ['blocked'] },
    ],
  },
});
const { requestsTo, model, limited, trigger, publishAs, runTasks, onlyExecution } =
  budgetedWorkflows(world);

const withText = (root: NodeDraft, text: string): NodeDraft => ({
  ...root,
  parameters: { ...root.parameters, text },
});

describe("a tenant's budget", () => {
  const TASKS = ['acme', 'acme', 'acme', 'other'];
  const EXPECTED = ['done', 'done', 'budget_exceeded', 'done'];
  const messagesOf = (name: string) => TASKS.map((tenant) => ({ tenant: `${name} ${tenant}` }));

  test('also covers the requests of a sub-workflow, even if the input item there names another tenant', async () => {
    const name = 'called';
    const { node, witness } = world;
    const foreign = {
      ...node.forget(),
      parameters: { mode: 'raw', jsonOutput: '={"tenant": "{{ Math.random() }}"}' },
    };
    const nodes = [
      continuing(chainRoot()),
      limited(name, { maxCostPerTenantMonth: 0.25 }),
      model(name),
    ];
    const links = [...inTurn('Called', 'Root'), ...MODEL_LINKS];
    const called = await publishAs(`${name} sub`, [node.called(), ...nodes], links);
    const { id } = await publishAs(
      name,
      [trigger(name), foreign, continuing(node.call(called.id)), node.effect(name)],
      inTurn('Trigger', 'Forget', 'Call', 'Effect'),
    );
    expect(outcomes(await runTasks(name, messagesOf(name)))).toEqual(EXPECTED);
    const executions = await world.n8n.api.recorded(4, { workflowId: id });
    await Promise.all(executions.map((each) => world.n8n.api.executionEnd(each.id)));
    expect([requestsTo(name).length, witness.bodies(name).length]).toEqual([3, 3]);
  });

  test('is enforced when a batch of version 3 contains tasks of several tenants', async () => {
    const name = 'batch';
    const batched = trigger(name, {
      prefetch: 4,
      options: { initialBackoffSeconds: 0.05 },
      batchSize: 4,
      batchWaitMs: 2000,
    });
    const nodes = [continuing(chainRoot()), limited(name, { maxCostPerTenant: 0.25 }), model(name)];
    await publishAs(name, [atVersion(batched, 3), world.node.forget(), ...nodes], AFTER_FORGET);
    const tasks = await runTasks(name, messagesOf(name));
    expect(outcomes(tasks).sort()).toEqual([...EXPECTED].sort());
    expect(requestsTo(name)).toHaveLength(3);
  });

  test('is charged and enforced in batches, each of which has one tenant', async () => {
    const name = 'batches';
    const batched = trigger(name, { prefetch: 8, batchSize: 2, batchWaitMs: 60_000 });
    const nodes = [chainRoot(), limited(name, { maxCostPerTenant: 0.25 }), model(name)];
    const { id } = await publishAs(name, [batched, world.node.forget(), ...nodes], AFTER_FORGET);
    const send = (...tenants: string[]) =>
      tenants.map((tenant) => ({ tenant: `${name} ${tenant}` }));
    const first = await runTasks(name, send('a', 'b', 'a', 'b'));
    expect(outcomes(first)).toEqual(['done', 'done', 'done', 'done']);
    expect(await world.n8n.api.recorded(2, { workflowId: id })).toHaveLength(2);
    const { tenants } = await withRedis(world.redis, (redis) => readCosts(redis, dayIn(TIME_ZONE)));
    for (const tenant of send('a', 'b'))
      expect(tenants).toContainEqual({ ...tenant, cost_usd: 0.2 });
    const all = await runTasks(name, send('a', 'c', 'a', 'c'), first.length);
    expect(outcomes(all.slice(4))).toEqual(['budget_exceeded', 'done', 'budget_exceeded', 'done']);
  });

  test.each([
    ['no tenant', {}],
    ['another tenant', { tenant: 'reseller' }],
  ])(
    "is charged a reported cost if the model's Tenant option names it and the task has %s",
    async (label, message) => {
      const name = label.replace(' ', '-');
      const report = world.node.task('Report', 'reportUsage', {
        resource: 'rateLimit',
        model: name,
        cost: '0.2',
      });
      const limiter = limited(name, { maxCostPerTenant: 0.25 }, { options: { tenant: name } });
      const links = [...CHAIN, ...inTurn('Root', 'Report')];
      await publishAs(name, [trigger(name), chainRoot(), limiter, model(name), report], links);
      expect(outcomes(await runTasks(name, [message, message]))).toEqual([
        'done',
        'budget_exceeded',
      ]);
      const { tenants } = await withRedis(world.redis, (redis) =>
        readCosts(redis, dayIn(TIME_ZONE)),
      );
      expect(tenants).toContainEqual({ tenant: name, cost_usd: 0.2 });
    },
  );

  test('produces a warning if no tenant is set, and an error if the Tenant expression returns no value', async () => {
    const run = (options: object) =>
      world.run(
        [chainRoot(), limited('nobody', { maxCostPerTenant: 1 }, { options }), model('nobody')],
        [...inTurn('Start', 'Root'), ...MODEL_LINKS],
      );
    const warned = await run({});
    expect(warned.status).toBe('success');
    expect(warned.data?.resultData.runData['Limited Model']).toMatchObject([
      { hints: [{ type: 'warning', message: expect.stringContaining('has no tenant') }] },
    ]);
    const { data } = await run({ tenant: '={{ $json.customer }}' });
    expect(data?.resultData.error?.message).toMatch(
      /^Tenant has an expression that returned no value/,
    );
    expect(requestsTo('nobody')).toHaveLength(1);
  });
});

test('Max Cost per Task warns that it does not apply in an execution that a webhook started', async () => {
  const name = 'taskless';
  const nodes = [
    world.node.webhook(name),
    withText(chainRoot(), 'Hello'),
    limited(name, { maxCostPerTask: 1 }),
    model(name),
  ];
  const { id } = await publishAs(name, nodes, [...inTurn('Webhook', 'Root'), ...MODEL_LINKS]);
  expect((await fetch(`${world.n8n.url}/webhook/${name}`, { method: 'POST' })).status).toBe(200);
  const { data } = await onlyExecution(id);
  expect(data?.resultData.runData['Limited Model']).toMatchObject([
    { hints: [{ type: 'warning', message: expect.stringContaining('has no task') }] },
  ]);
});

test('a task fails without a retry if its budget expression returns undefined, but null means no limit', async () => {
  const name = 'undefined';
  const budget = { maxCostPerDay: "={{ $('Trigger').first().json.data.limit }}" };
  const nodes = [continuing(chainRoot()), limited(name, budget), model(name)];
  await publishAs(name, [trigger(name), world.node.forget(), ...nodes], AFTER_FORGET);
  const data = [{}, { limit: null }, { limit: '$0.15' }];
  const tasks = await runTasks(
    name,
    data.map((each) => ({ data: each })),
  );
  expect(outcomes(tasks)).toEqual(['execution_failed', 'done', 'budget_exceeded']);
  expect(tasks[0]?.error).toMatch(/^Max Cost per Day has an expression that returned no value/);
  expect(earlierAttempts(tasks[0]?.history)).toEqual([]);
  expect(requestsTo(name)).toHaveLength(1);
});

test('a budget that one model node sets with an expression also applies to a later model node', async () => {
  const name = 'inherited';
  const second = (node: NodeDraft): NodeDraft => ({ ...node, name: `${node.name} 2` });
  const parts = (budget: object) => [chainRoot(), limited(name, budget), model(name)];
  await publishAs(
    name,
    [
      trigger(name),
      ...parts({ maxCostPerTask: '={{ $json.data.limit }}' }),
      ...parts({}).map(second),
    ],
    [
      ...[...CHAIN, ...inTurn('Root', 'Root 2')],
      ...MODEL_LINKS.map((link) => ({ ...link, from: `${link.from} 2`, to: `${link.to} 2` })),
    ],
  );
  const tasks = await runTasks(name, [{ data: { limit: 0.15 } }, { data: { limit: 0.2 } }]);
  expect(outcomes(tasks)).toEqual(['budget_exceeded', 'done']);
  expect(tasks[0]?.error).toContain('Max Cost per Task of "Limited Model" is $0.15');
  expect(requestsTo(name)).toHaveLength(3);
});

test('timed-out requests are charged their reserved cost, so the budget stops the retries', async () => {
  const name = 'timeout';
  const nodes = [
    limited(name, { maxCostPerTask: 0.25 }),
    model(name, { maxTokens: 1000, timeout: 1000 }),
  ];
  await publishAs(name, [trigger(name), withText(chainRoot(), 'task_id: hangs'), ...nodes], CHAIN);
  const [task = {}] = await runTasks(name, [{}]);
  expect(task.reason).toBe('budget_exceeded');
  expect(reportUsageIn(task)).toMatchObject({ calls: 2, cost_usd: 0.2, is_estimated: true });
});

describe('when a budget rejects a request', () => {
  const refusing = (name: string) => [limited(name, { maxCostPerDay: 0.05 }), model(name)];

  test('the execution stops without calling a fallback model that has no budget of its own', async () => {
    const name = 'fallback';
    const cheap = world.node.limitedModel('cheap', { prices: { input: 0, output: 1 } }, 'Cheap');
    const { id } = await publishAs(
      name,
      [
        ...[trigger(name), agentRoot(undefined, { needsFallback: true }), calculator()],
        ...[
          ...refusing(name),
          cheap,
          { ...model('cheap'), name: 'Other' },
          world.node.effect(name),
        ],
      ],
      [
        ...[...CHAIN, TOOL_LINK, ...inTurn('Root', 'Effect')],
        { from: 'Other', to: 'Cheap', as: 'ai_languageModel' },
        { from: 'Cheap', to: 'Root', as: 'ai_languageModel', input: 1 },
      ],
    );
    expect(outcomes(await runTasks(name, [{}]))).toEqual(['budget_exceeded']);
    expect((await onlyExecution(id)).status).toBe('error');
    expect([requestsTo('cheap'), world.witness.bodies(name)]).toEqual([[], []]);
  });

  test('the execution stops even in a workflow without Agent Swarm Trigger', async () => {
    const name = 'no-task';
    const { status, data } = await world.run(
      [continuing(chainRoot()), ...refusing(name), world.node.effect(name)],
      [...inTurn('Start', 'Root', 'Effect'), ...MODEL_LINKS],
    );
    expect(status).toBe('error');
    expect(data?.resultData.error?.message).toContain('Max Cost per Day is $0.05');
    expect(world.witness.bodies(name)).toEqual([]);
  });
});

describe('after a 429', () => {
  const runAgent = (name: string, task: string, form: object = {}) =>
    world.run(
      [
        withText(agentRoot(), `task_id: ${task} ${name}`),
        calculator(),
        limited(name, { maxCostPerDay: 1 }, form),
        model(name),
      ],
      [...inTurn('Start', 'Root'), ...MODEL_LINKS, TOOL_LINK],
    );

  test('an agent without Agent Swarm Trigger waits for Retry-After and then succeeds', async () => {
    const { status, data } = await runAgent('waits', 'refused');
    expect(status).toBe('success');
    const requests = requestsTo('waits');
    expect(requests.map((each) => each.status)).toEqual([429, 429, 200]);
    const pauses = requests.slice(1).map(({ at }, index) => at - (requests[index]?.at ?? NaN));
    expect(Math.min(...pauses)).toBeGreaterThanOrEqual(1000);
    const [entry] = data?.resultData.runData['Limited Model'] ?? [];
    expect(entry?.data?.ai_languageModel?.[0]?.[0]?.json).toMatchObject({
      requests: 3,
      waited_for: 'blocked',
      used: { cost_usd: 0.1 },
    });
  });

  test('an agent fails immediately with that 429 if Retry-After exceeds Max Wait', async () => {
    const { data } = await runAgent('gives-up', 'blocked', { maxWaitMinutes: 0.5 });
    expect(data?.resultData.error?.message).toBe(
      'The service is receiving too many requests from you',
    );
    expect(requestsTo('gives-up')).toHaveLength(1);
  });
});
