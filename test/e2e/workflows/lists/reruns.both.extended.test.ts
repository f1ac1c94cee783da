import { withPublisher } from '../../../../src/base/rabbitmq/publisher';
import { withRedis, withRedisOf } from '../../../../src/base/redis/client';
import { replay } from '../../../../src/engine/deadLetters/replay';
import { cancelWholeSwarm } from '../../../../src/operations/swarmTree/cancel';
import { builtIn, draft, inTurn, publish } from '../../../support/nodes/workflowNodes';
import { eventually, untilWithBackoff } from '../../../support/time/until';
import { parallelNode, rowsNode } from '../../../support/workflows/editorRuns';
import { answers, brokerOf, numbered, PARALLEL, swarmOf, took, useLists } from './listWorld';

/* Between which runs results pass, and what counts as a success or as another worker. */

const { world, publishList, endOf } = useLists();
const { node } = world;

const TWO = { rows: numbered(2) };
const FIRST_WRITE_FAILS = { writes: (nth: number) => (nth === 1 ? 500 : 200) };

const replayAll = (queue: string) =>
  withPublisher(brokerOf(world), (publisher) =>
    replay(
      { broker: brokerOf(world), queue: `${queue}.dead` },
      publisher,
      withRedisOf(world.redis),
      {},
    ),
  );

test.concurrent.each([
  ['version 4', { version: 4, field: 'result.output' }],
  ['the option turned off', { options: { continueRuns: false } }],
])('with %s, a new run pays for every row again', async (title, canvas) => {
  const list = await publishList(
    title.replace(/\W+/g, '-'),
    { ...TWO, ...canvas },
    FIRST_WRITE_FAILS,
  );
  expect([(await list.run()).status, (await list.run()).status]).toEqual(['error', 'success']);
  expect(list.paid()).toBe(4);
});

test.concurrent(
  'after a run with the option turned off, turning it on brings no older result of those rows back',
  async () => {
    const list = await publishList('off-and-on', TWO, FIRST_WRITE_FAILS);
    expect((await list.run()).status).toBe('error');
    await list.edit({ rows: numbered(1), options: { continueRuns: false } });
    expect((await list.run()).status).toBe('success');
    await list.edit({});
    expect((await list.run()).status).toBe('success');
    expect([list.paid(), list.repaid()]).toEqual([4, [1]]);
  },
);

test.concurrent(
  'version 4 with the option reports where a result is from, without a cost',
  async () => {
    const canvas = { ...TWO, version: 4, field: 'result.output', options: { continueRuns: true } };
    const list = await publishList('reports', canvas, FIRST_WRITE_FAILS);
    const first = await list.start();
    const keys = (await endOf(first)).output(PARALLEL).map(({ key }) => key);
    expect((await list.run()).output(PARALLEL)).toMatchObject(
      numbered(2).map((data, at) => ({ data, state: 'done', reused_from: first, key: keys[at] })),
    );
    expect(list.paid()).toBe(2);
  },
);

test.concurrent(
  'an execution that fails only because Failed is unconnected counts as a success',
  async () => {
    const list = await publishList('unconnected', TWO, { pays: (row) => (row === 2 ? 404 : 200) });
    expect((await list.run()).error).toContain('Failed');
    await list.run();
    expect(list.repaid()).toEqual([1, 2]);
  },
);

test.concurrent(
  "after n8n's Retry has written the results, a new run runs everything",
  async () => {
    const list = await publishList('retried', TWO, FIRST_WRITE_FAILS);
    const first = await list.start();
    await endOf(first);
    expect((await list.retry(first)).status).toBe('success');
    expect(list.paid()).toBe(2);
    await list.run();
    expect(list.paid()).toBe(4);
  },
);

test.concurrent(
  'an execution at a later Wait node blocks its rows, and its failure there passes them on',
  async () => {
    const list = await publishList('waits', { ...TWO, between: node.wait(), field: 'body.output' });
    const { api } = world.n8n;
    const first = await list.start();
    const { data } = await untilWithBackoff('The Wait node', async () => {
      const execution = await api.execution(first);
      return (
        execution.status === 'waiting' &&
        execution.data?.resultData.lastNodeExecuted === 'Wait' &&
        execution
      );
    });
    expect((await list.run()).error).toContain('is still running');
    const { resumeToken = '' } = data as { resumeToken?: string };
    await fetch(`${world.n8n.url}/webhook-waiting/${first}?signature=${resumeToken}`);
    expect((await endOf(first)).status).toBe('error');
    await api.rest('POST', '/executions/delete', { ids: [first] });
    await list.edit({ between: builtIn('Next', 'noOp', 1), field: 'output' });
    expect((await list.run()).hints(PARALLEL)).toContain(took(2, first));
    expect(list.paid()).toBe(2);
  },
);

test.concurrent("n8n's Retry of a stopped scheduled run takes its finished rows", async () => {
  const list = await publishList('retried-tick', { isTicked: true }, { holdsAbove: 4 });
  const first = await list.tick();
  await list.untilHeld();
  await world.n8n.api.executionEnd(first);
  const swarm = await swarmOf(world, first);
  await withRedis(world.redis, (redis) => cancelWholeSwarm(redis, swarm, { stop: true }));
  expect((await endOf(first)).status).toBe('error');
  list.release();
  expect((await list.retry(first)).hints(PARALLEL)).toContain(took(4, first));
  await world.n8n.api.deactivate(list.id);
  expect([list.repaid(), list.table()]).toEqual([[5, 6], answers(8)]);
});

test.concurrent('a run in the editor takes the results of a failed scheduled run', async () => {
  const list = await publishList('after-tick', { ...TWO, isTicked: true }, FIRST_WRITE_FAILS);
  const first = await list.tick();
  expect((await endOf(first)).status).toBe('error');
  await list.edit({ isTicked: false });
  expect((await list.run()).hints(PARALLEL)).toContain(took(2, first));
  expect(list.paid()).toBe(2);
});

test.concurrent(
  'a scheduled run that succeeds with other rows ends what a run in the editor has left',
  async () => {
    const list = await publishList('ended', TWO, FIRST_WRITE_FAILS);
    expect((await list.run()).status).toBe('error');
    await list.edit({ rows: [{ n: 3 }], isTicked: true });
    expect((await endOf(await list.tick())).status).toBe('success');
    await list.edit({});
    expect((await list.run()).hints(PARALLEL)).toEqual(['2 done']);
    expect(list.repaid()).toEqual([1, 2]);
  },
);

test.concurrent("a webhook's callers neither share results nor block each other", async () => {
  const start = { ...node.webhook(`callers-${world.keys.prefix}`), name: 'Start' };
  const list = await publishList(
    'callers',
    { ...TWO, start },
    { ...FIRST_WRITE_FAILS, holdsAbove: 1 },
  );
  const call = () =>
    fetch(`${world.n8n.url}/webhook/callers-${world.keys.prefix}`, { method: 'POST' });
  const calls = [call(), call()];
  await world.witness.waitFor(() => list.paid() >= 3);
  list.release();
  expect((await Promise.all(calls)).map(({ status }) => status).sort()).toEqual([200, 500]);
  await call();
  expect(list.paid()).toBe(6);
});

test.concurrent(
  "a list in a sub-workflow is continued until its caller's write-back has succeeded",
  async () => {
    const list = await publishList('called', TWO, FIRST_WRITE_FAILS);
    const parallel = parallelNode(world.credentials, 'called');
    const inner = await publish(
      world.n8n,
      draft('inner', [node.called(), parallel], inTurn('Called', PARALLEL)),
    );
    const write = {
      ...node.effect('called:write', '={{ JSON.stringify([0, $json.output]) }}'),
      name: 'Write',
    };
    const { id } = await world.n8n.api.createWorkflow(
      draft(
        'outer',
        [node.start(), rowsNode(numbered(2)), node.call(inner.id), write],
        inTurn('Start', 'Rows', 'Call', 'Write'),
      ),
    );
    expect((await list.run(id)).status).toBe('error');
    expect((await list.run(id)).output('Call')).toEqual([
      { output: 'first 1' },
      { output: 'first 2' },
    ]);
    expect(list.paid()).toBe(2);
    await list.run(id);
    expect(list.paid()).toBe(4);
  },
);

test.concurrent("a change to the worker's sub-workflow runs the rows again", async () => {
  const { api } = world.n8n;
  const calleeWith = (output: string) =>
    draft(
      'callee',
      [
        node.called(),
        builtIn('Say', 'set', 3.4, { mode: 'raw', jsonOutput: JSON.stringify({ output }) }),
      ],
      inTurn('Called', 'Say'),
    );
  const callee = await publish(world.n8n, calleeWith('old'));
  const list = await publishList(
    'callee',
    { ...TWO, answer: node.call(callee.id) },
    { writes: () => 500 },
  );
  await list.run();
  await list.run();
  expect(list.paid()).toBe(2);
  await api.activate(await api.updateWorkflow(callee.id, calleeWith('new')));
  expect((await list.run()).output(PARALLEL)).toEqual([{ output: 'new' }, { output: 'new' }]);
});

test.concurrent('a large result and its file are taken whole', async () => {
  const jsCode = `const { n } = $('Trigger').item.json;
    return [{ json: { output: String(n).repeat(50000) }, binary: { report: { data: Buffer.from('file ' + n).toString('base64'), mimeType: 'text/plain' } } }];`;
  const between = builtIn('Read', 'extractFromFile', 1, {
    operation: 'text',
    binaryPropertyName: 'report',
    options: { keepSource: 'json' },
  });
  const canvas = {
    rows: numbered(2).map((row) => ({ ...row, text: 'x'.repeat(100_000) })),
    between,
  };
  const list = await publishList(
    'large',
    { ...canvas, answer: builtIn('Make', 'code', 2, { jsCode }) },
    FIRST_WRITE_FAILS,
  );
  await list.run();
  expect((await list.run()).output('Read')).toEqual(
    [1, 2].map((n) => ({ output: String(n).repeat(50_000), data: `file ${n}` })),
  );
  expect(list.paid()).toBe(2);
});

test.concurrent('a row that was replayed after its run is not run a third time', async () => {
  let isBroken = true;
  const pays = (row: number) => (row === 2 && isBroken ? 404 : 200);
  const list = await publishList(
    'replayed-row',
    { ...TWO, handlesFailed: true, options: { parallelOutput: 'reports' }, field: 'result.output' },
    { pays },
  );
  const first = await list.start();
  const [failed] = (await endOf(first)).output(PARALLEL, 1);
  isBroken = false;
  await replayAll('replayed-row');
  await world.tasks.named(failed?.key as string, 'done');
  await world.plain.waitForUnacked('replayed-row', 0);
  await list.edit({ rows: [{ n: 2 }] });
  expect((await list.run()).output(PARALLEL)).toMatchObject([{ reused_from: first }]);
  expect([list.paid(), list.table()]).toEqual([3, answers(2)]);
});

test.concurrent(
  'a parent task that is replayed from the start takes the results of its children',
  async () => {
    const list = await publishList('children', TWO, { writes: (nth) => (nth === 1 ? 404 : 200) });
    const write = {
      ...node.effect('children:write', '={{ JSON.stringify([$json.output, 0]) }}'),
      name: 'Write',
    };
    const nodes = [
      node.trigger('parents', { retryFrom: 'trigger' }),
      rowsNode(numbered(2)),
      parallelNode(world.credentials, 'children'),
      write,
    ];
    await publish(world.n8n, draft('parents', nodes, inTurn('Trigger', 'Rows', PARALLEL, 'Write')));
    await world.plain.waitForConsumers('parents', 1);
    await world.plain.publish('parents', { task_id: 'parent', intent: 'list' });
    await world.plain.waitForDepth('parents.dead', 1);
    await replayAll('parents');
    await world.tasks.named(':task:parent', 'done');
    await eventually(() => expect(Object.keys(list.table())).toEqual(['first 1', 'first 2']));
    expect(list.paid()).toBe(2);
  },
);

test.concurrent(
  'a result that keeps the answer of an earlier prompt is not taken for the new one',
  async () => {
    const { api } = world.n8n;
    const list = await publishList('unused', TWO, { writes: (nth) => (nth === 1 ? 404 : 200) });
    const post = (name: string, key: string) => ({ ...node.effect(`unused:${key}`, '{}'), name });
    const workerWith = (prompt: string) =>
      draft(
        'kept',
        [
          node.trigger('kept'),
          builtIn('Answer', 'set', 3.4, { mode: 'raw', jsonOutput: JSON.stringify({ prompt }) }),
          post('Pay', 'pay:1'),
          post('Store', 'write'),
        ],
        inTurn('Trigger', 'Answer', 'Pay', 'Store'),
      );
    const worker = await publish(world.n8n, workerWith('old'));
    await world.plain.waitForConsumers('kept', 1);
    const parallel = parallelNode(world.credentials, 'kept', {
      options: { parallelOutput: 'reports' },
    });
    const { id } = await api.createWorkflow(
      draft(
        'list',
        [node.start(), rowsNode([{ n: 1 }]), parallel],
        inTurn('Start', 'Rows', PARALLEL),
      ),
    );
    const [failed] = (await list.run(id)).output(PARALLEL, 1);
    await api.activate(await api.updateWorkflow(worker.id, workerWith('new')));
    await replayAll('kept');
    await world.tasks.named(failed?.key as string, 'done');
    await world.plain.waitForUnacked('kept', 0);
    expect(list.paid()).toBe(1);
    await list.run(id);
    expect(list.paid()).toBe(2);
  },
);
