import type { Blocks } from './blocks';
import { MAIN, type Workflows } from './compile';
import { type Ending, type Scenario, useSimulation } from './simulation';
import type { Point } from './trial';

/* A write makes a file, the next node fails once, and the last node reads the file. */

const simulation = useSimulation();

const BODY: Blocks = [{ kind: 'set' }, { kind: 'post' }, { kind: 'set' }];
const within = (body: Blocks): Blocks => [{ kind: 'call', mode: 'once', body }];
const PLACES: [string, Blocks][] = [
  ['the worker', BODY],
  ['a sub-workflow', within(BODY)],
  ['a nested sub-workflow', within(within(BODY))],
];

const withFileOf = (type: string) => (workflows: Workflows) => {
  const nodes = Object.values(workflows).flatMap((graph) => graph.nodes);
  const [maker, reader] = nodes.filter(({ name }) => name.startsWith('Set'));
  Object.assign(maker ?? {}, { type });
  Object.assign(reader ?? {}, { type: 'test.readFile', notes: maker?.name });
};

async function failOnce(blocks: Blocks, settings: Partial<Scenario>, maker = 'test.makeFile') {
  const [design, edit] = [{ items: 1, blocks }, withFileOf(maker)];
  const [undisturbed] = (await simulation().run(design, [{ faults: [], edit }])) as [Ending];
  const at = undisturbed.points.find(({ of }) => of === 'request') as Point;
  const scenario: Scenario = { faults: [{ kind: 'unavailable', at }], edit, ...settings };
  const [{ record, points }] = (await simulation().run(design, [scenario])) as [Ending];
  const made = points.filter(({ name }) => /Set\d+$/.test(name)).length - 1;
  const { reason } = JSON.parse(record.start ?? '{}') as { reason?: string };
  return { state: record.state, result: record.result, history: record.history, made, reason };
}

const CONTINUED = {
  state: 'done',
  result: expect.stringMatching(/own~\d+/),
  made: 1,
  reason: 'unavailable',
};

describe.each(PLACES)('a file that a write in %s has made', (_where, blocks) => {
  test('is read in the next attempt, although n8n has deleted its execution', async () => {
    expect(await failOnce(blocks, { prunes: true })).toMatchObject(CONTINUED);
  });

  test('is not taken for lost under Failed Node', async () => {
    expect(await failOnce(blocks, { retryFrom: 'failed_node' })).toMatchObject(CONTINUED);
  });
});

test.each(PLACES)(
  "the journal gives %s no copy of another workflow's file",
  async (_where, blocks) => {
    const { result } = await failOnce(blocks, { prunes: true }, 'test.forgeFile');
    expect(result).toContain('not available to the current workflow');
  },
);

test('under Failed Node, a file that n8n has deleted is made again', async () => {
  expect(await failOnce(BODY, { retryFrom: 'failed_node', prunes: true })).toMatchObject({
    ...CONTINUED,
    made: 2,
    reason: 'lost_file',
  });
});

test.each<[string, Partial<Scenario>]>([
  ['read', { prunes: true, storeFails: { attempt: 2, method: 'getAsStream' } }],
  ['copied', { prunes: true, storeFails: { attempt: 2, method: 'store' } }],
  ['looked for', { retryFrom: 'failed_node', storeFails: { attempt: 2, method: 'getMetadata' } }],
])(
  'an attempt fails if the store is unavailable when a kept file is %s, and the next one continues',
  async (_what, settings) => {
    expect(await failOnce(BODY, settings)).toMatchObject({
      ...CONTINUED,
      history: expect.stringContaining("n8n's file store failed"),
    });
  },
);

test('a lost file does not keep the journal from copying the others', async () => {
  const blocks: Blocks = [{ kind: 'set' }, { kind: 'key' }, { kind: 'post' }, { kind: 'set' }];
  const edit = (workflows: Workflows) => {
    withFileOf('test.makeFile')(workflows);
    const second = workflows[MAIN]?.nodes.find(({ name }) => name.startsWith('Key'));
    Object.assign(second ?? {}, { type: 'test.forgeFile' });
  };
  const design = { items: 1, blocks };
  const [{ points }] = (await simulation().run(design, [{ faults: [], edit }])) as [Ending];
  const at = points.find(({ of }) => of === 'request') as Point;
  const scenario: Scenario = { faults: [{ kind: 'unavailable', at }], prunes: true, edit };
  const [{ record }] = (await simulation().run(design, [scenario])) as [Ending];
  expect(record.result).toMatch(/own~\d+/);
});
