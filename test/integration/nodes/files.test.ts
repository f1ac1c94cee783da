import type { IBinaryData, IDataObject, INodeExecutionData } from 'n8n-workflow';

import { withRedis } from '../../../src/base/redis/client';
import { readFilePayload } from '../../../src/engine/payloads/filePayloads';
import { reportExecutionEnd } from '../../../src/engine/tasks/outcomes/reportOutcome';
import { fileOf, MemoryFileStore } from '../../support/engine/files';
import { CHILDREN, consumeWith, liveToken, SUCCEEDED } from '../../support/engine/groups';
import { outputOf } from '../../support/engine/outputs';
import type { Task } from '../../support/nodes/nodeRunner';
import { useNodeRunner } from '../../support/nodes/useNodeRunner';
import { until } from '../../support/time/until';
import { TEST_ITEM } from './taskOperations';

const { world, n8n } = useNodeRunner();
beforeAll(() => world.plain.declare('work'));
afterEach(() => world.plain.drain('work'));

const pdf = (content: string | Buffer = '%PDF'): IBinaryData => ({
  data: Buffer.from(content).toString('base64'),
  mimeType: 'application/pdf',
  fileName: 'März.pdf',
});
const many = (count: number) =>
  Object.fromEntries(Array.from({ length: count }, (_, at) => [`f${at}`, pdf()]));

const task = (
  operation: string,
  items: INodeExecutionData[],
  form: IDataObject = {},
  more: Partial<Task> = {},
) =>
  n8n.run({
    parameters: {
      resource: 'task',
      operation,
      ...(operation !== 'complete' && { queue: 'work' }),
      ...form,
    },
    items,
    ...more,
  });
const FROM_WEBHOOK = { startedBy: 'test.webhook' } as const;

describe.each(['dispatch', 'fanOut', 'handOff', 'complete'])('the %s operation', (operation) => {
  const hintsFor = async (data: IDataObject, form: IDataObject, more: Partial<Task>) => {
    const json = {
      task_id: 'a',
      intent: 'read',
      data,
      swarm: { ...TEST_ITEM.json.swarm, message: {} },
    };
    const field = operation === 'complete' ? 'result' : 'data';
    const item = { json, binary: { file: pdf() } };
    const { hints } = await task(
      operation,
      [item, item],
      { [field]: '={{ $json.data }}', ...form },
      more,
    );
    return hints.filter((hint) => hint.includes('März.pdf'));
  };
  const NOT_SENT = 'The file "März.pdf" is not sent. To send it, ';

  test.each<[string, IDataObject, Partial<Task>, string[]]>([
    ['does not warn by default', {}, {}, []],
    [
      'warns once if Include Files is off',
      { options: { includeFiles: false } },
      {},
      [`${NOT_SENT}turn on Options > Include Files.`],
    ],
    [
      'warns once in version 4',
      {},
      { typeVersion: 4 },
      [`${NOT_SENT}turn on Options > Include Files.`],
    ],
    [
      'does not warn in version 4 with Include Files',
      { options: { includeFiles: true } },
      { typeVersion: 4 },
      [],
    ],
    [
      'advises a new node in version 2, which lacks the option',
      {},
      { typeVersion: 2 },
      [`${NOT_SENT}replace this node with a new one.`],
    ],
    ['does not warn as a tool, whose LLM cannot help', {}, { typeVersion: 4, asTool: true }, []],
  ])('%s', async (_what, form, more, hints) => {
    expect(await hintsFor({ page: 1 }, form, more)).toEqual(hints);
  });

  test('does not warn if the data refers to a payload', async () => {
    expect(await hintsFor({ file: 'claim:1' }, {}, { typeVersion: 4 })).toEqual([]);
  });
});

test('a task without files has the same key as in version 4, and one with a file has another', async () => {
  const keyOf = async (item: INodeExecutionData, typeVersion?: number) =>
    (await task('dispatch', [item], {}, { ...FROM_WEBHOOK, typeVersion })).items[0]?.json.key;
  const json = { page: 1 };
  const released = await keyOf({ json, binary: { data: pdf() } }, 4);
  expect([await keyOf({ json }), await keyOf({ json, binary: {} })]).toEqual([released, released]);
  expect(await keyOf({ json, binary: { data: pdf() } })).not.toBe(released);
});

/** Dispatches an item's files, and loads them in the workflow `reader`. */
async function sendAndLoad(binary: INodeExecutionData['binary']) {
  await task('dispatch', [{ json: {}, binary }], {}, FROM_WEBHOOK);
  const [{ headers } = {} as never] = await world.plain.take('work', 1);
  const claim = headers['x-swarm-claims'] as string;
  const parameters = { resource: 'payload', operation: 'load', claim };
  const { items, error } = await n8n.run({ parameters, items: [{ json: {} }], workflow: 'reader' });
  return { claim, error, loaded: items[0]?.binary };
}

test("another workflow loads a task's files, although they belong to none of its executions", async () => {
  const binary = { scan: pdf(), empty: pdf(''), large: pdf(Buffer.alloc(2 ** 20 + 1)) };
  const { error, loaded } = await sendAndLoad(binary);
  expect(error).toBeUndefined();
  expect(loaded).toMatchObject(binary);
});

describe.each<[string, IDataObject]>([
  ['Dispatch', { resource: 'task', operation: 'dispatch', queue: 'work' }],
  ['Payload: Store', { resource: 'payload', operation: 'store', content: 'file' }],
])('%s', (_name, parameters) => {
  const ids = { execution: '', payload: '' };
  beforeAll(async () => {
    const { claim, loaded } = await sendAndLoad({ data: pdf(Buffer.alloc(2 ** 20 + 1)) });
    const payload = await withRedis(world.redis, (redis) => readFilePayload(redis, claim));
    Object.assign(ids, { execution: loaded?.data?.id, payload: payload?.files[0]?.id });
  });
  const runIn = (workflow: string, id: string) => {
    const items = [{ json: {}, binary: { data: { ...pdf(''), id } } }];
    return n8n.run({ parameters, items, workflow, ...FROM_WEBHOOK });
  };

  test('reads a file of an earlier execution of its workflow', async () => {
    expect((await runIn('reader', ids.execution)).error).toBeUndefined();
  });

  test.each(['execution', 'payload'] as const)(
    "rejects an item with the ID of a file of another workflow's %s",
    async (owner) => {
      const { error } = await runIn('forger', ids[owner]);
      expect(error?.message).toContain('n8n does not let this workflow read a file');
      expect((await world.plain.depth('work')).ready).toBe(0);
    },
  );
});

describe('an item with too many files', () => {
  const items = [
    { json: { n: 0 }, binary: many(1) },
    { json: { n: 1 }, binary: many(1001) },
  ];
  const message = 'Files of item 1 are too many: 1,001, and the limit is 1,000';

  test.each([
    ['dispatch', {}],
    ['fanOut', { joinQueue: 'work' }],
  ])('fails %s before any task is sent', async (operation, form) => {
    const { error } = await task(operation, items, form, FROM_WEBHOOK);
    expect(error?.message).toBe(message);
    expect((await world.plain.depth('work')).ready).toBe(0);
  });

  test('fails alone if Dispatch continues on errors', async () => {
    const ran = await task(
      'dispatch',
      items,
      {},
      { ...FROM_WEBHOOK, onError: 'continueRegularOutput' },
    );
    expect(ran.items).toMatchObject([
      { json: { queue: 'work' } },
      { json: { error: { message } } },
    ]);
    await world.plain.waitForDepth('work', 1);
  });
});

describe('a result whose file', () => {
  const store = new MemoryFileStore('elsewhere');
  beforeAll(() =>
    consumeWith(world, CHILDREN, async (item) => {
      const token = liveToken(item);
      const { isTooLarge } = item.data as { isTooLarge?: boolean };
      const file = fileOf('made', isTooLarge ? { size: async () => 2 ** 31 } : {});
      const output = outputOf('{"n":1}', { hasFiles: true, files: { store, files: [file] } });
      const end = { kind: 'succeeded', outputs: new Map([[token.key, output]]) } as const;
      await withRedis(world.redis, (redis) => reportExecutionEnd(redis, token, end));
      return SUCCEEDED;
    }),
  );
  const run = (json: IDataObject, options: IDataObject) => {
    const parameters = { queue: CHILDREN, options };
    const given = {
      node: 'runInParallel',
      parameters,
      items: [{ json, binary: { data: pdf() } }],
      connected: 1,
      ...FROM_WEBHOOK,
      execution: JSON.stringify([json, options]),
    } as const;
    return until('The results', async () => {
      const ran = await n8n.run(given);
      return ran.status !== 'waiting' && ran;
    });
  };

  describe.each([
    ['could not be stored', { isTooLarge: true }, 'its files could not be stored'],
    ['is in the store of another installation', { page: 1 }, 'another n8n installation'],
  ])('%s', (_what, json, reason) => {
    test.each(['items', 'reports'])(
      "leaves through Failed as one of the %s, with the input's file",
      async (parallelOutput) => {
        const { items, failed } = await run(json, { parallelOutput });
        expect([items, failed]).toMatchObject([[], [{ binary: { data: pdf() } }]]);
        expect(JSON.stringify(failed[0]?.json)).toContain(reason);
      },
    );

    test('leaves through Done if Include Files is off', async () => {
      const { items, failed } = await run(json, { includeFiles: false });
      expect([items.map((item) => [item.json, item.binary]), failed]).toEqual([
        [[{ n: 1 }, undefined]],
        [],
      ]);
    });
  });
});
