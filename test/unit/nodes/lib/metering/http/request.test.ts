import { constants } from 'node:buffer';

import type { INode } from 'n8n-workflow';

import { limitName } from '../../../../../../nodes/lib/langchain/modelIdentity';
import { endpointOf, type RequestTarget } from '../../../../../../nodes/lib/metering/http/endpoint';
import { readApiRequest } from '../../../../../../nodes/lib/metering/http/request';
import { type PaidApi, recognizeApi } from '../../../../../../src';

const OPENAI = 'https://api.openai.com/v1/responses';
const CHAT = 'https://api.openai.com/v1/chat/completions';
const GEMINI = 'https://generativelanguage.googleapis.com/v1beta/models/flash:generateContent';

function targetOf(address: string, options: object): RequestTarget {
  const url = new URL(address);
  const api = recognizeApi('POST', url) as PaidApi;
  return { api, url, options: { ...options }, credentialType: undefined, credential: {} };
}

const HTTP = 'n8n-nodes-base.httpRequest';
const read = (body: unknown, address = CHAT, options = {}, node = {}) =>
  readApiRequest(
    targetOf(address, { body, ...options }),
    { charsPerToken: 4, maxOutputTokens: 500 },
    { node: { type: HTTP, parameters: {}, ...node } as INode, credential: {} },
  );

test.each([
  ['openai', OPENAI, { headers: { Authorization: 'Bearer k' } }],
  ['anthropic', 'https://api.anthropic.com/v1/messages', { headers: { 'X-Api-Key': 'k' } }],
  ['gcp.gemini', `${GEMINI}?key=k`, {}],
  ['gcp.gemini', GEMINI, { qs: { key: 'k' } }],
  ['gcp.gemini', GEMINI, { headers: { 'x-goog-api-key': 'k' } }],
  [
    'mistral_ai',
    'https://api.mistral.ai/v1/embeddings',
    { headers: { authorization: 'bearer k' } },
  ],
  ['openai_compatible', 'https://openrouter.ai/api/v1/responses', { qs: { key: 'k' } }],
])(
  'the API key selects the rate limit for provider %s, given the URL %s and the request options %j',
  (provider, address, options) => {
    const endpoint = endpointOf(targetOf(address, options));
    expect(endpoint.rateLimitOf('m')).toBe(limitName(provider, 'm', 'k', ''));
  },
);

test('a request body gets the same token estimate whether it is an object, a string or a Buffer', () => {
  const body = { model: 'm', instructions: 'a'.repeat(40), input: 'b'.repeat(40) };
  for (const given of [body, JSON.stringify(body), Buffer.from(JSON.stringify(body))]) {
    expect(read(given).request).toMatchObject({ model: 'm', input: 20, output: 500 });
  }
});

test('an inline file in a Gemini request is estimated at a fixed number of tokens', () => {
  const parts = [{ inline_data: { mime_type: 'audio/wav', data: 'A'.repeat(1e6) } }];
  const body = { contents: [{ parts }], generationConfig: { maxOutputTokens: 9 } };
  expect(read(body, GEMINI).request).toMatchObject({
    ...{ model: 'flash', input: 1004, maxOutput: 9 },
    inputModalities: ['audio'],
  });
});

test('the token estimate for a Gemini or Cohere embedding request includes both text and images', () => {
  const text = 'a'.repeat(400);
  const parts = [{ text }, { inline_data: { mime_type: 'image/png', data: 'A'.repeat(1e6) } }];
  const batch = GEMINI.replace('generateContent', 'batchEmbedContents');
  expect(read({ requests: [{ content: { parts } }] }, batch).request.input).toBe(1104);
  const inputs = [{ content: [{ type: 'text', text }, { type: 'image_url' }] }];
  expect(read({ model: 'm', inputs }, 'https://api.cohere.com/v2/embed').request.input).toBe(1104);
});

test.each([
  [true, {}],
  [true, { tools: [{ type: 'function' }, { input_schema: {} }, { functionDeclarations: [] }] }],
  [true, { background: false, previous_response_id: null }],
  [true, { model: 'nousresearch/hermes-4-70b' }],
  [false, { model: 'gpt-4o-search-preview' }],
  [false, { model: 'o3-deep-research' }],
  [false, { model: 'jina-deepsearch-v1' }],
  [false, { stream: true }],
  [false, { background: true }],
  [false, { conversation: 'c' }],
  [false, { previous_response_id: 'r' }],
  [false, { prompt: { id: 'p' } }],
  [false, { tools: [{ type: 'mcp' }] }],
  [false, { tools: [{ googleSearch: {} }] }],
  [false, { web_search_options: {} }],
  [false, { model: 'sonar-pro' }],
  [false, { modalities: ['text', 'audio'] }],
])(
  'the check for whether a response may be cached returns %s if the request body contains %j',
  (expected, more) => {
    expect(read({ model: 'm', input: 'a', ...more }).reuse !== undefined).toBe(expected);
  },
);

test.each(['batches', 'threads/t/runs', 'audio/speech', 'images/generations'])(
  'a request to the /v1/%s endpoint is not cached and does not need a known price',
  (path) => {
    const { reuse, request } = read(
      { model: 'm', input: 'a' },
      `https://api.openai.com/v1/${path}`,
    );
    expect([reuse, request.mayBeUnpriced]).toEqual([undefined, true]);
  },
);

test('the cache key depends on the URL, every request option, the body, roles and files', () => {
  const message = (role: string, data = 'a') => ({ role, parts: [{ inlineData: { data } }] });
  const body = { model: 'm', contents: [message('system')] };
  const nameOf = (...given: Parameters<typeof read>) => {
    const { content, responder } = read(...given).reuse ?? {};
    return JSON.stringify([content, responder]);
  };
  const names = [
    nameOf(body),
    nameOf(body, 'https://api.x.ai/v1/chat/completions'),
    ...[
      ...['anthropic-beta', 'Authorization', 'x-api-key'].map((name) => ({
        headers: { [name]: 1 },
      })),
      ...[{ qs: { key: 'k' } }, { auth: { user: 'u' } }, { proxy: 'p' }, { agentOptions: {} }],
    ].map((options) => nameOf(body, CHAT, options)),
    ...['temperature', 'user', 'metadata', 'safety_identifier'].map((name) =>
      nameOf({ ...body, [name]: 1 }),
    ),
    nameOf({ ...body, contents: [message('developer')] }),
    nameOf({ ...body, contents: [message('system', 'b')] }),
  ];
  expect(new Set(names).size).toBe(names.length);
});

test.each<[boolean, string, object, object]>([
  [false, OPENAI, {}, {}],
  [true, OPENAI, { store: false }, {}],
  [false, CHAT, { store: true }, {}],
  [true, OPENAI, { store: true }, { simplify: true }],
  [false, OPENAI, { store: true }, { simplify: false }],
  [false, OPENAI, { store: true }, { simplify: '={{ $json.simple }}' }],
])(
  'it is %s that a request to %s with %j is cached, if the node has the parameters %j',
  (expected, address, body, parameters) => {
    const { reuse } = read({ model: 'm', input: 'a', ...body }, address, {}, { parameters });
    expect(reuse !== undefined).toBe(expected);
  },
);

test.each<[boolean, object, string?]>([
  [true, {}],
  [true, {}, `${HTTP}Tool`],
  [true, { response: { response: { neverError: true, responseFormat: 'json' } } }],
  [true, { pagination: { pagination: { paginationMode: 'off' } } }],
  [false, { response: { response: { fullResponse: true } } }],
  [false, { response: { response: { fullResponse: '={{ $json.full }}' } } }],
  [false, { response: { response: { responseFormat: 'file' } } }],
  [false, { pagination: { pagination: {} } }],
  [false, { fullResponse: true }],
  [false, {}, 'another.node'],
])(
  'it is %s that a request for the full response is cached, if the node has the options %j',
  (expected, options, ...[type = HTTP]) => {
    const [body, node] = [
      { model: 'm', input: 'a' },
      { type, parameters: { options } },
    ];
    const { reuse } = read(body, CHAT, { resolveWithFullResponse: true }, node);
    expect(reuse !== undefined).toBe(expected);
  },
);

test('a binary request body is not decoded, because it may exceed the maximum string length', () => {
  const audio = Buffer.alloc(constants.MAX_STRING_LENGTH + 1);
  expect(read(audio, 'https://api.deepgram.com/v1/listen').request).toMatchObject({
    model: 'listen',
    mayBeUnpriced: true,
  });
});
