import { ROWS } from '../../../support/n8n/swarmWorld';
import { draft, inTurn } from '../../../support/nodes/workflowNodes';
import { eventually } from '../../../support/time/until';
import { parallelNode, rowsNode, runInEditor } from '../../../support/workflows/editorRuns';
import { post, retrySteps } from '../../../support/workflows/retrySteps';
import { type Flow, readTask } from '../../../support/workflows/shapes';
import { ai, core } from '../../../support/workflows/shapes/flow';
import { call, chatModel, suspend } from '../../../support/workflows/shapes/steps';

/* The package's other features, behind a trigger that outputs rows. */

const { world, worker, node, send, reaches } = retrySteps();

const WHOLE = '={{ JSON.stringify($json) }}';
const WITH_FIELDS = { itemShape: 'item_and_fields' };
/** The start of every delivery token. */
const TOKEN = 'WzEsI';

const rowWorker = (queue: string, build: (flow: Flow) => unknown, trigger = {}) =>
  worker(queue, build, { trigger: { ...ROWS, ...trigger } });
const code = (jsCode: string) => core('Code', 'code', 2, { jsCode });
const complete = (result: string) => node.task('Complete', 'complete', { result });

function prompt(flow: Flow): void {
  chatModel(flow, flow.append(ai('Chain', 'chainLlm', 1.9, { promptType: 'define', text: WHOLE })));
}

async function runList(queue: string, rows: object[], form = {}, version?: number) {
  await world.plain.waitForConsumers(queue, 1);
  const parallel = parallelNode(world.credentials, queue, form, version);
  const list = draft(
    queue,
    [node.start(), rowsNode(rows), parallel],
    inTurn('Start', 'Rows', parallel.name),
  );
  const { id } = await world.n8n.api.createWorkflow(list);
  const { output } = await runInEditor(world.n8n, id);
  return { done: output(parallel.name), failed: output(parallel.name, 1) };
}

test.concurrent('no expression finds the delivery token, even with task fields', async () => {
  const all = "={{ JSON.stringify([$input.all(), $('Trigger').all(), $('Trigger').context]) }}";
  const flow = await rowWorker(
    'secret',
    (made) => made.append(post(made, 'All', [], all)),
    WITH_FIELDS,
  );
  expect(await flow.run()).toMatchObject({ state: 'done' });
  expect(flow.bodies('All')).toEqual([expect.stringContaining('"attempt":1')]);
  expect(flow.bodies('All').join()).not.toContain(TOKEN);
});

test.concurrent.each<[string, (flow: Flow) => unknown]>([
  [
    'after a node that replaces the item',
    (made) => [made.append(node.forget()), made.append(complete('yes'))],
  ],
  ['in a sub-workflow', (made) => call(made, (inner) => inner.append(complete('yes')))],
  ['after a Wait node', (made) => [suspend(made), made.append(complete('yes'))]],
  [
    'in a sub-workflow after a Wait node',
    async (made) => [suspend(made), await call(made, (inner) => inner.append(complete('yes')))],
  ],
])('Task: Complete finds the task %s', async (title, build) => {
  const flow = await rowWorker(title.replace(/\W+/g, '-'), build);
  expect(await flow.run()).toMatchObject({ state: 'done', result: 'yes' });
});

test.concurrent(
  'the last node after a Wait node gives the result, without task fields',
  async () => {
    const again = core('Again', 'set', 3.4, {
      mode: 'raw',
      jsonOutput: "={{ $('Trigger').item.json }}",
    });
    const flow = await rowWorker(
      'resumed',
      (made) => [suspend(made), made.append(again)],
      WITH_FIELDS,
    );
    const { result } = await flow.run('a', { swarm: 'bees' });
    expect(result).toEqual({ text: 'Book a table', swarm: 'bees' });
  },
);

test.concurrent.each([
  ['a row', {}, { retryFrom: 'last_write' }, 1],
  ['a row with task fields', WITH_FIELDS, { retryFrom: 'last_write' }, 1],
  ['a row with task fields from the trigger', WITH_FIELDS, { retryFrom: 'trigger' }, 2],
])(
  'a retry of %s pays once for a prompt with the whole item',
  async (title, shape, retry, mails) => {
    const build = (made: Flow) => [
      prompt(made),
      made.append(post(made, 'Mail')),
      made.append(post(made, 'Store', [503])),
    ];
    const flow = await rowWorker(title.replace(/\W+/g, '-'), build, { ...shape, ...retry });
    expect(await flow.run()).toMatchObject({
      state: 'done',
      paid: 1,
      effects: { Mail: mails, Store: 2 },
    });
  },
);

test.concurrent(
  "a column named tenant is not the task's tenant, which a new task inherits",
  async () => {
    const next = await rowWorker(
      'inherits',
      (made) => made.append(post(made, 'Got', [], WHOLE)),
      WITH_FIELDS,
    );
    await world.plain.waitForConsumers('inherits', 1);
    const dispatch = node.task('Dispatch', 'dispatch', { queue: 'inherits' });
    await rowWorker('tenant', (made) => made.append(dispatch), WITH_FIELDS);
    await world.plain.waitForConsumers('tenant', 1);
    await send('tenant', 'a', { tenant: 'oak', data: { tenant: 'elm' } });
    await eventually(() => expect(next.bodies('Got')).toHaveLength(1));
    const { swarm, ...row } = JSON.parse(next.bodies('Got')[0] ?? '') as { swarm: object };
    expect([row, swarm]).toEqual([{ tenant: 'elm' }, expect.objectContaining({ tenant: 'oak' })]);
    expect(swarm).not.toHaveProperty('original');
  },
);

test.concurrent(
  'Hand Off passes the row on, and Done has the items of the next worker',
  async () => {
    await rowWorker('second', (made) => made.append(core('Same', 'noOp', 1)));
    await world.plain.waitForConsumers('second', 1);
    const handOff = node.task('Hand Off', 'handOff', {
      queue: 'second',
      data: '{"checked": true}',
    });
    await rowWorker('first', (made) => [made.append(node.forget()), made.append(handOff)]);
    const row = { data: 1, ref: 'r' };
    expect(await runList('first', [row])).toEqual({
      done: [{ ...row, checked: true }],
      failed: [],
    });
  },
);

test.concurrent('a join has its task fields, and Group: Get finds its group', async () => {
  await rowWorker('parts', (made) => made.append(core('Same', 'noOp', 1)));
  await world.plain.waitForConsumers('parts', 1);
  const flow = await rowWorker('joined', (made) => {
    made.append(node.when('Join?', "={{ $json.swarm?.intent ?? '' }}", 'join'));
    made.append(node.task('Get', 'get', { resource: 'group' }));
    made.append(post(made, 'Result', [], '={{ JSON.stringify($json.result) }}'));
    made.branch('Join?', 1, node.task('Fan Out', 'fanOut', { queue: 'parts' }));
  });
  await flow.send();
  await eventually(() => expect(flow.bodies('Result')).toEqual(['{"text":"Book a table"}']));
});

describe('in a batch', () => {
  const BATCH = { batchSize: 3, batchWaitMs: 10_000 };
  const rows = [{ n: 0 }, { n: 1 }, { n: 2 }];

  test.concurrent('each row gets none, one or several items', async () => {
    const repeat =
      'return $input.all().flatMap(({ json }, item) => Array(json.n).fill({ json, pairedItem: { item } })).reverse();';
    await rowWorker('batch', (made) => made.append(code(repeat)), BATCH);
    expect(await runList('batch', rows)).toEqual({
      done: [{ n: 1 }, { n: 2 }, { n: 2 }],
      failed: [],
    });
  });

  test.concurrent(
    "no row gets another row's item if a node reorders them without pairing",
    async () => {
      const rotate =
        'const [first, ...rest] = $input.all(); return [...rest, first].map(({ json }) => ({ json }));';
      await rowWorker('rotated', (made) => made.append(code(rotate)), BATCH);
      const error = expect.stringContaining('do not show which output belongs to this one');
      expect(await runList('rotated', rows)).toEqual({
        done: [],
        failed: rows.map((row) => ({ ...row, error })),
      });
    },
  );

  test.concurrent('a sub-workflow completes each task by its handle', async () => {
    const options = { delivery: '={{ $json.swarm.delivery }}' };
    const named = node.task('Complete', 'complete', { result: '={{ $json.n + 10 }}', options });
    await rowWorker('handles', (made) => call(made, (inner) => inner.append(named)), BATCH);
    expect((await runList('handles', rows)).done).toEqual(
      [10, 11, 12].map((result) => ({ result })),
    );
  });
});

test.concurrent('a sub-workflow that is not awaited does not make its row disappear', async () => {
  await rowWorker('detached', async (made) => {
    const part = node.call(await made.subWorkflow((inner) => inner.append(node.forget())));
    made.append({
      ...part,
      parameters: { ...part.parameters, options: { waitForSubWorkflow: false } },
    });
  });
  expect(await runList('detached', [{ n: 1 }])).toMatchObject({ done: [], failed: [{ n: 1 }] });
});

test.concurrent('nodes of versions 4 and 5 work together on one queue', async () => {
  const greet = (name: string) => (made: Flow) =>
    made.append(
      core('Greet', 'set', 3.4, { mode: 'raw', jsonOutput: `={{ { hello: ${name} } }}` }),
    );
  await rowWorker('new-worker', greet('$json.name'));
  await worker('old-worker', greet('$json.data.name'), { version: 4, trigger: ROWS });
  const row = { name: 'Ada' };
  for (const queue of ['new-worker', 'old-worker']) {
    expect((await runList(queue, [row])).done).toEqual([{ hello: 'Ada' }]);
    expect((await runList(queue, [row], {}, 4)).done).toMatchObject([
      { result: { hello: 'Ada' }, data: row, state: 'done' },
    ]);
  }
});

test.concurrent('a retried parent whose rows have moved gets the answer of each row', async () => {
  const child = await rowWorker('moving-rows', (made) => [
    made.append(post(made, 'Work', [], WHOLE)),
    made.append(code("return [{ json: { answer: $('Trigger').first().json.name } }];")),
  ]);
  await world.plain.waitForConsumers('moving-rows', 1);
  const names = "($json.swarm.attempt === 1 ? ['a', 'b'] : ['b', 'c', 'a'])";
  const pair = "={{ JSON.stringify([$('Code').item.json.name, $json.answer]) }}";
  const parent = await rowWorker(
    'moving',
    (made) => {
      made.append(code(`return ${names}.map((name) => ({ json: { name } }));`));
      made.append(parallelNode(world.credentials, 'moving-rows'));
      made.append(post(made, 'Pair', [], pair));
      made.append({ ...post(made, 'End', [500]), executeOnce: true });
    },
    { ...WITH_FIELDS, retryFrom: 'trigger' },
  );
  await parent.send();
  await reaches('moving', 'a', 'done');
  expect(parent.bodies('Pair').sort()).toEqual(
    ['a', 'a', 'b', 'b', 'c'].map((n) => `["${n}","${n}"]`),
  );
  expect(child.bodies('Work')).toHaveLength(3);
});

test.concurrent(
  'one task every N seconds: the recipe of the guide spaces the tasks out',
  async () => {
    const flow = await rowWorker('spaced', (made) =>
      made.append(post(made, 'At', [], '={{ { at: Date.now() } }}')),
    );
    await world.plain.waitForConsumers('spaced', 1);
    const options = { delaySeconds: '={{ $itemIndex * 3 }}' };
    const nodes = [
      node.start(),
      rowsNode([{ n: 0 }, { n: 1 }, { n: 2 }]),
      node.task('Send', 'dispatch', { queue: 'spaced', options }),
    ];
    const { id } = await world.n8n.api.createWorkflow(
      draft('spaced', nodes, inTurn('Start', 'Rows', 'Send')),
    );
    const before = Date.now();
    const [first] = (await runInEditor(world.n8n, id)).output('Send');
    await eventually(() => expect(flow.bodies('At')).toHaveLength(3));
    const times = flow.bodies('At').map((body) => (JSON.parse(body) as { at: number }).at - before);
    expect(times.toSorted((a, b) => a - b).map((ms, at) => ms >= at * 3000)).toEqual([
      true,
      true,
      true,
    ]);
    expect(await readTask(world, 'spaced', first?.key as string)).toMatchObject({ state: 'done' });
  },
);
