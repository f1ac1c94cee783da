import { parallelCallers } from '../../../support/workflows/parallelCallers';
import { CONTINUES, post, retrySteps, toolOf } from '../../../support/workflows/retrySteps';
import {
  bareAgent,
  call,
  chain,
  chatModel,
  httpRequest,
  suspend,
} from '../../../support/workflows/shapes/steps';

/* Budgets and reported costs in attempts that continue, also in sub-workflows. These tests need n8n 2.30. */

const { world, node, worker, run } = retrySteps();

const ONE_REQUEST = { trigger: { budget: { maxCostPerDay: 0.1 } } };

const report = () => node.task('Report', 'reportUsage', { resource: 'rateLimit', cost: 0.5 });

test.concurrent.each(['Chain 2', 'Call', 'Ask'])(
  'a task that a budget held in "%s" continues there once a higher limit is published',
  async (held) => {
    const queue = `held-${held.slice(0, 3)}`;
    const flow = await worker(
      queue,
      async (made) => {
        made.append(post(made, 'Mail'));
        if (held === 'Ask') {
          const agent = bareAgent(made);
          chatModel(made, agent, { answer: ({ toolResults }) => toolResults.join() });
          made.attach(node.callTool(await made.subWorkflow(chain)), agent, 'ai_tool');
        } else {
          chain(made);
          if (held === 'Call') await call(made, chain, CONTINUES);
          else chain(made);
        }
        made.append(post(made, 'Store', [], '={{ $json }}'));
      },
      ONE_REQUEST,
    );

    const paid = held === 'Ask' ? 3 : 2;
    expect(await flow.runAcrossHold()).toMatchObject({
      state: 'done',
      starts: [held],
      effects: { Mail: 1 },
      paid,
      usage: { calls: paid },
    });
    expect(flow.bodies('Store')).toEqual([expect.stringContaining('It is late.')]);
  },
);

test.concurrent.each(['Call', 'Ask'])(
  'a task continues at "%s" if a budget held its sub-workflow after a wait',
  async (held) => {
    const body: Parameters<typeof call>[1] = (inner) => [
      suspend(inner),
      chain(inner),
      chain(inner),
    ];
    const flow = await worker(
      `resumed-${held}`,
      async (made) => {
        made.append(post(made, 'Mail'));
        if (held === 'Call') await call(made, body, CONTINUES);
        else {
          chatModel(made, bareAgent(made), { answer: ({ toolResults }) => toolResults.join() });
          made.attach(node.callTool(await made.subWorkflow(body)), 'Agent', 'ai_tool');
        }
        made.append(post(made, 'Store', [], '={{ $json }}'));
      },
      ONE_REQUEST,
    );
    const task = await flow.runAcrossHold();
    expect(task).toMatchObject({ state: 'done', starts: [held], effects: { Mail: 1 } });
    expect(flow.bodies('Store')).toEqual([expect.stringContaining('It is late.')]);
  },
);

test.concurrent.each([
  ['metered', { calls: 1, cost_usd: 0.5 }],
  ['unmetered', { calls: 1, cost_usd: 0.5 }],
  ['tool', { calls: 3, cost_usd: 0.702 }],
])('a report that exhausts the budget is recorded once (%s)', async (kind, usage) => {
  const flow = await worker(
    `reported-${kind}`,
    (made) =>
      kind === 'tool'
        ? [chatModel(made, bareAgent(made)), made.attach(toolOf(report()), 'Agent', 'ai_tool')]
        : [httpRequest(made, { hasCredential: kind === 'metered' }), made.append(report())],
    ONE_REQUEST,
  );
  const task = await flow.runAcrossHold();
  expect(task).toMatchObject({ state: 'done', starts: ['Report'], usage });
  expect(task.usage).not.toHaveProperty('unmetered_nodes');
});

test.concurrent.each(['caller', 'callee'])(
  'a sub-workflow that fails reports each request of the %s once',
  async (sender) => {
    const callers = parallelCallers(world);
    const task = await run(`sent-by-${sender}`, async (made) => {
      for (const part of callers.items(['a', 'b'])) made.append(part);
      if (sender === 'caller') made.append(post(made, 'Image'));
      const id = await made.subWorkflow((inner) => [
        sender === 'callee' && inner.append(post(inner, 'Image')),
        inner.append(report()),
        inner.append(post(inner, 'Store', [200, 503])),
      ]);
      made.append(callers.callForEach(id));
    });
    expect(task).toMatchObject({
      starts: ['Call'],
      effects: { Image: 2 },
      usage: { calls: 2, cost_usd: 1 },
    });
  },
);
