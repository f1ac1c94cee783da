import { freePort } from '../../../support/process/freePort';
import { parallelCallers } from '../../../support/workflows/parallelCallers';
import { loop, post, retrySteps, TASK, toolOf } from '../../../support/workflows/retrySteps';
import { core } from '../../../support/workflows/shapes/flow';
import {
  bareAgent,
  call,
  chatModel,
  httpRequest,
  memory,
} from '../../../support/workflows/shapes/steps';

/* A retry continues at the node that failed. */

const { world, node, worker, run, line, runs } = retrySteps();

test.concurrent('a database that is down does not repeat the mail', async () => {
  const data = { host: '127.0.0.1', port: await freePort() };
  const postgres = await world.n8n.api.createCredential({ name: 'down', type: 'postgres', data });
  const store = core('Store', 'postgres', 2.6, { operation: 'executeQuery', query: 'SELECT 1' });
  const task = await run(
    'database',
    (made) => [
      made.append(post(made, 'Mail')),
      made.append({ ...store, credentials: { postgres } }),
    ],
    { trigger: { maxAttempts: 2 } },
  );
  expect(task).toMatchObject({ effects: { Mail: 1 }, starts: ['Store'] });
});

test.concurrent('the failed node repeats only its failed item', async () => {
  const task = await run('items', (made) => [
    parallelCallers(world)
      .items(['a', 'b', 'c'])
      .map((part) => made.append(part)),
    made.append(post(made, 'Mail', [200, 503])),
  ]);
  expect(task).toMatchObject({ state: 'done', effects: { Mail: 4 }, starts: ['Mail'] });
});

test.concurrent(
  'Merge keeps the input of a finished branch, and a pending branch still runs',
  async () => {
    const task = await run('merge', (made) => {
      for (const part of [post(made, 'A'), node.merge(), post(made, 'End')]) made.append(part);
      made.branch('Trigger', 0, post(made, 'B', [503]));
      made.connect({ to: 'Merge', input: 1 });
      made.branch('Trigger', 0, post(made, 'C'));
    });
    expect(task).toMatchObject({ state: 'done', effects: { A: 1, B: 2, C: 1, End: 2 } });
  },
);

test.concurrent('a file is generated once, and uploaded intact', async () => {
  const flow = await worker('file', (made) => {
    const [image, upload] = [post(made, 'Image'), post(made, 'Upload', [503, 503])];
    image.parameters.options = { response: { response: { responseFormat: 'file' } } };
    Object.assign(upload.parameters, { contentType: 'binaryData', inputDataFieldName: 'data' });
    return [made.append(image), made.append(upload)];
  });
  expect(await flow.run()).toMatchObject({ state: 'done', effects: { Image: 1 } });
  expect(flow.bodies('Upload').at(-1)).toBe('{"key":"file.Image","count":1}');
});

test.concurrent('a record with 5,000 items and 5 MB is restored whole', async () => {
  const jsonOutput =
    "={{ { row: 'x'.repeat(5000).split('').map((x, at) => x.repeat(1000) + at) } }}";
  const flow = await worker(
    'large',
    (made) => [
      made.append(core('List', 'set', 3.4, { mode: 'raw', jsonOutput })),
      made.append(core('Split', 'splitOut', 1, { fieldToSplitOut: 'row' })),
      made.append({
        ...post(made, 'Store', [503], "={{ [$('Split').last().json.row.slice(999)] }}"),
        executeOnce: true,
      }),
    ],
    { settings: { saveDataSuccessExecution: 'none' } },
  );
  expect(await flow.run()).toMatchObject({ state: 'done', starts: ['Store'] });
  expect(flow.bodies('Store').at(-1)).toBe('["x4999"]');
});

test.concurrent.each([
  ['a later node', 'Store', { Tool: 2, Store: 2 }],
  ['its last request', 'Agent', { Tool: 2, Store: 1 }],
  ['its second tool call', 'Tool', { Tool: 3, Store: 1 }],
])('an agent repeats no finished step if %s fails', async (_what, failing, effects) => {
  let results: string[] = [];
  const calls = failing === 'Agent' ? [3] : [];
  const task = await run(
    `agent-${failing}`,
    (made) => {
      const agent = bareAgent(made);
      chatModel(made, agent, { fault: { kind: 'status', status: 500, calls } });
      memory(made, agent);
      const tool = toolOf(post(made, 'Tool', failing === 'Tool' ? [200, 503] : []));
      made.attach({ ...tool, onError: 'stopWorkflow' }, agent, 'ai_tool');
      made.append(post(made, 'Store', failing === 'Store' ? [503] : []));
    },
    {
      provider: {
        toolCalls: ({ toolResults }) =>
          (results = toolResults).length < 2 ? [{ arguments: {} }] : [],
      },
    },
  );
  expect(task).toMatchObject({
    state: 'done',
    starts: [failing],
    effects,
    paid: 3,
    usage: { cost_usd: 0.303 },
  });
  expect(results.map((one) => Number(/"count":(\d)/.exec(one)?.[1]))).toEqual([1, effects.Tool]);
});

test.concurrent('the results of Run in Parallel are restored', async () => {
  const callers = parallelCallers(world);
  await callers.agents('readers');
  const flow = await worker('parallel', (made) => [
    made.append(post(made, 'Mail')),
    made.append(callers.parallel(['one', 'two'], { queue: 'readers' })),
    made.append(callers.report),
    made.append(post(made, 'Store', [503], '={{ [$json.output] }}')),
  ]);
  expect(await flow.run()).toMatchObject({
    state: 'done',
    effects: { Mail: 1 },
    starts: ['Store'],
  });
  expect([runs('one'), runs('two'), flow.bodies('Store')[1]]).toEqual([
    1,
    1,
    '["Report: read one, read two"]',
  ]);
});

test.concurrent.each(['dispatch', 'fanOut'])(
  '%s in a sub-workflow sends the equal task of each pass once',
  async (operation) => {
    const queue = `${operation}-children`;
    await line(queue, [node.trigger(queue), node.effect(queue)]);
    const flow = await worker(operation, (made) => {
      made.append(node.when('Parent?', '={{ $json.intent }}', 'work'));
      return loop(made, 3, () =>
        call(made, (inner) => [
          inner.append(node.task('Send', operation, { queue })),
          inner.append(post(inner, 'Store', [200, 503], '={{ [$json.key ?? $json.group_id] }}')),
        ]),
      );
    });
    expect(await flow.run()).toMatchObject({ state: 'done', starts: ['Call'] });
    const sent = flow.bodies('Store');
    expect(sent.map((one) => sent.indexOf(one))).toEqual([0, 1, 1, 3]);
    await world.witness.waitFor(() => runs(queue) === 3);
  },
);

test.concurrent.each([true, false])(
  'Report Usage counts a restored request once (metered: %s)',
  async (hasCredential) => {
    const task = await run(`report-${hasCredential}`, (made) => {
      httpRequest(made, { hasCredential });
      made.append(post(made, 'Store', [503]));
      const tokens = { inputTokens: 10_000, outputTokens: 100, model: '={{ $json.model }}' };
      made.branch(
        'HTTP',
        0,
        node.task('Report', 'reportUsage', { resource: 'rateLimit', ...tokens }),
      );
    });
    expect(task).toMatchObject({
      state: 'done',
      starts: ['Store'],
      paid: 1,
      usage: { calls: 1, cost_usd: 0.101 },
    });
    expect(task.usage).not.toHaveProperty('unmetered_nodes');
  },
);

test.concurrent('a step after Extend Lease gets its longer lease again', async () => {
  const flow = await worker('extended', (made) => [
    made.append(post(made, 'Mail')),
    made.append(node.task('Extend', 'extendLease')),
    made.append(post(made, 'Step', [503])),
  ]);
  expect(await flow.run()).toMatchObject({ state: 'done', effects: { Mail: 1 }, starts: ['Step'] });
  expect(await flow.hints('Extend')).toEqual([]);
});

test.concurrent('tasks that fail together each get their own output back', async () => {
  const flow = await worker('together', (made) => [
    made.append(
      core('Copy', 'set', 3.4, { mode: 'raw', jsonOutput: '={{ { id: $json.task_id } }}' }),
    ),
    made.append({
      ...post(made, `{{ ${TASK}.task_id }}`, [503], '={{ [$json.id] }}'),
      name: 'Store',
    }),
  ]);
  await Promise.all(
    ['x', 'y', 'z'].map(async (key) => {
      expect(await flow.run(key)).toMatchObject({ state: 'done', starts: ['Store'] });
      expect(flow.bodies(key)).toEqual(Array(2).fill(`["${key}"]`));
    }),
  );
});
