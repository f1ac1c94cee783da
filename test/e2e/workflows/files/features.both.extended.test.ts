import type { IBinaryData } from 'n8n-workflow';

import { ROWS } from '../../../support/n8n/swarmWorld';
import { atVersion } from '../../../support/nodes/nodeParameters';
import {
  builtIn,
  draft,
  inTurn,
  type NodeDraft,
  publish,
} from '../../../support/nodes/workflowNodes';
import { eventually } from '../../../support/time/until';
import type { ExecutionRecord } from '../../../support/n8n/n8nRecords';
import { parallelNode, readRun, runInEditor } from '../../../support/workflows/editorRuns';
import {
  asFound,
  filesOf,
  formOf,
  itemsOf,
  outputWithFiles,
  publishUpload,
  splitFiles,
  upload,
} from '../../../support/workflows/files';
import { retrySteps } from '../../../support/workflows/retrySteps';
import { readTask } from '../../../support/workflows/shapes';

/* Files together with the package's other features. */

const { world, node, line, reaches } = retrySteps();

const COMBINED = { binaryMode: 'combined' };
const PDF = upload('a.pdf', '%PDF a');
const OTHER = upload('b.pdf', '%PDF b', 'application/pdf', 'other');
const PASS = builtIn('Pass', 'noOp', 1);
const FILE_ID = /filesystem-v2:|database:/;

const trigger = (queue: string, more = {}) => node.trigger(queue, { ...ROWS, ...more });
const parallel = (queue: string, form = {}, version?: number) =>
  parallelNode(world.credentials, queue, form, version);
const dispatch = (queue: string, form = {}) =>
  node.task('Dispatch', 'dispatch', { queue, ...form });
const code = (jsCode: string, name = 'Code') => builtIn(name, 'code', 2, { jsCode });
const generate = code(
  "return [{ json: { n: 1 }, binary: { data: { data: btoa('made'), mimeType: 'text/plain', fileName: '../x/made.txt' } } }];",
  'Generate',
);
const MADE = upload('../x/made.txt', 'made', 'text/plain');

/** Returns a function that waits for `count` executions of a workflow, oldest first. */
const executionsOf =
  ({ id }: { id: string }) =>
  async (count = 1, status = 'success') =>
    (await world.n8n.api.recorded(count, { workflowId: id, status } as never)).reverse() as [
      ExecutionRecord,
      ...ExecutionRecord[],
    ];

async function firstOutput(workflow: { id: string }, name = 'Trigger') {
  const [execution] = await executionsOf(workflow)();
  return await outputWithFiles(world, execution, name);
}

test.concurrent(
  'Dispatch sends files, and a repeated upload is a duplicate only if its content is the same',
  async () => {
    const running = await line('Worker', [trigger('dedup'), PASS]);
    const sender = await publishUpload(world, 'dedup', [dispatch('dedup')]);
    // Without a name in the request, n8n names the file with a new UUID each time.
    const send = async (body: string) => {
      await sender.send({ body, headers: { 'content-type': 'image/png' } });
      const { json = {} } = itemsOf(await sender.ended(), 'Dispatch')[0] ?? {};
      await reaches('dedup', json.key as string, 'done');
      return json.duplicate;
    };
    expect([await send('one'), await send('two'), await send('one')]).toEqual([
      undefined,
      undefined,
      true,
    ]);
    const executions = await executionsOf(running)(2);
    expect(executions.map((one) => itemsOf(one, 'Trigger')[0]?.binary?.data?.mimeType)).toEqual([
      'image/png',
      'image/png',
    ]);
  },
);

test.concurrent(
  "a trigger's test has the files of its sample, before anything is published",
  async () => {
    const nodes = [node.start(), generate, parallel('sampled')];
    const list = await world.n8n.api.createWorkflow(
      draft('List', nodes, inTurn(...nodes.map(({ name }) => name))),
    );
    expect((await runInEditor(world.n8n, list.id)).error).toContain(
      "Publish the worker's workflow first",
    );
    const tested = await world.n8n.api.createWorkflow(
      draft('Worker', [trigger('sampled'), PASS], inTurn('Trigger', 'Pass')),
    );
    const { executionId = '' } = await world.n8n.api.runManually(tested.id, 'Trigger');
    const execution = await world.n8n.api.executionEnd(executionId);
    expect(await outputWithFiles(world, execution, 'Pass')).toEqual([[{ n: 1 }, asFound(MADE)]]);
  },
);

test.concurrent(
  'every entry of a list gets the files of its item, and the join gets their results from Group: Get',
  async () => {
    await line('Parts', [trigger('parts'), PASS]);
    const get = node.task('Get', 'get', { resource: 'group', groupId: '={{ $json.group.id }}' });
    const joins = await line('Joins', [trigger('joins'), get]);
    await world.plain.waitForConsumers('joins', 1);
    const form = {
      queue: 'parts',
      childrenFrom: 'list',
      children: '[{"page": 1}, {"page": 2}]',
      joinQueue: 'joins',
    };
    const sender = await publishUpload(world, 'fan', [node.task('Fan Out', 'fanOut', form)]);
    await sender.run([PDF, OTHER]);
    const found = await firstOutput(joins, 'Get');
    expect(found).toEqual(
      [1, 2].map((page): unknown[] => [
        expect.objectContaining({ result: { page } }),
        asFound(PDF, OTHER),
      ]),
    );
    expect(found[0]?.[0]).not.toHaveProperty('result_omitted');
  },
);

test.concurrent.each([
  ['separate', {}],
  ['combined', COMBINED],
])(
  "Hand Off keeps the task's files and adds the item's, in %s binary mode",
  async (mode, settings) => {
    const [first, second] = [`first-${mode}`, `second-${mode}`];
    const next = await line('Second', [trigger(second), PASS]);
    await line(
      'First',
      [trigger(first), generate, node.task('Hand Off', 'handOff', { queue: second })],
      settings,
    );
    const sender = await publishUpload(world, first, [
      parallel(first, { data: '={{ $json.body }}' }),
    ]);
    const execution = await sender.run([PDF, OTHER], { who: 'Ada' });
    const expected = [[{ who: 'Ada' }, asFound(MADE, OTHER)]];
    expect(await firstOutput(next)).toEqual(expected);
    expect(await outputWithFiles(world, execution, 'Run in Parallel')).toEqual(expected);
  },
);

test.concurrent.each<[string, () => NodeDraft[] | Promise<NodeDraft[]>]>([
  ['Task: Complete', () => [generate, node.task('Complete', 'complete'), node.forget()]],
  [
    'a sub-workflow',
    async () => {
      const inner = await publish(
        world.n8n,
        draft('Inner', [node.called(), generate], inTurn('Called', 'Generate')),
      );
      return [node.call(inner.id)];
    },
  ],
  [
    'a node after a Wait node',
    () => [node.effect('resume', '={{ { url: $execution.resumeUrl } }}'), node.wait(), generate],
  ],
])('the file of %s returns, and Task: Get has it too', async (title, build) => {
  const queue = title.replace(/\W+/g, '-');
  await line('Worker', [trigger(queue), ...(await build())]);
  const get = node.task('Get', 'get');
  const reports = parallel(queue, { options: { parallelOutput: 'reports' } });
  const sender = await publishUpload(world, queue, [reports, get]);
  const ended = sender.run([PDF]);
  if (title.includes('Wait')) {
    await eventually(async () => {
      const [sent = '{}'] = world.witness.bodies('resume');
      expect((await fetch((JSON.parse(sent) as { url: string }).url)).status).toBe(200);
    });
  }
  const execution = await ended;
  for (const name of [reports.name, 'Get']) {
    const found = await outputWithFiles(world, execution, name);
    expect(found).toEqual([[expect.objectContaining({ result: { n: 1 } }), asFound(MADE)]]);
    expect(JSON.stringify(found)).not.toMatch(/result_omitted|files_claim/);
  }
});

test.concurrent(
  'in a batch each task has its own files, and one whose files are gone does not stop the others',
  async () => {
    const made = await world.n8n.api.createWorkflow(
      draft(
        'Worker',
        [trigger('batch', { batchSize: 3, batchWaitMs: 1000 }), PASS],
        inTurn('Trigger', 'Pass'),
      ),
    );
    await world.n8n.api.activate(made);
    await world.n8n.api.deactivate(made.id);
    const files = ['a', 'b', 'c'].map((field) =>
      upload(`${field}.pdf`, `batch ${field}`, 'application/pdf', field),
    );
    const sender = await publishUpload(world, 'batch', [splitFiles, parallel('batch')]);
    await sender.send({ body: formOf(files) });
    await world.plain.waitForDepth('batch', 3);
    const { client } = world.keys;
    for (const key of (await world.keys.keys()).filter((one) => one.endsWith(':claim'))) {
      const [stored] = JSON.parse((await client.hget(key, 'files')) ?? '[]') as {
        id: string;
        field: string;
      }[];
      if (stored?.field !== 'b') continue;
      await client.hset(
        key,
        'files',
        JSON.stringify([{ ...stored, id: stored.id.replace(/.{12}$/, '0'.repeat(12)) }]),
      );
    }
    await world.n8n.api.activate(made);
    const execution = await sender.ended();
    expect(await outputWithFiles(world, execution, 'Run in Parallel')).toEqual([
      [{}, asFound(...files.slice(0, 1))],
      [{}, asFound(...files.slice(2))],
    ]);
    expect(itemsOf(execution, 'Run in Parallel', 1)).toMatchObject([
      {
        json: {
          error: expect.stringMatching(/^The file "b.pdf" is not in this process's file store/),
        },
        binary: { b: { fileName: 'b.pdf' } },
      },
    ]);
  },
);

test.concurrent(
  'files in any field travel in combined binary mode, and no file ID leaves its execution',
  async () => {
    const running = await line('Worker', [trigger('combined'), PASS], COMBINED);
    const separate = await line('Separate', [trigger('separate'), PASS]);
    // A form would do this, but n8n 2.40 cannot publish one in this mode.
    const asForm = builtIn('Form', 'set', 3.4, {
      mode: 'raw',
      jsonOutput: "={{ { 'My Documents': [$json._files.data, $json._files.other] } }}",
    });
    const again = builtIn('Again', 'set', 3.4, {
      mode: 'raw',
      jsonOutput: "={{ $('Form').item }}",
    });
    const sender = await publishUpload(
      world,
      'form',
      [asForm, dispatch('separate'), again, parallel('combined')],
      COMBINED,
    );
    await sender.run([PDF, OTHER]);

    const expected = asFound({ ...PDF, field: '0' }, { ...OTHER, field: '1' });
    const [[parent], [child]] = [await executionsOf(sender)(), await executionsOf(running)()];
    expect(await filesOf(world, itemsOf(child, 'Pass')[0]?.json['My Documents'])).toEqual(expected);
    expect(
      await filesOf(world, itemsOf(parent, 'Run in Parallel')[0]?.json['My Documents']),
    ).toEqual(expected);
    const [[json, files]] = (await firstOutput(separate)) as [[object, object]];
    expect(files).toEqual(
      asFound({ ...PDF, field: 'My_Documents_0' }, { ...OTHER, field: 'My_Documents_1' }),
    );
    const task = await readTask(
      world,
      'separate',
      itemsOf(parent, 'Dispatch')[0]?.json.key as string,
    );
    expect(JSON.stringify([json, task])).not.toMatch(FILE_ID);
  },
);

test.concurrent(
  "in combined binary mode, neither a webhook's caller nor an AMQP sender can name a file",
  async () => {
    await line('Worker', [trigger('forged'), PASS], COMBINED);
    const sender = await publishUpload(
      world,
      'forged',
      [parallel('forged', { data: '={{ $json.body }}' })],
      COMBINED,
    );
    const first = await sender.run([PDF], { who: 'Ada' });
    const returned = itemsOf(first, 'Run in Parallel')[0]?.json._files as { data: IBinaryData };
    expect(await filesOf(world, returned)).toEqual(asFound(PDF));

    const forged = { _files: returned, mine: returned.data };
    await sender.send({
      body: JSON.stringify(forged),
      headers: { 'content-type': 'application/json' },
    });
    const [{ json } = { json: {} }] = itemsOf(await sender.ended(), 'Run in Parallel');
    expect(json).toMatchObject({ mine: { fileName: 'a.pdf' } });
    expect(JSON.stringify(json)).not.toMatch(FILE_ID);
    await world.send('forged', 'amqp', { data: forged });
    const task = await reaches('forged', 'amqp', 'done');
    expect([task.files_claim, FILE_ID.test(JSON.stringify(task))]).toEqual([undefined, false]);
  },
);

test.concurrent(
  'where files are switched off, Done is as in version 4, and the warnings name the options',
  async () => {
    const running = await line('Worker', [atVersion(node.trigger('off'), 4), generate]);
    const released = await publishUpload(world, 'off', [parallel('off', {}, 4)]);
    const execution = await released.run([PDF]);
    const omitted = {
      reason: 'binary_data',
      message: expect.stringContaining('Options > Return Files'),
    };
    expect(await outputWithFiles(world, execution, 'Run in Parallel')).toEqual([
      [expect.objectContaining({ result: { n: 1 }, result_omitted: omitted }), {}],
    ]);
    expect((await firstOutput(running))[0]?.[1]).toEqual({});
    expect(readRun(execution).hints('Run in Parallel')).toContain(
      'The file "a.pdf" is not sent. To send it, turn on Options > Include Files.',
    );

    const advised = await line('Advised', [
      atVersion(node.trigger('on', { returnFiles: true }), 4),
      generate,
    ]);
    const sender = await publishUpload(world, 'on', [
      parallel('on', { options: { includeFiles: true } }, 4),
    ]);
    expect(
      (await outputWithFiles(world, await sender.run([PDF]), 'Run in Parallel'))[0]?.[1],
    ).toEqual(asFound(MADE));
    expect((await firstOutput(advised))[0]?.[1]).toEqual(asFound(PDF));
  },
);

test.concurrent('Payload: Store and Load take a file above 1 MiB', async () => {
  const large = upload('large.pdf', Buffer.alloc(3_000_000, 'ab'));
  const running = await line('Worker', [
    trigger('claimed'),
    node.task('Load', 'load', { resource: 'payload' }),
  ]);
  const store = node.task('Store', 'store', { resource: 'payload', content: 'file' });
  const sender = await publishUpload(world, 'claimed', [
    store,
    dispatch('claimed', { options: { ref: '={{ $json.claim }}' } }),
  ]);
  await sender.run([large]);
  const about = { content_type: large.type, file_name: large.name, bytes: 3_000_000 };
  expect(await firstOutput(running, 'Load')).toEqual([
    [expect.objectContaining({ found: true, ...about }), asFound(large)],
  ]);
  expect((await firstOutput(running))[0]?.[0]).toMatchObject({ swarm: { payload: about } });
});

test.concurrent('the messages of a conversation bring all their files', async () => {
  const chats = { conversationFrom: 'data.chat', silenceSeconds: 3 };
  const running = await line('Worker', [trigger('chat', chats), PASS]);
  await world.plain.waitForConsumers('chat', 1);
  const asMessages = code(
    "return [$input.first().binary.data, $input.first().binary.other].map((data, n) => ({ json: { chat: 'Ada', text: 'photo ' + n }, binary: { data } }));",
  );
  const sender = await publishUpload(world, 'chat', [asMessages, dispatch('chat')]);
  await sender.run([PDF, OTHER]);
  expect(await firstOutput(running)).toEqual([
    [
      expect.objectContaining({ text: 'photo 0\nphoto 1' }),
      asFound(PDF, { ...OTHER, field: 'data_1' }),
    ],
  ]);
});
