import { listenOnLoopback, readBody, sendJson } from '../../../support/process/loopback';
import {
  CONTINUES,
  HAS_ERROR_OUTPUT,
  post,
  retrySteps,
} from '../../../support/workflows/retrySteps';
import type { Flow } from '../../../support/workflows/shapes';
import { core, type Part } from '../../../support/workflows/shapes/flow';
import { call } from '../../../support/workflows/shapes/steps';

/*
 * Nodes that continue after an error, and output something other than the usual item with an `error` field. These tests
 * need n8n 2.30.
 */

const { world, worker } = retrySteps();

/** The mock rejects the requests for the task "missing" always, and those for "busy" once. */
let url = '';
beforeAll(async () => {
  const seen = new Set<string>();
  const server = await listenOnLoopback(async (request, response) => {
    await readBody(request);
    const path = request.url ?? '';
    const isBusy = path.includes('busy') && !seen.has(path);
    seen.add(path);
    // Only the header tells this response from a missing permission.
    if (isBusy) return sendJson(response, 403, { message: 'No' }, { 'retry-after': '1' });
    sendJson(response, path.includes('missing') ? 404 : 200, { message: 'Hello' });
  });
  world.onStop(() => server.stop());
  url = server.url;
});

const NAME = '={{ $json.swarm.queue }}-{{ $json.task_id }}';

async function appNode(
  kind: string,
  data: Record<string, unknown>,
  parameters: object,
): Promise<Part> {
  const type = `${kind}Api`;
  const credential = await world.n8n.api.createCredential({ name: kind, type, data });
  return { ...core('App', kind, 1, parameters), credentials: { [type]: credential }, ...CONTINUES };
}

const SHAPES = [
  [
    'an empty item with a message beside it',
    'beside',
    () =>
      appNode(
        'citrixAdc',
        { url, username: 'u', password: 'p' },
        { operation: 'delete', fileName: NAME },
      ),
  ],
  [
    'an item with an exception beside it',
    'exception',
    () =>
      appNode(
        'n8n',
        { baseUrl: url, apiKey: 'k' },
        { resource: 'execution', operation: 'get', executionId: NAME },
      ),
  ],
  [
    'its input',
    'input',
    () =>
      appNode(
        'homeAssistant',
        { host: '127.0.0.1', port: Number(new URL(url).port), accessToken: 't' },
        { resource: 'cameraProxy', cameraEntityId: NAME },
      ),
  ],
] as const;

const IN_BATCH = { trigger: { batchSize: 2, batchWaitMs: 60_000 } };
const REJECTED = { state: 'dead_lettered', reason: 'execution_failed' };

describe.each(SHAPES)('if a failed node outputs %s', (_shape, queue, create) => {
  let node: Part;
  beforeAll(async () => void (node = await create()));

  test.concurrent('and is the last node, the task continues there', async () => {
    const flow = await worker(`${queue}-last`, (made) => [
      made.append(post(made, 'Mail')),
      made.append(
        core('Item', 'set', 3.4, { mode: 'raw', jsonOutput: "={{ $('Trigger').item.json }}" }),
      ),
      made.append({ ...node, ...HAS_ERROR_OUTPUT }),
    ]);
    const task = await flow.run('busy');
    expect(task).toMatchObject({ state: 'done', effects: { Mail: 1 }, starts: ['App'] });
    expect(task.failed_steps).toBeUndefined();
  });

  test.concurrent(
    'in a sub-workflow whose caller continues, the error keeps its class',
    async () => {
      const flow = await worker(`${queue}-called`, (made) =>
        call(made, (inner) => inner.append(node), CONTINUES),
      );
      const task = await flow.run('busy');
      expect(task).toMatchObject({ state: 'done', failed_attempts: 0 });
      expect(task.starts).toHaveLength(1);
    },
  );

  test.concurrent(
    'before another node that may continue, only its own step has failed',
    async () => {
      const flow = await worker(`${queue}-before`, (made) => [
        made.append(node),
        made.append({ ...core('Pass', 'noOp', 1), ...CONTINUES }),
      ]);
      expect(await flow.run('missing')).toMatchObject({
        state: 'done',
        failed_steps: [{ kind: 'continued', node: 'App', http_status: 404, count: 1 }],
      });
    },
  );

  test.concurrent.each([
    ['worker', (made: Flow) => made.append(node)],
    ['sub-workflow', (made: Flow) => call(made, (inner) => inner.append(node))],
  ])("at the end of a batch's %s, only the task of that item fails", async (place, build) => {
    const flow = await worker(`${queue}-${place}`, build, IN_BATCH);
    for (const keys of [
      ['missing-1', 'fine-1'],
      ['fine-2', 'missing-2'],
    ]) {
      for (const key of keys) await flow.send(key);
      const [fine, missing] = await Promise.all(keys.sort().map((key) => flow.ended(key)));
      expect([fine, missing]).toMatchObject([{ state: 'done' }, REJECTED]);
      expect(fine?.failed_steps).toBeUndefined();
    }
  });
});

test.concurrent.each([
  [
    'HTTP Request with Never Error',
    () =>
      core('App', 'httpRequest', 4.2, {
        url: `${url}/missing`,
        options: { response: { response: { neverError: true } } },
      }),
  ],
  [
    'Code',
    () =>
      core('App', 'code', 2, {
        jsCode: `await this.helpers.httpRequest({ url: '${url}/missing' }).catch(() => {}); return { message: 'Hello' }`,
      }),
  ],
])('a rejected request that %s has handled is no failure', async (name, create) => {
  const flow = await worker(name.slice(0, 4), (made) => made.append({ ...create(), ...CONTINUES }));
  const task = await flow.run();
  expect(task).toMatchObject({ state: 'done', result: { message: 'Hello' } });
  expect(task.failed_steps).toBeUndefined();
});
