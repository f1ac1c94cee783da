import { randomUUID } from 'node:crypto';
import { request } from 'node:http';
import { connect } from 'node:net';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { gzipSync } from 'node:zlib';

import Ajv2020 from 'ajv/dist/2020';

import type { LiveToken } from '../../../../src/base/domain/task';
import { readToken } from '../../../../src/base/redis/deliveryToken';
import { withRedisOf } from '../../../../src/base/redis/client';
import { startServer, type Server } from '../../../../src/server/server';
import { reportProgress } from '../../../../src/engine/tasks/records/taskProgress';
import { eventually } from '../../../support/time/until';
import { TestHost, useServers } from '../../../support/engine/world';

const KEY = 'a key of sixteen characters or more'.replaceAll(' ', '-');
const DESK_KEY = KEY.toUpperCase();
const SETTINGS = {
  queues: {
    work: {
      intents: {
        summarize: {
          type: 'object',
          required: ['url'],
          properties: {
            url: { type: 'string' },
            tags: { type: 'array', items: { type: 'string' } },
          },
        },
        translate: {},
      },
    },
    other: {},
  },
  clients: { shop: { key_env: 'SHOP_KEY', queues: ['work'] }, desk: { key_env: 'DESK_KEY' } },
};

let server: Server | undefined;
let logged: string[];
beforeEach(() => {
  logged = [];
});
afterEach(async () => {
  await server?.close();
  server = undefined;
});
const world = useServers();

async function start(intake: object = SETTINGS, broker = world.broker): Promise<Server> {
  server = await startServer({
    broker,
    redis: world.redis,
    intake,
    env: { SHOP_KEY: KEY, DESK_KEY },
    listen: { host: '127.0.0.1', port: 0 },
    metrics: { host: '127.0.0.1', port: 0 },
    // Enable the dashboard too, to check that its routes do not interfere with the HTTP API on the same server.
    page: { name: '', editorUrl: '', readOnly: false, logAct: () => undefined },
    log: (text) => logged.push(text),
  });
  return server;
}

interface Answer {
  readonly status: number;
  readonly headers: Headers;
  readonly json: {
    task_id: string;
    status_url: string;
    tasks: Answer['json'][];
    error: string;
    message: string;
    field: string;
    state: string;
    attempt: number;
  };
}

async function post(
  body: unknown,
  {
    queue = 'work',
    key = KEY,
    headers = {},
  }: { queue?: string; key?: string; headers?: object } = {},
): Promise<Answer> {
  const answer = await fetch(`${server?.url}/tasks/${queue}`, {
    method: 'POST',
    headers: { authorization: `Bearer ${key}`, ...headers },
    body: typeof body === 'string' || body instanceof Buffer ? body : JSON.stringify(body),
  });
  return { status: answer.status, headers: answer.headers, json: (await answer.json()) as never };
}

const stateAt = async (address: string) => (await (await fetch(address)).json()) as Answer['json'];
const SUMMARIZE = { intent: 'summarize', data: { url: 'https://example.com' } };

test('an accepted task gets an unguessable status URL that returns its state', async () => {
  await (await world.consume({})).close();
  await start();
  const forged = { headers: { 'x-swarm-parent': 'other', 'x-swarm-attempt': '4' } };
  const { status, headers, json } = await post(SUMMARIZE, forged);
  expect(status).toBe(202);
  expect(headers.get('location')).toBe(json.status_url);
  expect(await stateAt(json.status_url)).toEqual({ state: 'queued', attempt: 0 });

  let runs = 0;
  const failsFirst = new TestHost(() =>
    (runs += 1) === 1
      ? { kind: 'failed', error: { name: 'E', message: 'no', retryAfterMs: 1 } }
      : { kind: 'succeeded' },
  );
  const { settled, host } = await world.consume({ retry: { baseMs: 1 } }, failsFirst);
  await settled(2);
  expect(host.runs[0]?.items[0]).toMatchObject({ ...SUMMARIZE, task_id: json.task_id });
  expect(host.runs[0]?.items[0]?.swarm).toMatchObject({ attempt: 1 });
  expect(host.runs[0]?.items[0]?.swarm).not.toHaveProperty('parent');
  expect(await stateAt(json.status_url)).toMatchObject({ state: 'done', attempt: 2 });
  const address = json.status_url;
  const middle = address.length - 30;
  const other = address[middle] === 'a' ? 'b' : 'a';
  const guessed = [`${address}x`, address.slice(0, middle) + other + address.slice(middle + 1)];
  for (const one of [...guessed, `${server?.url}/tasks/work`]) {
    expect([one, (await fetch(one)).status]).toEqual([one, 404]);
  }
  // Delivery tokens and status URLs are signed with the same secret, but must not be interchangeable.
  const delivery = host.runs[0]?.items[0]?.swarm.delivery ?? '';
  expect((await fetch(`${server?.url}/tasks/${delivery}`)).status).toBe(404);
  expect(() => readToken(address.split('/').at(-1))).toThrow('Delivery');
  // The status URL is read-only, so the sender cannot use it to cancel the task.
  expect((await fetch(address, { method: 'DELETE' })).ok).toBe(false);
});

test('the error for a broken line of NDJSON names the line, counting from 1', async () => {
  await start();
  const { json } = await post(`${JSON.stringify(SUMMARIZE)}\n\n{"intent":\n`);
  expect(json).toMatchObject({ field: '1', message: expect.stringContaining('line 3 ') });
});

test('the status URL of a running task returns the progress reported by its workflow', async () => {
  const { host } = await world.consume({}, new TestHost(() => undefined));
  await start();
  const { json } = await post(SUMMARIZE);
  await host.started(1);
  const token = readToken(host.runs[0]?.items[0]?.swarm.delivery) as LiveToken;
  await reportProgress(withRedisOf(world.redis), token, { percent: 40, message: 'page 4' });
  expect(await stateAt(json.status_url)).toMatchObject({
    state: 'running',
    progress: { percent: 40, message: 'page 4', at: expect.any(String) },
  });
});

test('posting a task again with the same idempotency key returns the same response, and the task runs once', async () => {
  const { settled, host } = await world.consume({});
  await start();
  const headers = { 'idempotency-key': Buffer.from('größe-7').toString('latin1') };
  const first = await post(SUMMARIZE, { headers });
  const second = await post(SUMMARIZE, { headers });
  const inBody = await post({ ...SUMMARIZE, idempotency_key: 'größe-7' });
  expect(first.json.task_id).toBe('größe-7');
  expect([second.json, inBody.json]).toEqual([first.json, first.json]);
  await settled(3);
  expect(host.runs).toHaveLength(1);
});

test('two API clients that use the same idempotency key get separate tasks', async () => {
  const { settled, host } = await world.consume({});
  await start();
  const headers = { 'idempotency-key': 'order-8' };
  const mine = await post(SUMMARIZE, { headers });
  await settled(1);
  const other = await post(SUMMARIZE, { headers, key: DESK_KEY });
  expect([mine, other].map(({ json }) => json.task_id)).toEqual(['order-8', 'order-8']);
  expect(other.json.status_url).not.toBe(mine.json.status_url);
  await settled(2);
  expect(host.runs).toHaveLength(2);
  const keys = (await world.keys.tasks()).map((key) => key.split(':task:')[1]);
  expect(keys).toEqual(['desk/order-8', 'shop/order-8']);
  expect(await stateAt(other.json.status_url)).toMatchObject({ state: 'done' });
});

test('a batch of tasks can be posted as a JSON array or NDJSON, and one invalid task rejects the whole batch', async () => {
  const { settled, host } = await world.consume({});
  await start();
  const list = [SUMMARIZE, { intent: 'translate', data: { n: 1 } }];
  const sent = await post(list, { headers: { 'idempotency-key': 'night' } });
  expect(sent.status).toBe(202);
  expect(sent.json.tasks.map(({ task_id }) => task_id)).toEqual(['night-0', 'night-1']);
  const lines = await post(list.map((task) => JSON.stringify(task)).join('\n'));
  expect(lines.json.tasks).toHaveLength(2);
  await settled(4);
  const wrong = await post([...list, { intent: 'summarize', data: {} }]);
  expect(wrong).toMatchObject({ status: 400, json: { field: '2.data.url' } });
  await post({ intent: 'translate' });
  await settled(5);
  expect(host.runs).toHaveLength(5);
});

test('a rejected request gets the appropriate HTTP status, and a validation error names the field', async () => {
  await world.plain.declare('work');
  await start();
  const wrong: [unknown, string][] = [
    ['', 'body'],
    ['{', 'body'],
    ['7', 'task'],
    [{}, 'intent'],
    [{ intent: 'destroy' }, 'intent'],
    [{ intent: 'summarize', data: { url: 7 } }, 'data.url'],
    [{ intent: 'summarize', data: { url: 'x', tags: ['a', 1] } }, 'data.tags.1'],
    [{ intent: 'translate', data: [] }, 'data'],
    [{ intent: 'translate', group_id: 'ü'.repeat(200) }, 'group_id'],
    [{ intent: 'translate', deadline: 'tomorrow' }, 'deadline'],
    // The sender probably means "in 3600 seconds", but as a Unix time this is in 1970.
    [{ intent: 'translate', deadline: 3600 }, 'deadline'],
    ['{\n  "intent": "translate",\n}', 'body'],
    ['{"intent":"translate"}{"intent":"translate"}', 'body'],
    ['{"intent":"translate"}\n{"intent":', '1'],
    // These keys exceed the length limit once they are prefixed with the client's name.
    [{ intent: 'translate', idempotency_key: 'k'.repeat(510) }, 'idempotency_key'],
    [{ intent: 'translate', task_id: 'k'.repeat(510) }, 'idempotency_key'],
    // API clients may not reference stored payloads, which could belong to someone else.
    [
      { intent: 'translate', ref: `claim:${'0'.repeat(8)}-0000-4000-8000-${'0'.repeat(12)}` },
      'ref',
    ],
    [{ intent: 'translate', data_claim: 'claim:x' }, 'ref'],
  ];
  for (const [body, field] of wrong) {
    expect(await post(body)).toMatchObject({
      status: 400,
      json: { error: 'invalid_input', field },
    });
  }
  expect((await post('{\n  "intent": "translate",\n}')).json.message).toContain('lines 2 and 3');
  const latin = Buffer.from('{"intent":"translate","idempotency_key":"ä"}', 'latin1');
  expect(await post(latin)).toMatchObject({ status: 400, json: { field: 'body' } });
  const packed = { headers: { 'content-encoding': 'gzip' } };
  expect(await post(gzipSync(latin), packed)).toMatchObject({ status: 415 });
  expect(await post(SUMMARIZE, { key: 'wrong' })).toMatchObject({ status: 401 });
  expect(await post(SUMMARIZE, { queue: 'other' })).toMatchObject({ status: 403 });
  expect(await post(SUMMARIZE, { queue: 'constructor' })).toMatchObject({ status: 404 });
  expect(await post('x'.repeat(5_000_000))).toMatchObject({ status: 413 });
  expect(await post(Array.from({ length: 1001 }, () => SUMMARIZE))).toMatchObject({ status: 413 });
  expect((await world.plain.depth('work')).ready).toBe(0);
});

test('a misspelt field is passed through with a warning, or rejected if the queue is configured as strict', async () => {
  await world.plain.declare('work');
  await (await world.consume({ queue: 'other' })).close();
  await start({
    queues: { work: {}, other: { strict: true } },
    clients: { desk: { key_env: 'DESK_KEY' } },
  });
  const desk = { key: DESK_KEY };
  const misspelt = { intent: 'a', Deadline: '2020-01-01T00:00:00Z', priority: 5, colour: 'red' };
  expect(await post(misspelt, desk)).toMatchObject({
    status: 202,
    json: {
      warnings: [
        '"Deadline" is not a task field: did you mean "deadline"?',
        '"priority" has no effect on this queue',
      ],
    },
  });
  const [passedOn] = await world.plain.take('work', 1);
  expect(passedOn?.body).toMatchObject(misspelt);

  const strict = { ...desk, queue: 'other' };
  const refused: [object, string][] = [
    [misspelt, 'deadline'],
    [{ intent: 'a', 'task_id ': 'order-7' }, 'task_id'],
    [{ intent: 'a', notBefore: '2030-01-31T08:00:00Z' }, 'not_before'],
    [{ intent: 'a', delay: 'soon' }, 'delay'],
    [{ intent: 'a', not_before: '2130-01-31T08:00:00Z' }, 'not_before'],
    [{ intent: 'a', priority: 256 }, 'priority'],
    [{ intent: 'a', priority: 'high' }, 'priority'],
  ];
  for (const [body, field] of refused) {
    expect(await post(body, strict)).toMatchObject({ status: 400, json: { field } });
  }
  const later = { intent: 'a ', delay: '0,1 s', not_before: 1e9, priority: '5', colour: 'red' };
  const sentAt = Date.now();
  expect((await post(later, strict)).json).not.toHaveProperty('warnings');
  const [arrived] = await world.plain.take('other', 1);
  expect(Date.now() - sentAt).toBeGreaterThanOrEqual(100);
  expect(arrived?.properties.priority).toBe(5);
  expect(arrived?.body).toEqual({ intent: 'a', colour: 'red', task_id: expect.any(String) });
});

test('a task for a full or missing queue is rejected with 503 and Retry-After', async () => {
  await start({ ...SETTINGS, queues: { work: { max_length: 2 }, other: {} } });
  expect(await post(SUMMARIZE)).toMatchObject({ status: 503, json: { error: 'not_found' } });
  await world.plain.declare('work');
  const answers = [await post(SUMMARIZE), await post(SUMMARIZE), await post(SUMMARIZE)];
  expect(answers.map(({ status }) => status)).toEqual([202, 202, 503]);
  expect(answers[2]?.json.error).toBe('queue_full');
  expect(Number(answers[2]?.headers.get('retry-after'))).toBeGreaterThan(0);
  expect(logged.join()).toContain('"work"');
});

test('the responses of the HTTP API match its OpenAPI document', async () => {
  await (await world.consume({})).close();
  const url = { $defs: { url: { type: 'string', pattern: '^https:' } } };
  const pair = { type: 'array', items: [{ $ref: '#/$defs/url' }, { type: 'integer' }] };
  const crawl = { ...url, required: ['page'], properties: { page: pair } };
  const queues = { ...SETTINGS.queues, work: { intents: { crawl, any: {} } } };
  const { url: base } = await start({ ...SETTINGS, queues });
  const described = await fetch(`${base}/openapi.json`, {
    headers: { authorization: `Bearer ${KEY}` },
  });
  const ajv = new Ajv2020({ strict: false, validateFormats: false });
  ajv.addSchema((await described.json()) as object, 'api');
  const schemaAt = (...path: (string | number)[]) => {
    const names = path.map((name) => encodeURIComponent(String(name).replaceAll('/', '~1')));
    return ajv.compile({ $ref: `api#/paths/${names.join('/')}` });
  };
  const JSON_SCHEMA = ['content', 'application/json', 'schema'] as const;
  const isAnswer = (
    path: string,
    method: string,
    { status, json }: Pick<Answer, 'status' | 'json'>,
  ) => schemaAt(path, method, 'responses', status, ...JSON_SCHEMA)(json);

  const good = { intent: 'crawl', data: { page: ['https://example.com', 1] } };
  const wrong = { intent: 'crawl', data: { page: ['http://example.com', 1] } };
  const isTask = schemaAt('/tasks/work', 'post', 'requestBody', ...JSON_SCHEMA);
  const bodies = [good, [good, { intent: 'any' }], wrong, { intent: 'crawl' }, { intent: 'other' }];
  expect(bodies.map((body) => isTask(body))).toEqual([true, true, false, false, false]);

  const lines = { headers: { 'content-type': 'application/x-ndjson' } };
  const line = JSON.stringify(good);
  const answers = [
    ...[
      await post(good),
      await post([good]),
      await post(line, lines),
      await post(`${line}\n${line}`, lines),
    ],
    ...[
      await post(wrong),
      await post(good, { key: 'wrong' }),
      await post(good, { queue: 'other' }),
    ],
    ...[await post(good, { queue: 'none' }), await post('x'.repeat(5_000_000))],
    await post(good, { headers: { 'content-encoding': 'gzip' } }),
  ];
  expect(answers.map(({ status }) => status)).toEqual([
    ...[202, 202, 202, 202, 400, 401, 403, 404, 413, 415],
  ]);
  expect(answers.filter((each) => !isAnswer('/tasks/work', 'post', each))).toEqual([]);
  // The response to a single NDJSON line has both shapes: the fields of one task, and a `tasks` list with one entry.
  const { task_id, status_url, tasks } = answers[2]?.json ?? {};
  expect(tasks).toEqual([{ task_id, status_url }]);

  const { settled } = await world.consume({});
  await settled(5);
  const used = { used_calls: 1, used_unmetered: '{"OpenAI":1}' };
  const usage = { calls: 1, cost_usd: 0, unmetered_nodes: ['OpenAI'] };
  for (const task of await world.keys.tasks()) await world.keys.client.hset(task, used);
  for (const address of [status_url, `${status_url}x`]) {
    const answer = await fetch(String(address));
    const told = { status: answer.status, json: (await answer.json()) as Answer['json'] };
    expect(isAnswer('/tasks/{address}', 'get', told)).toBe(true);
    if (answer.ok) expect(told.json).toMatchObject({ usage });
  }
});

test('the server warns at startup about an intent schema that validates nothing, unless the schema is {}', async () => {
  const intents = { weather: { city: 'Berlin' }, any: {} };
  await start({ ...SETTINGS, queues: { work: { intents } } });
  expect(logged).toEqual([expect.stringMatching(/^queues.work.intents.weather checks nothing/)]);
});

test('the server provides request metrics and a separate OpenAPI document for each client', async () => {
  await world.plain.declare('work');
  const { url, metricsUrl = '' } = await start();
  const description = async (key?: string) => {
    const headers = key === undefined ? undefined : { authorization: `Bearer ${key}` };
    const answer = await (await fetch(`${url}/openapi.json`, { headers })).json();
    return answer as { paths: object; components: { schemas: object } };
  };
  const paths = async (key?: string) => (await description(key)).paths;
  const { schemas } = (await description(KEY)).components;
  expect(schemas).toMatchObject({ Data1: SETTINGS.queues.work.intents.summarize });
  const status = '/tasks/{address}';
  expect(Object.keys(await paths(KEY))).toEqual(['/tasks/work', status]);
  expect(Object.keys(await paths(DESK_KEY))).toEqual(['/tasks/work', '/tasks/other', status]);
  expect([await paths(), await paths('wrong')].map(Object.keys)).toEqual([[status], [status]]);
  await post(SUMMARIZE);
  await post({});
  const metrics = await (await fetch(metricsUrl)).text();
  expect(metrics).toContain('agent_swarm_http_requests_total{method="POST",status="400"} 1');
  expect(metrics).toContain('agent_swarm_http_tasks_accepted_total{} 1');
  expect(metrics).toContain('agent_swarm_source_up{source="rabbitmq"} 1');
});

test('an API key can be rotated without a restart', async () => {
  await world.plain.declare('work');
  const folder = await mkdtemp(join(tmpdir(), 'keys-'));
  const file = join(folder, 'shop');
  const [old, next] = ['old', 'new'].map((name) => `${name}-${KEY}`) as [string, string];
  const clients = { shop: { key_file: file }, desk: { key_env: 'DESK_KEY' } };
  const send = async (key: string) => (await post(SUMMARIZE, { key })).status;
  try {
    await writeFile(file, `${old}\n${DESK_KEY}\n`);
    await start({ ...SETTINGS, clients });
    expect(logged).toEqual([expect.stringContaining('has the API key of "desk"')]);
    expect([await send(old), await send(next)]).toEqual([202, 401]);
    await writeFile(file, `${old}\n${next}\n`);
    await eventually(async () => expect(await send(next)).toBe(202));
    expect(await send(old)).toBe(202);
    await writeFile(file, next);
    await eventually(async () => expect(await send(old)).toBe(401));
  } finally {
    await rm(folder, { recursive: true });
  }
  const both = { 'a/b': { key_env: 'SHOP_KEY' }, 'a%2Fb': { key_env: 'DESK_KEY' } };
  await expect(start({ ...SETTINGS, clients: both })).rejects.toThrow('share its tasks with "a/b"');
  const none = { ...SETTINGS, clients: { shop: {} } };
  await expect(start(none)).rejects.toThrow('needs key_env or key_file');
});

test('the server keeps accepting tasks despite stalled or malformed connections and 2,000 wrong API keys', async () => {
  const { settled } = await world.consume({});
  const { url } = await start();
  const { port } = new URL(url);
  const head = `POST /tasks/work HTTP/1.1\r\nhost: x\r\nauthorization: Bearer ${KEY}\r\n`;
  const sockets = Array.from({ length: 300 }, (_, at) => {
    const socket = connect(Number(port), '127.0.0.1');
    socket.on('error', () => undefined);
    const starts = [
      '',
      'POST /ta',
      `${head}content-length: 900\r\n\r\n{"int`,
      `${head}content-length: -5\r\n\r\n`,
    ];
    socket.write(starts[at % starts.length] ?? '');
    return socket;
  });
  let refused = 0;
  const guess = async (count: number) => {
    for (let at = 0; at < count; at += 1) {
      const { status } = await post(SUMMARIZE, { key: `guess-${randomUUID()}` });
      if (status === 401) refused += 1;
    }
  };
  const guessing = Promise.all(Array.from({ length: 50 }, () => guess(40)));
  expect(await post(SUMMARIZE)).toMatchObject({ status: 202 });
  await guessing;
  expect(refused).toBe(2000);
  expect(await post(SUMMARIZE)).toMatchObject({ status: 202 });
  await settled(2);
  sockets.forEach((socket) => socket.destroy());
});

test('on shutdown, the server finishes a request that is already in progress', async () => {
  await world.plain.declare('work');
  const { url } = await start();
  const body = JSON.stringify(SUMMARIZE);
  const headers = { authorization: `Bearer ${KEY}`, 'content-length': body.length };
  const begun = request(`${url}/tasks/work`, { method: 'POST', headers });
  const answered = new Promise<number | undefined>((resolve, reject) => {
    begun.on('response', (answer) => resolve(answer.statusCode));
    begun.on('error', reject);
  });
  begun.write(body.slice(0, 5));
  // Complete a second request on the same port, to be sure that the server has accepted the first.
  await post(SUMMARIZE);
  const closed = server?.close();
  await expect(fetch(url)).rejects.toThrow();
  begun.end(body.slice(5));
  expect(await answered).toBe(202);
  await closed;
  server = undefined;
  await world.plain.waitForDepth('work', 2);
});
