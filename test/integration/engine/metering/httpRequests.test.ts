import { type IncomingMessage, request as httpRequest } from 'node:http';
import { Readable } from 'node:stream';
import { json, text } from 'node:stream/consumers';

import type { IExecuteFunctions, NodeOutput } from 'n8n-workflow';

import { httpAdapter } from '../../../../nodes/lib/metering/http/adapter';
import { listenOnLoopback, sendJson } from '../../../support/process/loopback';
import { type MeterSetup, startMeteredTask } from '../../../support/engine/meteredTask';
import { useServers } from '../../../support/engine/world';

/* n8n's HTTP request helpers are mocked in this file, so nothing is sent to the providers' hosts. */

const world = useServers();

const HTTP = 'n8n-nodes-base.httpRequest';
const VENDOR = '@n8n/n8n-nodes-langchain.openAi';
const API = 'https://api.openai.com/v1';
const CHAT = {
  choices: [{ message: { content: 'Hello' }, finish_reason: 'stop' }],
  usage: { prompt_tokens: 1000, completion_tokens: 100 },
};
const BODY = { model: 'gpt-5', max_tokens: 100, messages: [{ role: 'user', content: 'Hi' }] };
const post = (path = '/chat/completions', body: object = BODY, more = {}) => ({
  ...{ method: 'POST', uri: API + path, body, json: true },
  ...more,
});
const STREAMED = { useStream: true, resolveWithFullResponse: true, simple: false };
const streamed = (body: object, statusCode = 200, headers = {}) => ({
  ...{ statusCode, headers: { 'content-type': 'application/json', ...headers } },
  body: Readable.from([Buffer.from(JSON.stringify(body))], { objectMode: false }),
});

type Request = (options: object) => Promise<unknown>;
interface Helpers {
  request: Request;
  requestOAuth2(type: string, options: object): Promise<unknown>;
  requestWithAuthentication(
    type: string,
    options: object,
    more: undefined,
    item: number,
  ): Promise<unknown>;
}
interface Setup extends MeterSetup {
  readonly type?: string;
  readonly parameters?: object;
  readonly credentialOf?: (item: number) => object;
}

async function startTask() {
  const task = await startMeteredTask(world);
  const sent: unknown[] = [];

  /**
   * Runs a mock node under the HTTP metering adapter. `act` is the node's code, and `respond` returns the response to
   * the nth request.
   */
  async function run(
    respond: (nth: number) => unknown,
    act: (request: Request, helpers: Helpers) => Promise<unknown>,
    { type = HTTP, parameters = {}, credentialOf = () => ({}), ...setup }: Setup = {},
  ) {
    const node = { id: 'n', name: 'Node', type, typeVersion: 1, parameters };
    const helpers: Helpers = {
      request: async (options) => await respond(sent.push(options)),
      requestOAuth2: (_type, options) => request(options),
      requestWithAuthentication: async (_type, options) => await respond(sent.push(options)),
    };
    const context = {
      ...task.execution(),
      helpers,
      getNode: () => node,
      getCredentials: async (_type: string, item = 0) => credentialOf(item),
    } as unknown as IExecuteFunctions;
    const request: Request = (options) => helpers.request(options);
    let result: unknown;
    await httpAdapter.execute?.(task.meter(setup), context, async (): Promise<NodeOutput> => {
      result = await act(request, helpers);
      return [[{ json: {} }]];
    });
    return result;
  }

  return { ...task, run, sent };
}

test('a retried task reuses cached JSON, text and streamed responses without being billed again', async () => {
  const task = await startTask();
  const attempt = () =>
    task.run(
      (nth) => [CHAT, JSON.stringify(CHAT), streamed(CHAT)][nth - 1],
      async (request, helpers): Promise<unknown[]> => [
        await helpers.requestOAuth2('oAuth2Api', post()),
        await request(post(undefined, BODY, { json: false })),
        await text(((await request(post(undefined, BODY, STREAMED))) as { body: Readable }).body),
      ],
    );
  const first = await attempt();
  await task.retry();
  expect(await attempt()).toEqual(first);
  expect(task.sent).toHaveLength(3);
  expect(await task.usage()).toMatchObject({ calls: 3, input_tokens: 3000, cost_usd: 0.00675 });
});

test('a retry reuses a response only for the credential of its item, and only if that can be read', async () => {
  const task = await startTask();
  const attempt = async (...customers: string[]) => {
    const credentialOf = (item: number) => {
      if (!customers[item]) throw new Error('The database is unavailable');
      return { apiKey: 'k', headerValue: customers[item] };
    };
    const responses = await task.run(
      (id) => ({ ...CHAT, id }),
      async (_request, helpers) => [
        await helpers.requestWithAuthentication('openAiApi', post(), undefined, 0),
        await helpers.requestWithAuthentication('openAiApi', post(), undefined, 1),
      ],
      { credentialOf },
    );
    await task.retry();
    return (responses as { id: number }[]).map(({ id }) => id);
  };
  expect(await attempt('Alice', 'Bob')).toEqual([1, 2]);
  expect(await attempt('Bob', 'Carol')).toEqual([2, 3]);
  expect([await attempt('Alice'), await attempt('Alice')]).toEqual([
    [1, 4],
    [1, 5],
  ]);
});

test('a JSON response with another content type is requested again, because the node would parse a cached one', async () => {
  const task = await startTask();
  const attempt = () =>
    task.run(
      () => streamed(CHAT, 200, { 'content-type': 'text/plain' }),
      (request) => request(post(undefined, BODY, STREAMED)),
    );
  await attempt();
  await task.retry();
  expect(await attempt()).toMatchObject({ headers: { 'content-type': 'text/plain' } });
});

test('with Reuse Responses off, the next attempt sends its request again', async () => {
  const task = await startTask();
  const attempt = () =>
    task.run(
      () => CHAT,
      (request) => request(post()),
      { plan: { reusesResponses: false } },
    );
  await attempt();
  await task.retry();
  await attempt();
  expect(task.sent).toHaveLength(2);
});

test('the budget is enforced even if the node ignores errors and never reads its response streams', async () => {
  const task = await startTask();
  const running = task.run(
    () => streamed(CHAT),
    (request) =>
      Promise.allSettled([1, 2, 3, 4].map(() => request(post(undefined, BODY, STREAMED)))),
    { perTask: 0.25, plan: { prices: [{ model: 'gpt-5', input: 0, output: 1000 }] } },
  );
  await expect(running).rejects.toThrow('Max Cost per Task');
  expect(task.sent).toHaveLength(2);
  expect(task.marked()).toBe(1);
});

test('an HTTP 429 is retried even with the Never Error option, unless the request body is a stream', async () => {
  const task = await startTask();
  const upload = {
    ...STREAMED,
    formData: { model: 'whisper-1', file: { value: Readable.from([]) } },
  };
  const responses = await task.run(
    (nth) => (nth === 2 ? streamed(CHAT) : streamed({}, 429, { 'retry-after-ms': '20' })),
    async (request) => [
      await request(post(undefined, BODY, STREAMED)),
      await request(post('/audio/transcriptions', {}, upload)),
    ],
  );
  expect(responses).toMatchObject([{ statusCode: 200 }, { statusCode: 429 }]);
  expect(task.sent).toHaveLength(3);
});

test('if Retry-After exceeds Max Wait, the node\'s own error is replaced with a "try again" error', async () => {
  const task = await startTask();
  const running = task.run(
    () => streamed({}, 429, { 'retry-after': '50' }),
    (request) => request(post(undefined, BODY, STREAMED)).catch(() => Promise.reject(new Error())),
    { plan: { maxMs: 10_000 } },
  );
  await expect(running).rejects.toThrow(/HTTP 429, try again in \d+ s/);
});

test('stopping a task aborts its in-flight request and fails the node, which sends no further requests', async () => {
  const task = await startTask();
  const running = task.run(
    () => task.stop().then(() => new Promise(() => undefined)),
    (request) => request(post()).catch(() => request(post()).catch(() => undefined)),
  );
  await expect(running).rejects.toThrow('This task was stopped');
  expect(task.sent).toHaveLength(1);
});

test('media and batch requests run under a budget, but are priced only if their responses report token usage', async () => {
  const task = await startTask();
  const usage = { input_tokens: 10, output_tokens: 1000 };
  await task.run(
    (nth) => [Buffer.from('sound'), { id: 'b' }, { data: [] }, { data: [], usage }][nth - 1],
    async (request) => {
      await request(post('/audio/speech', { model: 'gpt-4o-mini-tts', input: 'Hello' }));
      await request(post('/batches', {}));
      await request(post('/images/generations', { model: 'dall-e-3' }));
      await request(post('/images/generations', { model: 'gpt-image-1' }));
    },
    { perTask: 5 },
  );
  expect(await task.usage()).toMatchObject({
    ...{ calls: 4, unpriced_calls: 3, input_tokens: 10, output_tokens: 1000 },
    cost_usd: 0.04005,
  });
});

test('an OpenAI request in background mode is billed with the usage from its final poll', async () => {
  const task = await startTask();
  const statuses = ['queued', 'in_progress', 'completed'];
  await task.run(
    (nth) => ({ id: 'r', status: statuses[nth - 1], usage: nth === 3 ? CHAT.usage : null }),
    async (request) => {
      await request(post('/responses', { model: 'gpt-5', input: 'Hi', background: true }));
      await request({ uri: `${API}/responses/r` });
      await request({ uri: `${API}/responses/r` });
    },
    { type: VENDOR },
  );
  expect(await task.usage()).toMatchObject({ calls: 1, cost_usd: 0.00225 });
});

test('a background request of HTTP Request fills a budget with its reservation, which is marked as an estimate', async () => {
  const task = await startTask();
  await task.run(
    () => ({ id: 'r', status: 'in_progress', usage: { input_tokens: 5, output_tokens: 0 } }),
    (request) => request(post('/responses', { model: 'gpt-5', input: 'Hi', background: true })),
    { perTask: 5 },
  );
  expect(await task.usage()).toMatchObject({
    calls: 1,
    is_estimated: true,
    cost_usd: expect.closeTo(0.164, 3),
  });
});

const sse = (...events: object[]) =>
  events.map((one) => `data: ${JSON.stringify(one)}\n\n`).join('');
const LIMITED = { code: 'rate_limit_exceeded', message: 'Please try again in 20ms.' };

test.each([
  ['a single body', JSON.stringify({ status: 'failed', error: LIMITED })],
  ['a failed response', sse({ type: 'response.failed', response: { error: LIMITED } })],
  ['an error event of Responses', sse({ type: 'error', ...LIMITED })],
  ['an error event of Messages', sse({ type: 'error', error: LIMITED })],
  ['an error event of Interactions', sse({ event_type: 'error', error: LIMITED })],
  ['a choice of a chunk', sse({ choices: [{ error: { ...LIMITED, code: 429 } }] })],
  ["Gemini's array", JSON.stringify([{ candidates: [] }, { error: { ...LIMITED, code: 429 } }])],
])(
  'a rate limit error with the status 200 in %s is free, and the request is resent',
  async (_where, failed) => {
    const task = await startTask();
    const response = await task.run(
      (nth) => (nth === 1 ? failed : { ...CHAT, error: {} }),
      (request) => request(post()),
      { perTask: 5 },
    );
    expect(response).toMatchObject(CHAT);
    expect(await task.usage()).toMatchObject({ calls: 2, cost_usd: 0.00225 });
  },
);

test('a stream that ends with an overload is charged the usage that it has reported, and blocks the rate limit', async () => {
  const task = await startTask();
  const stream = sse(
    { type: 'message_start', message: { usage: CHAT.usage } },
    { type: 'error', error: { type: 'overloaded_error', message: 'Try again in 50s.' } },
  );
  const send = () =>
    task.run(
      () => stream,
      (request) => request(post()),
      { plan: { maxMs: 5000 } },
    );
  expect(await send()).toBe(stream);
  await expect(send()).rejects.toThrow(/try again in \d+ s/);
  expect(await task.usage()).toMatchObject({ calls: 1, cost_usd: 0.00225, is_estimated: true });
});

test('a node run is marked as metered only if all of its potentially paid requests were counted', async () => {
  const task = await startTask();
  const isMarked = async (act: (request: Request) => Promise<unknown>, setup?: Setup) => {
    const before = task.marked();
    await task.run(() => CHAT, act, setup).catch(() => undefined);
    return task.marked() > before;
  };
  const fail = () => Promise.reject(new Error('A parameter is invalid'));
  const assistant = { type: VENDOR, parameters: { resource: 'assistant', operation: 'message' } };
  const elsewhere = { ...post(), uri: 'https://example.org/v1/orders' };
  expect(await isMarked((request) => request(elsewhere))).toBe(true);
  expect(await isMarked((request) => request(post('/files')), { type: VENDOR })).toBe(true);
  expect(await isMarked(fail, { type: VENDOR })).toBe(true);
  expect(await isMarked(fail, assistant)).toBe(false);
  expect(await isMarked(async () => undefined, { type: VENDOR })).toBe(false);
  const tuning = { parameters: { method: 'POST', url: `${API}/fine_tuning/jobs` } };
  expect(await isMarked((request) => request(post('/fine_tuning/jobs')), tuning)).toBe(false);
  expect(await task.usage()).toBeUndefined();
});

// prettier-ignore
test.each<[path: string, body: object, isLlm: boolean]>([
  ['/v1/chat/completions', {}, true],
  ['/v1/messages', BODY, true],
  ['/v1/responses', { model: 'm', input: 'Hi' }, true],
  ['/openai/deployments/m/embeddings', { input: 'Hi' }, true],
  ['/v1/audio/transcriptions', { model: 'm' }, true],
  ['/v21.0/1/messages', { messaging_product: 'whatsapp', to: '1', text: { body: 'Hi' } }, false],
  ['/channels/1/messages', { content: 'Hi', model: 'Golf' }, false],
  ['/sms/messages', { messages: [{ to: '1', text: 'Hi' }] }, false],
  ['/surveys/1/responses', { input: 'Yes' }, false],
  ['/cars', BODY, false],
])('a POST to %s at an unknown host with the body %j is sent unchanged, and counts as unmetered: %s', async (path, body, isLlm) => {
  const task = await startTask();
  const options = { ...post('', body), uri: `https://example.org${path}` };
  expect(await task.run(() => CHAT, (request) => request(options))).toBe(CHAT);
  expect(task.sent[0]).toBe(options);
  expect([task.marked(), await task.usage()]).toEqual([isLlm ? 0 : 1, undefined]);
});

test('the Custom Model Endpoint node is metered at any host', async () => {
  const task = await startTask();
  const type = '@n8n/n8n-nodes-langchain.customModelEndpoint';
  const options = { ...post(), uri: 'https://gateway.example/v1/chat/completions' };
  await task.run(
    () => CHAT,
    (request) => request(options),
    { type },
  );
  expect(await task.usage()).toMatchObject({ calls: 1, cost_usd: 0.00225 });
});

test('a redirected request is billed with the usage of the final response', async () => {
  const server = await listenOnLoopback(async ({ url }, response) =>
    url === '/moved' ? sendJson(response, 200, CHAT) : sendJson(response, 308, {}),
  );
  const send = (path: string) =>
    new Promise<IncomingMessage>((resolve) => httpRequest(server.url + path, resolve).end());
  const task = await startTask();
  await task
    .run(
      async () => {
        await json(await send('/v1/chat/completions'));
        return await json(await send('/moved'));
      },
      (request) => request(post()),
    )
    .finally(() => server.stop());
  expect(await task.usage()).toMatchObject({ calls: 1, input_tokens: 1000, cost_usd: 0.00225 });
});

test('an exhausted budget rejects an embedding request even if its input tokens cannot be estimated', async () => {
  const task = await startTask();
  const running = task.run(
    () => ({ embeddings: [[1]], usage: { total_tokens: 1000 } }),
    async (request) => {
      const embed = () => request(post('/embeddings', { model: 'e', images: ['data:'] }));
      return [await embed(), await embed()];
    },
    { perTask: 0.5, plan: { prices: [{ model: 'e', input: 1000, output: 0 }] } },
  );
  await expect(running).rejects.toThrow('Max Cost per Task');
  expect(task.sent).toHaveLength(1);
});

test('a retry resends an embedding request whose earlier response contained no vectors', async () => {
  const task = await startTask();
  const attempt = () =>
    task.run(
      (nth) => ({ data: nth === 1 ? [] : [{ embedding: [nth] }] }),
      (request) => request(post('/embeddings', { model: 'e', input: 'a' })),
    );
  await attempt();
  await task.retry();
  expect(await attempt()).toEqual({ data: [{ embedding: [2] }] });
  await task.retry();
  expect(await attempt()).toEqual({ data: [{ embedding: [2] }] });
});

test('a request to an unknown provider endpoint is recorded as unpriced if its URL comes from an expression', async () => {
  const task = await startTask();
  await task.run(
    () => ({ id: 'job' }),
    (request) => request(post('/fine_tuning/jobs', { model: 'gpt-5' })),
    { parameters: { method: 'POST', url: '={{ $json.url }}' } },
  );
  expect(await task.usage()).toMatchObject({ calls: 1, unpriced_calls: 1, cost_usd: null });
});

test('a video request is recorded as unpriced, is never cached, and is rejected once the budget is exhausted', async () => {
  const task = await startTask();
  const video = { ...post('', { prompt: 'A cat' }), uri: 'https://queue.fal.run/fal-ai/veo3' };
  const setup = { perTask: 0.5, plan: { prices: [{ model: 'gpt-5', input: 1000, output: 0 }] } };
  const send = (options: object, response: object) =>
    task.run(
      () => response,
      (request) => request(options),
      setup,
    );
  await send(video, { request_id: 'first' });
  await task.retry();
  expect(await send(video, { request_id: 'second' })).toEqual({ request_id: 'second' });
  await send(post(), CHAT);
  await expect(send(video, {})).rejects.toThrow('Max Cost per Task');
  expect(task.sent).toHaveLength(3);
  expect(await task.usage()).toMatchObject({ calls: 3, unpriced_calls: 2, cost_usd: 1 });
});

test("a 429 for one of a speech provider's API keys does not block another key", async () => {
  const task = await startTask();
  const speak = (key: string, response: object) => {
    const uri = 'https://api.elevenlabs.io/v1/text-to-speech/voice';
    const options = post('', { text: 'Hi' }, { ...STREAMED, uri, headers: { 'xi-api-key': key } });
    return task.run(
      () => response,
      (request) => request(options),
      { plan: { maxMs: 5000 } },
    );
  };
  await expect(speak('a', streamed({}, 429, { 'retry-after': '50' }))).rejects.toThrow('HTTP 429');
  expect(await speak('b', streamed({}))).toMatchObject({ statusCode: 200 });
});

test('a Bedrock request is priced from the token counts in its response', async () => {
  const task = await startTask();
  const uri =
    'https://bedrock-runtime.us-east-1.amazonaws.com/model/amazon.nova-pro-v1%3A0/converse';
  await task.run(
    () => ({ usage: { inputTokens: 1000, outputTokens: 100, totalTokens: 1100 } }),
    (request) => request(post('', { messages: [] }, { uri })),
  );
  // $0.80 per million input tokens, and $3.20 per million output tokens.
  expect(await task.usage()).toMatchObject({ calls: 1, input_tokens: 1000, cost_usd: 0.00112 });
});
