import { eventually } from '../../../support/time/until';
import { parallelCallers } from '../../../support/workflows/parallelCallers';
import { CONTINUES, HAS_ERROR_OUTPUT, post } from '../../../support/workflows/retrySteps';
import { type Flow, readTask } from '../../../support/workflows/shapes';
import { core } from '../../../support/workflows/shapes/flow';
import { call, setItem, suspend } from '../../../support/workflows/shapes/steps';
import { failingSteps, stepsOf } from './failingSteps';

/* Errors that On Error went past. Most workers request the HTTP status that is their task's text. */

const { world, worker, stepsFor, branches, request, agent, line, cli } = failingSteps();

const STORE = ['continued Store'];
const INNER = ['continued Sub-workflow Store'];
const OWN_TEXT = '{{ $json.data.text }}';
const inBatch = (batchSize: number, more = {}) => ({
  trigger: { batchSize, batchWaitMs: 60_000, ...more },
});
const end = (made: Flow) => made.append(core('End', 'set', 3.4, { mode: 'raw', jsonOutput: '{}' }));
const complete = (made: Flow) =>
  made.append(made.node.task('Complete', 'complete', { result: 'ok' }));
const failing = (setting?: object) => (made: Flow) => [
  made.append(request(503, setting)),
  end(made),
];

test.concurrent.each([1, 2, 3, 4])(
  'node version %s shows them, also of a sub-workflow',
  async (version) => {
    const build = async (made: Flow) => [await call(made, failing()), failing()(made)];
    const found = await stepsFor(['a'], `version-${version}`, build, { version });
    expect(found).toEqual([[...INNER, ...STORE]]);
  },
);

const code = (jsCode: string, setting: object = CONTINUES) => ({
  ...core('Code', 'code', 2, { jsCode }),
  ...setting,
});

/** The failed steps of each workflow, without the numbers that make node names unique. */
const CASES: Record<string, [build: (made: Flow) => unknown, steps: string[]]> = {
  'an error on the error output': [
    (made) => made.branch(made.append(request(503, HAS_ERROR_OUTPUT)), 1, core('Log', 'noOp', 1)),
    ['error_output Store'],
  ],
  'the old continueOnFail': [failing({ continueOnFail: true }), STORE],
  'a node that throws': [
    (made) => [made.append(code('throw new Error("Broken")')), end(made)],
    ['continued Code'],
  ],
  'Retry On Fail that succeeded': [
    (made) =>
      made.append({
        ...post(made, 'Mail', [503]),
        ...CONTINUES,
        retryOnFail: true,
        waitBetweenTries: 1,
      }),
    [],
  ],
  'data with a field named error': [
    (made) => [made.append(code('return [{ json: { error: "E42", id: 7 } }]')), end(made)],
    [],
  ],
  'data with only that field, which a continuing node passes on': [
    (made) => [
      setItem(made, { error: 'E43' }),
      made.append(code('return $input.all()')),
      end(made),
    ],
    [],
  ],
  'an error in restored output': [
    (made) => [failing()(made), made.append(post(made, 'Mail', [503]))],
    STORE,
  ],
  'a last node that failed only in the first attempt': [
    (made) => made.append({ ...post(made, 'Mail', [503]), ...CONTINUES }),
    [],
  ],
  'an error in a nested sub-workflow': [
    (made) => call(made, (inner) => call(inner, failing())),
    INNER,
  ],
  'a sub-workflow that fails': [
    async (made) => [await call(made, failing({}), CONTINUES), end(made)],
    ['continued Call'],
  ],
  'a restored sub-workflow': [
    async (made) => [await call(made, failing()), made.append(post(made, 'Mail', [503]))],
    INNER,
  ],
  'a sub-workflow that succeeded in the second attempt': [
    (made) => call(made, (inner) => inner.append({ ...post(inner, 'Mail', [503]), ...CONTINUES })),
    [],
  ],
  'a sub-workflow that succeeded with Retry On Fail': [
    (made) =>
      call(made, (inner) => inner.append({ ...post(inner, 'Mail', [503]), ...CONTINUES }), {
        retryOnFail: true,
        waitBetweenTries: 1,
      }),
    [],
  ],
};

test.concurrent.each(
  branches(
    'cases',
    Object.fromEntries(Object.entries(CASES).map(([name, [build]]) => [name, build])),
  ),
)('%s', async (name, runTask) => {
  const steps = stepsOf(await runTask()).map((step) => step.replace(/ \d+$/, ''));
  expect(steps).toEqual(CASES[name]?.[1]);
});

test.concurrent('the items that failed are counted over all passes of a loop', async () => {
  const { run } = await worker('loop', (made) => {
    made.append(core('Split', 'splitOut', 1, { fieldToSplitOut: 'data.rows' }));
    made.append(core('Loop', 'splitInBatches', 3, { batchSize: 2 }));
    made.branch('Loop', 1, request("{{ $json['data.rows'] }}"));
    made.connect({ to: 'Loop' });
  });
  expect((await run('a', { rows: [200, 404, 503, 404, 200] })).failed_steps).toMatchObject([
    { node: 'Store', count: 3, http_status: 404 },
  ]);
});

const inner = (flow: Flow) => [flow.append(request(OWN_TEXT)), end(flow)];

test.concurrent.each<[string, (made: Flow) => unknown, string[]]>([
  ['workflow', inner, STORE],
  ['sub-workflow', (made) => call(made, inner), INNER],
  [
    'sub-workflow-per-item',
    async (made) => made.append(parallelCallers(world).callForEach(await made.subWorkflow(inner))),
    INNER,
  ],
])('in a batch, an error in a %s belongs to its own task', async (name, build, steps) => {
  expect(await stepsFor(['200', '503', '200'], name, build, inBatch(3))).toEqual([[], steps, []]);
});

describe.each([true, false])('with Meter LLM Requests set to %s', (meterRequests) => {
  const options = { trigger: { meterRequests } };

  test.concurrent('errors before and after a Wait node are shown', async () => {
    const build = async (made: Flow) => [
      failing()(made),
      suspend(made),
      await call(made, failing()),
      agent(made, 2.2, undefined, { text: '503' }),
    ];
    expect(await stepsFor(['a'], `wait-${meterRequests}`, build, options)).toEqual([
      [...STORE, ...INNER, 'tool Helpdesk'],
    ]);
  });

  test.concurrent("errors before and after a sub-workflow's Wait node are shown", async () => {
    const build = (made: Flow) =>
      call(made, (flow) => [failing()(flow), suspend(flow), failing()(flow)]);
    expect(await stepsFor(['a'], `inner-wait-${meterRequests}`, build, options)).toEqual([
      [...INNER, 'continued Sub-workflow Store 2'],
    ]);
  });
});

test.concurrent.each<[string, (made: Flow) => unknown, string[]]>([
  ['continues', (made) => [complete(made), failing()(made)], STORE],
  ['stops', (made) => [complete(made), failing({})(made)], ['after_completion Store']],
])('an error after Complete is shown if the workflow %s', async (queue, build, steps) => {
  await (await worker(queue, build)).send();
  await eventually(async () => expect(stepsOf(await readTask(world, queue, 'a'))).toEqual(steps));
});

test.concurrent.each<[string, (made: Flow) => unknown, string[]]>([
  ['Complete', (made) => [failing()(made), complete(made), suspend(made)], STORE],
  [
    'Complete in a sub-workflow',
    (made) => [failing()(made), call(made, (flow) => [failing()(flow), complete(flow)])].at(1),
    [...STORE, ...INNER],
  ],
  [
    'Hand Off',
    (made) => [
      made.append(request(503)),
      made.append(made.node.task('Pass', 'handOff', { queue: 'next' })),
    ],
    STORE,
  ],
])('Run in Parallel reports the errors before %s', async (name, build, steps) => {
  const queue = name.toLowerCase().replaceAll(' ', '-');
  if (name === 'Hand Off') await worker('next', end);
  await worker(queue, build);
  const callers = parallelCallers(world);
  const webhook = callers.webhook('lastNode');
  const { id } = await line(queue, [webhook, callers.parallel(['a'], { queue })]);
  expect(stepsOf(JSON.parse(await callers.ask(webhook)) as never)).toEqual(steps);
  const [execution] = await world.n8n.api.recorded(1, { workflowId: id, status: 'success' });
  expect(execution?.data?.resultData.runData.Parallel?.at(-1)?.hints).toContainEqual(
    expect.objectContaining({ message: '1 done (1 with failed steps)', type: 'warning' }),
  );
});

test.concurrent(
  'the CLI shows a failed step, without the secrets that its error quotes',
  async () => {
    const jsCode =
      'throw new Error(`Rejected sk-abcdefghijklmnopqrstuvwx for ${$json.swarm.delivery}`)';
    await (await worker('secrets', (made) => [made.append(code(jsCode)), end(made)])).run('secret');
    const { out } = await cli('task', 'secret');
    // The token's key ID stays visible, and so can 11 characters of its random signature if that has a hyphen.
    expect(out).toMatch(
      /"Code" failed, and the workflow continued: Rejected \*{3} for \*{3}\S{0,28} /,
    );
  },
);
