import { isProviderHost } from '../../../../src/llm/providers/lookup';
import { recognizeApi } from '../../../../src/llm/providers/providerApis';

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

test.each([
  ['queue.fal.run/fal-ai/veo3/fast?fal_webhook=x', 'fal', 'fal-ai/veo3/fast'],
  ['FAL.run./fal-ai/flux/', 'fal', 'fal-ai/flux'],
  ['api.replicate.com/v1/models/google/imagen-4/predictions', 'replicate', 'google/imagen-4'],
  ['api.replicate.com/v1/predictions', 'replicate', 'predictions'],
  ['api.elevenlabs.io/v1/text-to-speech/voice-id/stream', 'elevenlabs', 'text-to-speech'],
  ['api.kie.ai/api/v1/veo/generate', 'kie', 'veo/generate'],
  ['router.huggingface.co/hf-inference/models/facebook/mms', 'huggingface', 'facebook/mms'],
  [
    'bedrock-runtime.eu-west-1.amazonaws.com/model/nova-v1%3A0/converse',
    'aws.bedrock',
    'nova-v1:0',
  ],
])(
  'a POST to %s is recognised as a paid request (provider %s, operation %s)',
  (address, provider, operation) => {
    const url = new URL(`https://${address}`);
    expect(isProviderHost(url.hostname)).toBe(true);
    expect(recognizeApi('POST', url)).toMatchObject({ kind: 'other', provider, operation });
    expect(recognizeApi('GET', url)).toBe('free');
  },
);

test('on a host with provider-specific rules, unmatched paths are classified by the general rules', () => {
  const at = (address: string) => recognizeApi('POST', new URL(`https://${address}`));
  expect(at('api.replicate.com/v1/predictions/p/cancel')).toBe('free');
  expect(at('api.elevenlabs.io/v1/voices/add')).toBe('unknown');
  expect(at('router.huggingface.co/hf-inference/models/a/b/v1/chat/completions')).toMatchObject({
    kind: 'text',
  });
});

test('a GET is classified as free, and a POST to an unrecognised path as unknown', () => {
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
  ['s3.eu-west-1.amazonaws.com', false],
  ['notfal.run', false],
  ['dynamodb.ap-southeast-2.amazonaws.com', false],
])('only the hosts of AI providers are recognised (host: %s, recognised: %s)', (host, expected) => {
  expect(isProviderHost(host)).toBe(expected);
});
