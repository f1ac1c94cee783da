import { CONTINUES, HAS_ERROR_OUTPUT } from '../../../support/workflows/retrySteps';
import type { Flow } from '../../../support/workflows/shapes';
import { core, type Part } from '../../../support/workflows/shapes/flow';
import { call } from '../../../support/workflows/shapes/steps';
import { failingSteps, stepsOf } from './failingSteps';

/* A Data Table node that continues after a failed write outputs its input, and no error. */

const { world, worker } = failingSteps();

let table = '';
beforeAll(async () => {
  const { api } = world.n8n;
  const project = await api.rest<{ id: string }>('GET', '/projects/personal');
  const columns = [{ name: 'score', type: 'number' }];
  const path = `/projects/${project.id}/data-tables`;
  const name = `scores_${world.keys.prefix}`;
  table = (await api.rest<{ id: string }>('POST', path, { name, columns })).id;
});

const onTable = (name: string, parameters: object): Part => ({
  ...core(name, 'dataTable', 1, {
    dataTableId: { __rl: true, mode: 'id', value: table },
    ...parameters,
  }),
  ...CONTINUES,
});
const insert = (made: Flow, setting = {}) =>
  made.append({
    ...onTable('Insert', { columns: { mappingMode: 'autoMapInputData', value: {}, schema: [] } }),
    ...setting,
  });
const write = (made: Flow, setting = {}) => [
  made.append(
    core('Row', 'set', 3.4, { mode: 'raw', jsonOutput: '={{ { score: $json.data.score } }}' }),
  ),
  insert(made, setting),
];
const passOn = (made: Flow) => made.append(core('End', 'noOp', 1));

/** Runs a task whose score fits the table, and one whose score does not. */
async function runBoth(name: string, build: (made: Flow) => unknown, trigger = {}) {
  const queue = name.replace(/\W+/g, '-');
  const { run } = await worker(queue, build, { trigger: { maxAttempts: 1, ...trigger } });
  return await Promise.all([run('a', { score: 1 }), run('b', { score: 'high' })]);
}

const WRONG_TYPE = expect.stringContaining("column type 'number'") as string;

test.concurrent('as the last node, it fails the attempt', async () => {
  expect(await runBoth('last', write)).toMatchObject([
    { state: 'done' },
    { state: 'dead_lettered', error: WRONG_TYPE },
  ]);
});

test.concurrent.each<[string, (made: Flow) => unknown, string?]>([
  ['before another node', (made) => [write(made), passOn(made)]],
  ['with an error output', (made) => [write(made, HAS_ERROR_OUTPUT), passOn(made)]],
  [
    'before a sub-workflow that passes the item on',
    async (made) => [write(made), await call(made, passOn)],
  ],
  [
    'before a Data Table node that passes the item on',
    (made) => {
      const conditions = [{ keyName: 'score', keyValue: '-1' }];
      write(made);
      made.append(onTable('Check', { operation: 'rowNotExists', filters: { conditions } }));
    },
  ],
  [
    'in a sub-workflow',
    (made) => call(made, (inner) => [write(inner), passOn(inner)]),
    'continued Sub-workflow Insert',
  ],
])('%s, it is a failed step', async (...[name, build, step = 'continued Insert']) => {
  const tasks = await runBoth(name, build);
  expect(tasks.map(stepsOf)).toEqual([[], [step]]);
  expect(tasks[1].failed_steps).toMatchObject([{ message: WRONG_TYPE }]);
});

test.concurrent("a failure to store another node's error is its own", async () => {
  const code = core('Code', 'code', 2, { jsCode: 'throw new Error("Broken")' });
  const logs = (made: Flow) => [made.append({ ...code, ...CONTINUES }), insert(made)];
  const [[before], [last]] = await Promise.all([
    runBoth('logs', (made) => [logs(made), passOn(made)]),
    runBoth('logs last', logs),
  ]);
  expect(stepsOf(before)).toEqual(['continued Code', 'continued Insert']);
  expect(last).toMatchObject({ state: 'dead_lettered', error: expect.stringContaining('column') });
});
