import { CONTINUES } from '../../../support/workflows/retrySteps';
import { core, type Part } from '../../../support/workflows/shapes/flow';
import { editAndPublish } from '../../../support/workflows/shapes/publishedShape';
import { equalItems, PAIRED, pairs, ROW, ROWS, useShop } from './equalItems';
import { appendAll, ON_REQUEST, set } from './stepServices';

/* An item gets its own response, or its task stops. */

const { world, node, worker, run, runAcross, replay, service, shop, withCredential } = useShop();

const TRIES = { retryOnFail: true, maxTries: 3, waitBetweenTries: 10 };
const ROW_IN_PATH = `pay/{{ ${ROW} }}`;
type Shop = Awaited<ReturnType<typeof shop>>;

const telegram = ({ url }: Pick<Shop, 'url'>, accessToken = 'test') =>
  withCredential(
    core('Charge', 'telegram', 1.2, {
      chatId: '1',
      text: `={{ ${ROW} }}`,
      additionalFields: { appendAttribution: false },
    }),
    'telegramApi',
    { accessToken, baseUrl: url },
  );

/** Starts a Telegram or Matrix server that refuses the first message with the text `refused`. */
async function chat(refused: string, status: number) {
  const texts: string[] = [];
  let hasRefused = false;
  const { url } = await service((_path, _count, body) => {
    const message = JSON.parse(body) as { text?: string; body: string };
    const text = message.text ?? message.body;
    if (text === refused && !hasRefused) return ((hasRefused = true), [status, { ok: false }]);
    texts.push(text);
    return [200, { ok: true, charged: text }];
  });
  return { url, texts };
}

const NODES: Record<string, (service: Shop) => Part | Promise<Part>> = {
  'a POST with the row in its path': ({ ask }) => ask('Charge', 'POST', ROW_IN_PATH),
  'a POST with the time in its query': ({ post }) => post('pay?at={{ Date.now() }}'),
  'a POST with pagination': ({ post }) => {
    const part = post('pay');
    const pagination = {
      parameters: { parameters: [{ type: 'qs', name: 'page', value: '={{ $pageCount }}' }] },
      paginationCompleteWhen: 'other',
      completeExpression: '={{ $response.statusCode === 200 }}',
    };
    return { ...part, parameters: { ...part.parameters, options: { pagination: { pagination } } } };
  },
  'a GET': ({ ask }) => ask('Charge', 'GET', ROW_IN_PATH),
  'a GET with the row in its query': ({ ask }) => ask('Charge', 'GET', `pay?row={{ ${ROW} }}`),
  'a declarative node': ({ url }) =>
    withCredential(
      core('Charge', 'n8n', 1, {
        operation: 'delete',
        workflowId: { __rl: true, mode: 'id', value: `={{ ${ROW} }}` },
        requestOptions: {},
      }),
      'n8nApi',
      { apiKey: 'any', baseUrl: url },
    ),
};

describe.each([
  ['later attempts', {}],
  ['Retry On Fail', TRIES],
])('in %s', (where, settings) => {
  test.concurrent.each(Object.entries(NODES))(
    'the equal items of %s get their own responses after two failures',
    async (name, build) => {
      const charging = await shop({ a: [503, 503] });
      const part = { ...(await build(charging)), ...settings };
      const task = await run(`${where} ${name}`.replaceAll(' ', '-'), (made) =>
        appendAll(made, ...equalItems(), part, pairs()),
      );
      expect([task.state, charging.charged(), task.result]).toEqual(['done', ROWS, PAIRED]);
    },
  );
});

test.concurrent('a sub-workflow that is called for each equal item gets its own row', async () => {
  const { post, charged } = await shop({ a: [404, 200], b: [503] });
  const task = await run('calls', async (made) => {
    const call = node.call(
      await made.subWorkflow((inner) => inner.append(post('pay', '$json.row'))),
    );
    const workflowInputs = {
      mappingMode: 'defineBelow',
      value: { row: `={{ ${ROW} }}` },
      schema: [{ id: 'row', displayName: 'row', type: 'string' }],
    };
    const parameters = { ...call.parameters, mode: 'each', workflowInputs };
    const tries = { ...TRIES, ...CONTINUES };
    appendAll(made, ...equalItems(), { ...call, parameters, ...tries }, pairs());
  });
  expect([task.state, charged(), task.result]).toEqual(['done', ROWS, PAIRED]);
});

test.concurrent('the equal items of an app node get their own responses', async () => {
  const server = await chat('b', 503);
  const part = await telegram(server);
  const task = await run('app', (made) => appendAll(made, ...equalItems(), part, pairs()));
  expect([task.state, server.texts, task.result]).toEqual(['done', ROWS, PAIRED]);
});

test.concurrent('a Matrix message is kept although its path has a random ID', async () => {
  const server = await chat('b', 503);
  const part = await withCredential(
    core('Charge', 'matrix', 1, { roomId: 'room', text: `={{ ${ROW} }}` }),
    'matrixApi',
    { accessToken: 'test', homeserverUrl: server.url },
  );
  const task = await run('matrix', (made) => appendAll(made, ...equalItems(), part, pairs()));
  expect([task.state, server.texts, task.result]).toEqual(['done', ROWS, PAIRED]);
});

test.concurrent('requests that wait for metering are kept for their own items', async () => {
  const { post, charged } = await shop({ b: [503] });
  const part = post('v1/batches');
  Object.assign(part.parameters, {
    authentication: 'predefinedCredentialType',
    nodeCredentialType: 'openAiApi',
  });
  const task = await run('metered', (made) =>
    appendAll(made, ...equalItems(), { ...part, credential: 'openAiApi' }, pairs()),
  );
  expect([task.state, charged(), task.result]).toEqual(['done', ROWS, PAIRED]);
  // The refused request counts too, but the two kept ones do not count again.
  expect(task.usage).toMatchObject({ calls: 4 });
});

test.concurrent('equal items are kept when a rejected token is renewed', async () => {
  const { post, charged } = await shop({ b: [401] });
  const { ask, counts } = await service(() => [200]);
  const task = await run('renewed', (made) =>
    appendAll(
      made,
      ask('Login', 'GET', 'login'),
      ...equalItems(),
      post("pay?token={{ $('Login').first().json.count }}"),
      pairs(),
    ),
  );
  expect([task.state, charged(), task.result]).toEqual(['done', ROWS, PAIRED]);
  expect(counts).toEqual({ login: 2 });
});

test.concurrent.each(['a request', 'Code'])(
  'a list from %s without IDs is not replaced by other rows under a finished write',
  async (source) => {
    const { post, charged } = await shop({ b: [401] });
    const { ask } = await service((_path, count) => {
      const list = (count === 1 ? ROWS : ['b', 'd', 'e']).map((row) => ({ row }));
      return [200, source === 'Code' ? { list } : list];
    });
    const split = core('Split', 'code', 2, { jsCode: 'return $input.first().json.list' });
    const open =
      source === 'Code' ? [ask('Open', 'GET', 'open'), split] : [ask('Split', 'GET', '')];
    const task = await run(`shifted-${source.length}`, (made) =>
      appendAll(made, ...open, set('Saved', '{ success: true }'), post('pay'), pairs()),
    );
    expect([task.state, charged(), task.result]).toEqual(['done', ROWS, PAIRED]);
  },
);

test.concurrent('a read whose URL has changed is sent again', async () => {
  const { ask, charged } = await shop({ a: [503] });
  const task = await run('moved-read', (made) =>
    appendAll(made, ...equalItems(), ask('Charge', 'GET', `{{ $execution.id }}/${ROW_IN_PATH}`)),
  );
  expect([task.state, charged()]).toEqual(['done', ['a', 'b', 'b', 'c', 'c']]);
});

test.concurrent('an app node sends nothing once a finished item has another path', async () => {
  const server = await chat('b', 503);
  const flow = await worker(
    'moved-app',
    async (made) => appendAll(made, ...equalItems(), await telegram(server)),
    { trigger: ON_REQUEST },
  );
  const task = await runAcross(flow, 'moved-app', () =>
    editAndPublish(world, flow.id, 'Charge', { operation: 'sendSticker', file: 'sticker' }),
  );
  expect([task.state, task.reason, server.texts]).toEqual([
    'dead_lettered',
    'cannot_continue',
    ['a'],
  ]);
});

test.concurrent('a replay continues once an edit of the URL has been undone', async () => {
  const { url, post, charged } = await shop({ a: [503] });
  const flow = await worker(
    'undone',
    (made) => appendAll(made, ...equalItems(), post('pay'), pairs()),
    { trigger: ON_REQUEST },
  );
  const moveTo = (path: string) => editAndPublish(world, flow.id, 'Charge', { url: url + path });
  const refused = await runAcross(flow, 'undone', () => moveTo('/refund'));
  expect([refused.reason, charged()]).toEqual(['cannot_continue', ['b', 'c']]);
  await moveTo('/pay');
  await replay('undone', '--continue');
  const task = await flow.ended();
  expect([task.state, charged(), task.result]).toEqual(['done', ROWS, PAIRED]);
});
