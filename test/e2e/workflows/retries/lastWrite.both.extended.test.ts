import { HAS_ERROR_OUTPUT, loop, mailAndStore, post } from '../../../support/workflows/retrySteps';
import type { Flow } from '../../../support/workflows/shapes';
import { core } from '../../../support/workflows/shapes/flow';
import { chain, suspend } from '../../../support/workflows/shapes/steps';
import { appendAll, set, stepServices } from './stepServices';

/* Workflows that were chosen to break "continue after the last write". Each ends right, or names its remedy. */

const { node, worker, run, service, replay } = stepServices();

const REMEDY = {
  state: 'dead_lettered',
  message: expect.stringContaining('replay the task from the start') as string,
};

test.concurrent.each([[[504]], [[504, 409]]])(
  'a generated idempotency key stays the same after %j',
  async (statuses) => {
    const flow = await worker(`key-${statuses.length}`, (made) =>
      appendAll(
        made,
        set('Key', '{ key: Math.random() }'),
        post(made, 'Charge', statuses, '={{ [$json.key] }}'),
      ),
    );
    expect(await flow.run()).toMatchObject({
      state: 'done',
      effects: { Charge: statuses.length + 1 },
    });
    expect(new Set(flow.bodies('Charge')).size).toBe(1);
  },
);

test.concurrent('a loop of reads gets past a rate limit', async () => {
  const { ask, counts } = await service((_path, count) => [count % 3 === 0 ? 429 : 200]);
  await run('pages', (made) => loop(made, 4, () => made.append(ask('Page', 'GET', 'page'))));
  expect(counts.page).toBe(5);
});

test.concurrent('a prompt with the time is paid for once if the store is down', async () => {
  const task = await run('time', (made) => [
    Object.assign(made, { text: '=It is {{ $now }}' }),
    chain(made),
    made.append(post(made, 'Store', [503])),
  ]);
  expect(task).toMatchObject({ state: 'done', paid: 1 });
});

describe('a token from a POST that has expired', () => {
  async function publish(queue: string, trigger = {}) {
    const { ask, counts } = await service((path, count) => [
      path !== 'api-1' ? 200 : count === 1 ? 503 : 401,
    ]);
    const flow = await worker(
      queue,
      (made) =>
        appendAll(
          made,
          ask('Get Token', 'POST', 'token'),
          post(made, 'Mail'),
          ask('Use', 'GET', "api-{{ $('Get Token').item.json.count }}"),
        ),
      { trigger },
    );
    return { flow, counts };
  }

  test.concurrent('ends in a dead letter, which a replay from the start repairs', async () => {
    const { flow } = await publish('token');
    expect(await flow.run()).toMatchObject({ ...REMEDY, effects: { Mail: 1 } });
    await replay('token', '--start-over');
    expect(await flow.ended()).toMatchObject({ state: 'done', effects: { Mail: 2 } });
  });

  test.concurrent('is fetched again if its node is safe to repeat', async () => {
    const { flow, counts } = await publish('named', { repeatableNodes: ' get token ' });
    expect(await flow.run()).toMatchObject({ state: 'done', effects: { Mail: 1 } });
    expect(counts.token).toBe(2);
  });
});

test.concurrent(
  'polling that logs each look and then stops with an error sees the change',
  async () => {
    const { ask } = await service(() => [200]);
    const task = await run('poll', (made) =>
      appendAll(
        made,
        ask('Status', 'GET', 'status'),
        post(made, 'Log'),
        node.when('Busy?', "={{ $('Status').item.json.count }}", 1),
        node.stop('Not ready'),
      ),
    );
    expect(task).toMatchObject({ state: 'done', starts: ['asked'], effects: { Log: 2 } });
  },
);

const undoing = (operation: string) => (made: Flow) => [
  appendAll(made, post(made, 'Reserve'), { ...post(made, 'Charge', [503]), ...HAS_ERROR_OUTPUT }),
  made.branch('Charge', 1, post(made, 'Release')),
  made.append(node.task('End', operation)),
];
const REDONE = { state: 'done', effects: { Reserve: 2, Charge: 2, Release: 1 } };

test.concurrent.each(['fail', 'retryLater'])(
  'an error branch that undoes a write and calls %s starts over',
  async (operation) => {
    expect(await run(`undo-${operation}`, undoing(operation))).toMatchObject(REDONE);
  },
);

test.concurrent('a replay starts over if the workflow has dead-lettered its task', async () => {
  const flow = await worker('undo-dead', undoing('deadLetter'));
  await flow.run();
  await replay('undo-dead');
  expect(await flow.ended()).toMatchObject({ ...REDONE, starts: ['replay'] });
});

test.concurrent(
  'a bad LLM response that was logged ends in a dead letter, and a replay from the start asks again',
  async () => {
    let responses = 0;
    const flow = await worker('parse', (made) => [
      chain(made, { answer: () => ((responses += 1) === 1 ? 'Sure!' : '{"a":1}') }),
      appendAll(made, post(made, 'Log'), set('Parse', "$('Chain').item.json.text")),
    ]);
    expect(await flow.run()).toMatchObject({ ...REMEDY, effects: { Log: 1 }, paid: 1 });
    await replay('parse', '--start-over');
    expect(await flow.ended()).toMatchObject({ state: 'done', result: { a: 1 }, paid: 2 });
  },
);

test.concurrent.each([
  ['once', [409], { state: 'done', effects: { Claim: 1, Work: 2 } }],
  ['always', Array<number>(5).fill(409), { ...REMEDY, effects: { Claim: 1, Work: 5 } }],
])(
  'a task does not skip its work because of its own claim, if the work fails %s',
  async (when, statuses, expected) => {
    const task = await run(`claim-${when}`, (made) =>
      appendAll(
        made,
        post(made, 'Claim'),
        node.when('Mine?', '={{ $json.count }}', 1),
        post(made, 'Work', statuses),
      ),
    );
    expect(task).toMatchObject(expected);
  },
);

test.concurrent.each([409, 504])(
  'a search by POST that is safe to repeat guards a create that succeeded behind a %d',
  async (status) => {
    const shop = await service((path, count) =>
      path === 'orders' ? [count === 1 ? status : 200] : [200, { found: shop.counts.orders ?? 0 }],
    );
    const task = await run(
      `search-${status}`,
      (made) =>
        appendAll(
          made,
          shop.ask('Find', 'POST', 'rpc'),
          node.when('Missing?', '={{ $json.found }}', 0),
          shop.ask('Create', 'POST', 'orders'),
        ),
      { trigger: { repeatableNodes: 'Find' } },
    );
    expect([shop.counts.orders, task.failed_steps?.[0]?.kind]).toEqual([1, 'bypassed']);
  },
);

test.concurrent.each([403, '{{ 403 }}'])(
  'a real %s after a 503 does not repeat the mail',
  async (status) => {
    const task = await run(`denied-${String(status).length}`, (made) =>
      appendAll(made, post(made, 'Mail'), post(made, 'Store', [503, status])),
    );
    expect(task).toMatchObject({ ...REMEDY, effects: { Mail: 1, Store: 2 } });
  },
);

describe('output that holds only for its own execution', () => {
  const code = (name: string, text: string) =>
    core(name, 'code', 2, { jsCode: `const kept = $getWorkflowStaticData('global'); ${text}` });
  const [keep, read] = [
    code('Keep', 'kept.id = 1; return {}'),
    code('Read', 'return { id: kept.id }'),
  ];
  const withId = (made: Flow, name: string, statuses: number[] = []) =>
    post(made, name, statuses, '={{ [$execution.id] }}');

  test.concurrent.each<[string, string, (made: Flow) => unknown]>([
    [
      'static data',
      'Mail',
      (made) => [made.append(keep), mailAndStore(503)(made), made.append(read)],
    ],
    [
      '$execution.id',
      'Mail',
      (made) => appendAll(made, withId(made, 'Mail'), withId(made, 'Store', [503])),
    ],
    ['resume URL', 'Send Resume URL', (made) => suspend(made, mailAndStore(503))],
  ])(
    'dead-letters the task if renewing its %s would repeat a write',
    async (cause, write, build) => {
      const task = await run(`own-${cause.length}-${write.length}`, build);
      expect(task).toMatchObject({
        ...REMEDY,
        reason: 'cannot_continue',
        effects: { Mail: 1, Store: 1 },
      });
      expect(task.message).toContain(`without repeating "${write}"`);
      expect(task.message).toContain(cause);
    },
  );

  test.concurrent('is renewed if no write comes after it', async () => {
    const task = await run('renewed', (made) =>
      appendAll(made, post(made, 'Mail'), keep, post(made, 'Store', [503]), read),
    );
    expect(task).toMatchObject({
      state: 'done',
      starts: ['Keep'],
      result: { id: 1 },
      effects: { Mail: 1 },
    });
  });

  test.concurrent('does not matter in a branch that was not taken', async () => {
    const task = await run('untaken', (made) => [
      appendAll(
        made,
        withId(made, 'Mail'),
        node.when('Fine?', '={{ $json.count }}', 1),
        post(made, 'Store', [503]),
      ),
      made.branch('Fine?', 1, withId(made, 'Alert')),
    ]);
    expect(task).toMatchObject({ state: 'done', effects: { Mail: 1, Store: 2 } });
  });
});
