import { eventually } from '../../../support/time/until';
import { CONTINUES, loop, mailAndStore, post, toolOf } from '../../../support/workflows/retrySteps';
import type { Flow } from '../../../support/workflows/shapes';
import { ai, core } from '../../../support/workflows/shapes/flow';
import {
  approval,
  bareAgent,
  call,
  chatModel,
  resumeKey,
  suspend,
} from '../../../support/workflows/shapes/steps';
import { appendAll, rows, set, stepServices } from './stepServices';

/* Shapes of workflows under the journal. HTTP 409 stands for an error that is not known as a service error. */

const { node, worker, run, runs, service, withCredential } = stepServices();

test.concurrent.each([4, 20, 200])('a loop of %d passes', async (passes) => {
  const end = (made: Flow) => ({ ...post(made, 'End', [409]), executeOnce: true });
  const task = await run(`loop-${passes}`, (made) =>
    loop(made, passes, () => made.append(post(made, 'Mail', [200, 200, 409])), end(made)),
  );
  expect(task).toMatchObject({ state: 'done', effects: { Mail: passes + 1, End: 2 } });
});

test.concurrent('Merge', async () => {
  const task = await run('merge', (made) => {
    appendAll(made, post(made, 'A'), node.merge(), post(made, 'End'));
    made.branch('Trigger', 0, post(made, 'B', [409]));
    made.connect({ to: 'Merge', input: 1 });
    made.branch('Trigger', 0, post(made, 'C', [409]));
  });
  expect(task).toMatchObject({ state: 'done', effects: { A: 1, B: 2, C: 2, End: 2 } });
});

test.concurrent('an approval in Telegram', async () => {
  const flow = await worker('approve', (made) => [
    approval(made),
    made.append(post(made, 'Store', [409], '={{ [$json.data.approved] }}')),
  ]);
  expect([(await flow.run()).state, runs(resumeKey('approve')), flow.bodies('Store')]).toEqual([
    'done',
    1,
    ['[true]', '[true]'],
  ]);
});

test.concurrent.each([true, false])(
  'a wait in a sub-workflow (metered: %s)',
  async (meterRequests) => {
    const queue = `inner-${meterRequests}`;
    const task = await run(
      queue,
      async (made) => [
        await call(made, (inner) => [suspend(inner), mailAndStore(409)(inner)]),
        made.append(post(made, 'End', [409])),
      ],
      { trigger: { meterRequests } },
    );
    expect([task.state, runs(resumeKey(queue)), task.effects]).toEqual([
      'done',
      1,
      { Mail: 1, Store: 2, End: 2 },
    ]);
  },
);

test.concurrent('a sub-workflow that ends with its wait', async () => {
  const task = await run('last-wait', async (made) => [
    await call(made, (inner) => suspend(inner)),
    made.append(post(made, 'End', [409])),
  ]);
  expect([task.state, runs(resumeKey('last-wait')), task.effects]).toEqual(['done', 1, { End: 2 }]);
});

test.concurrent.each([4, 5])('a wait with metering off, in version %d', async (version) => {
  const queue = `off-${version}`;
  const task = await run(queue, (made) => [suspend(made), mailAndStore(503)(made)], {
    version,
    trigger: { meterRequests: false },
  });
  expect([task.state, runs(resumeKey(queue)), task.effects]).toEqual([
    'done',
    1,
    { Mail: 1, Store: 2 },
  ]);
});

describe.each([3.1, 2.2])('AI Agent %d', (version) => {
  const twoCalls = {
    provider: {
      toolCalls: ({ toolResults }: { toolResults: string[] }) =>
        toolResults.length < 2 ? [{ arguments: {} }] : [],
    },
  };
  function agentWith(
    made: Flow,
    tool: Parameters<Flow['attach']>[0],
    model: Parameters<typeof chatModel>[2] = {},
  ) {
    const agent = bareAgent(made, version);
    chatModel(made, agent, {
      vendor: 'completions',
      answer: ({ toolResults }) => toolResults.join(),
      ...model,
    });
    made.attach(tool, agent, 'ai_tool');
  }
  const lastRequestFails = { fault: { kind: 'status' as const, status: 500, calls: [3] } };

  test.concurrent('keeps the calls of a tool that writes', async () => {
    const task = await run(
      `tool-${version * 10}`,
      (made) => [
        agentWith(made, toolOf(post(made, 'Tool')), lastRequestFails),
        made.append(post(made, 'Store', [409])),
      ],
      twoCalls,
    );
    expect(task).toMatchObject({
      state: 'done',
      effects: { Tool: 2, Store: 2 },
      paid: 3,
      usage: { cost_usd: 0.303 },
    });
  });

  test.concurrent('keeps the calls of a sub-workflow', async () => {
    const task = await run(
      `ask-${version * 10}`,
      async (made) =>
        agentWith(made, node.callTool(await made.subWorkflow(mailAndStore())), lastRequestFails),
      twoCalls,
    );
    expect(task).toMatchObject({ state: 'done', effects: { Mail: 2, Store: 2 }, paid: 3 });
  });

  test.concurrent('keeps the calls of Code Tool', async () => {
    const { url, counts } = await service(() => [200]);
    const jsCode = `await this.helpers.httpRequest({ method: 'POST', url: '${url}/book' }); return 'booked'`;
    const task = await run(
      `code-${version * 10}`,
      (made) =>
        agentWith(
          made,
          ai('Book', 'toolCode', 1.3, { description: 'Books', jsCode }),
          lastRequestFails,
        ),
      twoCalls,
    );
    expect([task.state, task.result, counts]).toEqual([
      'done',
      { output: expect.stringMatching(/booked.*booked/) as string },
      { book: 2 },
    ]);
  });

  test.concurrent.each(['node', 'sub-workflow'])(
    'waits for a %s as a tool that is rate limited',
    async (kind) => {
      const task = await run(
        `limit-${kind}-${version * 10}`,
        async (made) => {
          const tool =
            kind === 'node'
              ? toolOf(post(made, 'Store', [200, 429]))
              : node.callTool(await made.subWorkflow(mailAndStore(200, 429)));
          agentWith(made, tool);
          made.append(post(made, 'End', [], '={{ [$json.output] }}'));
        },
        twoCalls,
      );
      expect(task).toMatchObject({
        state: 'done',
        snoozes: 1,
        failed_attempts: 0,
        paid: 3,
        effects: { Store: 3, End: 1, ...(kind !== 'node' && { Mail: 2 }) },
      });
      expect(task.failed_steps).toBeUndefined();
    },
  );

  test.concurrent.each([{ version: 4 }, { trigger: { atToolRateLimit: 'tell_agent' } }])(
    'hears of a rate limit with %j, and the done task still names the tool after a retry',
    async (options) => {
      const task = await run(
        `told-${version * 10}-${Object.keys(options).join()}`,
        (made) => [
          agentWith(made, toolOf(post(made, 'Tool', [429]))),
          made.append(post(made, 'Store', [503])),
        ],
        options,
      );
      expect(task).toMatchObject({
        state: 'done',
        starts: ['Store'],
        effects: { Tool: 1 },
        failed_steps: [{ kind: 'tool', node: 'Tool', http_status: 429 }],
      });
    },
  );
});

test.concurrent('items whose body has the time, with Retry On Fail', async () => {
  const tries = { retryOnFail: true, maxTries: 2, waitBetweenTries: 10 };
  const task = await run('timed', (made) =>
    appendAll(made, ...rows('a', 'b', 'c'), {
      ...post(made, 'Mail', [200, 503, 200, 503], '={{ [$now] }}'),
      ...tries,
    }),
  );
  expect(task).toMatchObject({ state: 'done', effects: { Mail: 5 } });
});

test.concurrent('Retry On Fail on a call keeps the writes of its sub-workflow', async () => {
  const task = await run('call-tries', (made) =>
    call(made, mailAndStore(409), { retryOnFail: true, waitBetweenTries: 10 }),
  );
  expect(task).toMatchObject({ state: 'done', starts: [], effects: { Mail: 1, Store: 2 } });
});

test.concurrent('the finished items of a read are kept, also equal ones', async () => {
  const { ask, counts } = await service((path, count) => [path === 'b' && count === 1 ? 429 : 200]);
  const task = await run('reads', (made) =>
    appendAll(made, ...rows('a', 'b', 'a'), ask('Get', 'GET', '{{ $json.row }}')),
  );
  expect([task.state, counts]).toEqual(['done', { a: 2, b: 2 }]);
  expect((task.result as { count: number }[]).map(({ count }) => count).sort()).toEqual([1, 2, 2]);
});

test.concurrent('the finished items of a declarative node are kept', async () => {
  const { url, counts } = await service((path, count) => [
    path.endsWith('/b') && count === 1 ? 503 : 200,
    { path },
  ]);
  const remove = core('Delete', 'n8n', 1, {
    operation: 'delete',
    workflowId: { __rl: true, mode: 'id', value: "={{ $('Split').item.json.row }}" },
    requestOptions: {},
  });
  const part = await withCredential(remove, 'n8nApi', { apiKey: 'any', baseUrl: url });
  const task = await run('declarative', (made) =>
    appendAll(
      made,
      ...rows('a', 'b', 'c'),
      part,
      set('Row', "{ row: $('Split').item.json.row, path: $json.path }"),
    ),
  );
  expect(counts).toEqual({ 'workflows/a': 1, 'workflows/b': 2, 'workflows/c': 1 });
  expect(task.result).toEqual(['a', 'b', 'c'].map((row) => ({ row, path: `workflows/${row}` })));
});

test.concurrent(
  'errors that a kept node or sub-workflow went past stay among the failed steps',
  async () => {
    const task = await run('passed', async (made) => {
      made.append({ ...post(made, 'Log', [404]), ...CONTINUES });
      await call(made, (inner) =>
        appendAll(inner, { ...post(inner, 'Notify', [410]), ...CONTINUES }, post(inner, 'Mail')),
      );
      made.append(post(made, 'Store', [409]));
    });
    expect(task).toMatchObject({
      effects: { Log: 1, Notify: 1, Mail: 1, Store: 2 },
      failed_steps: [
        { node: 'Log', http_status: 404, count: 1 },
        { node: 'Notify', workflow: 'Sub-workflow', http_status: 410, count: 1 },
      ],
    });
  },
);

test.concurrent('custom data that a kept node has set is there for later nodes', async () => {
  const note = core('Note', 'code', 2, {
    jsCode: "$execution.customData.set('order', '7'); return $input.all()",
  });
  const read = core('Read', 'code', 2, {
    jsCode: "return [{ order: $execution.customData.get('order') }]",
  });
  const flow = await worker('custom', (made) => [
    made.append(note),
    mailAndStore(409)(made),
    made.append(read),
  ]);
  expect(await flow.run()).toMatchObject({ result: { order: '7' }, effects: { Mail: 1 } });
});

test.concurrent('a dead-lettered task that is sent again keeps nothing', async () => {
  const flow = await worker('again', mailAndStore(400));
  await flow.run();
  await flow.send();
  await eventually(async () =>
    expect(await flow.ended()).toMatchObject({ state: 'done', effects: { Mail: 2 } }),
  );
});

test.concurrent.each([4, 5])(
  'a file of an execution that was not saved, in version %d',
  async (version) => {
    const flow = await worker(
      `file-${version}`,
      (made) => {
        const [image, upload] = [post(made, 'Image'), post(made, 'Upload', [429])];
        image.parameters.options = { response: { response: { responseFormat: 'file' } } };
        Object.assign(upload.parameters, { contentType: 'binaryData', inputDataFieldName: 'data' });
        appendAll(made, image, upload);
      },
      { version, settings: { saveDataErrorExecution: 'none' } },
    );
    expect(await flow.run()).toMatchObject({ state: 'done', effects: { Image: 1 } });
    expect(flow.bodies('Upload').at(-1)).toBe(`{"key":"file-${version}.Image","count":1}`);
  },
);
