import { recognizeApi } from '../../../src/metering/providerApis';
import { isProviderHost } from '../../../src/metering/providerHosts';

const post = (path: string) => recognizeApi('post', new URL(`https://user:secret@host${path}`));

test.each([
  ['/v1/chat/completions', 'text', '/v1', undefined],
  ['/api/v1/chat/completions/?key=secret', 'text', '/api/v1', undefined],
  ['/v1/completions', 'text', '/v1', undefined],
  ['/v1/responses', 'text', '/v1', undefined],
  ['/v1/messages', 'text', '/v1', undefined],
  ['/api/chat', 'text', '', undefined],
  ['/files/v1/chat/completions', 'text', '/files/v1', undefined],
  ['/openai/deployments/mine/chat/completions', 'text', '/openai/deployments/mine', 'mine'],
  ['/v1beta/models/gemini:generateContent', 'text', '/v1beta/models/gemini', 'gemini'],
  ['/v1/models/gemini%3AstreamGenerateContent', 'text', '/v1/models/gemini', 'gemini'],
  ['/v1/models/gecko:batchEmbedContents', 'embeddings', '/v1/models/gecko', 'gecko'],
  ['/v1/embeddings', 'embeddings', '/v1', undefined],
  ['/api/v1/embeddings', 'embeddings', '/api/v1', undefined],
  ['/v1/images/edits', 'images', '/v1', undefined],
  ['/v1/audio/transcriptions', 'other', '/v1', undefined],
  ['/v1/videos', 'other', '/v1', undefined],
  ['/v1/models/veo:predictLongRunning', 'other', '/v1/models/veo', 'veo'],
  ['/v2/rerank', 'other', '/v2', undefined],
  ['/v1/threads/runs', 'other', '/v1', undefined],
  ['/v1/threads/t/runs', 'other', '/v1', undefined],
  ['/v1/messages/batches', 'other', '/v1/messages', undefined],
])('a POST to %s is a paid request of the kind %s', (path, kind, base, model) => {
  expect(post(path)).toMatchObject({ kind, baseUrl: `https://host${base}`, model });
});

test.each([
  '/v1/files',
  '/upload/v1beta/files',
  '/v1/messages/count_tokens',
  '/v1/responses/input_tokens',
  '/v1beta/models/gemini:countTokens',
  '/v1/threads',
  '/v1/threads/t/messages',
  '/v1/threads/t/runs/r/cancel',
  '/v1/vector_stores/v/file_batches',
  '/v1/conversations',
  '/v1/moderations',
])('a POST to %s is free', (path) => {
  expect(post(path)).toBe('free');
});

test('polling is free, and a POST to an unknown path may be billed', () => {
  expect(recognizeApi('GET', new URL('https://host/v1/responses'))).toBe('free');
  expect(post('/v1/fine_tuning/jobs')).toBe('unknown');
  expect(post('/upload/v1beta/fileSearchStores/s:uploadToFileSearchStore')).toBe('unknown');
  expect(recognizeApi('POST', new URL('https://api.mistral.ai/v1/conversations'))).toBe('unknown');
});

test.each([
  ['API.OpenAI.com.', true],
  ['eu.api.openai.com', true],
  ['mine.openai.azure.com', true],
  ['europe-west4-aiplatform.googleapis.com', true],
  ['api.openai.com.example.org', false],
  ['sheets.googleapis.com', false],
  ['management.azure.com', false],
])('whether %s is the host of a provider is %s', (host, expected) => {
  expect(isProviderHost(host)).toBe(expected);
});
