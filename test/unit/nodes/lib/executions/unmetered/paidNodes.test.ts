import type { INode } from 'n8n-workflow';

import { isPaid } from '../../../../../../nodes/lib/executions/unmetered/paidNodes';
import { reachableNodes } from '../../../../../../nodes/lib/executions/unmetered/reachableNodes';
import { draft, inTurn, type Link } from '../../../../../support/nodes/workflowNodes';

const AI = '@n8n/n8n-nodes-langchain.';
const BASE = 'n8n-nodes-base.';
const nodeOf = (type: string, parameters: object = {}, name = type) =>
  ({ name, type, parameters }) as INode;
const post = (url: string, more: object = {}) => ({ method: 'POST', url, ...more });
const using = (nodeCredentialType: string) => ({
  authentication: 'predefinedCredentialType',
  nodeCredentialType,
});
const CHAT = 'https://api.openai.com/v1/chat/completions';

test.each<[string, object?]>([
  [`${AI}lmChatAnthropic`],
  [`${AI}lmOpenHuggingFaceInference`],
  [`${AI}embeddingsOpenAi`],
  [`${AI}rerankerCohere`],
  [`${AI}openAi`],
  [`${AI}openAi`, { resource: 'assistant' }],
  [`${AI}openAi`, { resource: 'audio', operation: 'transcribe' }],
  [`${AI}googleGeminiTool`, { resource: 'image' }],
  [`${BASE}perplexityTool`],
  [`${BASE}mistralAi`],
  [`${BASE}messageAnAgent`],
  [`${AI}customModelEndpoint`],
  [`${AI}nextYearsVendorTool`],
  [`${BASE}httpRequest`, post('https://gateway.example/v1/chat/completions')],
  [`${BASE}httpRequest`, post('={{ $env.GATEWAY }}/models/m:generateContent')],
  [`${BASE}httpRequest`, post('https://gateway.example/models/m:embedContent')],
  [`${BASE}httpRequest`, post('https://gateway.example/models/m:batchEmbedContents')],
  [
    `${BASE}httpRequest`,
    post('https://gateway.example/v1/messages', {
      jsonBody: '={{ { model: "m", messages: $json.all } }}',
    }),
  ],
  [
    `${BASE}httpRequest`,
    post('https://gateway.example/v1/responses', {
      bodyParameters: { parameters: [{ name: 'model' }, { name: 'input' }] },
    }),
  ],
  [`${BASE}httpRequest`, post(CHAT)],
  [
    `${BASE}httpRequest`,
    { requestMethod: 'POST', url: ' HTTPS://API.OPENAI.COM:443/v1/responses' },
  ],
  [`${BASE}httpRequest`, post("={{ 'https://api.anthropic.com' + $json.path }}")],
  [`${BASE}httpRequestTool`, post('=https://{{$json.name}}.openai.azure.com/openai/v1/responses')],
  [`${AI}toolHttpRequest`, post('={{ $json.url }}', using('groqApi'))],
  [`${BASE}httpRequest`, post('https://api.mistral.ai/v1/conversations')],
  [`${BASE}httpRequest`, post('=https://api.openai.com/v1/threads/{{ $json.path }}')],
  [`${BASE}httpRequest`, post('=https://api.openai.com/v1/threads/{{ $json?.id }}/runs')],
  [`${BASE}httpRequest`, post('https://queue.fal.run/fal-ai/veo3')],
  [`${BASE}httpRequest`, post('=https://api.elevenlabs.io/v1/text-to-speech/{{ $json.voice }}')],
  [
    `${BASE}httpRequest`,
    post("=https://{{ $('Set').item.json.region }}-aiplatform.googleapis.com/v1/m:predict"),
  ],
  [
    `${BASE}httpRequest`,
    post('=https://bedrock-runtime.{{ $json.region }}.amazonaws.com/model/m/invoke'),
  ],
])(
  'the node type %s with the parameters %j counts as calling a paid API, unless the node is disabled',
  (type, parameters = {}) => {
    expect(isPaid(nodeOf(type, parameters))).toBe(true);
    expect(isPaid({ ...nodeOf(type, parameters), disabled: true })).toBe(false);
  },
);

test.each<[string, object?]>([
  [`${AI}lmChatOllama`],
  [`${AI}embeddingsLemonade`],
  [`${AI}ollamaTool`],
  [`${AI}modelSelector`],
  [`${AI}agent`],
  [`${AI}agentTool`],
  [`${AI}textClassifier`],
  [`${AI}manualChatTrigger`],
  [`${AI}vectorStoreOfNextYear`],
  [
    `${BASE}httpRequest`,
    post('https://chat.example/channels/1/messages', {
      jsonBody: '{"content":"The model needs input"}',
    }),
  ],
  [
    `${BASE}httpRequest`,
    post('https://chat.example/messages', { bodyParameters: { parameters: '={{ $json.all }}' } }),
  ],
  [`${BASE}httpRequest`, post('http://gpu:11434/v1/chat/completions', using('ollamaApi'))],
  ['n8n-nodes-other.openAi'],
  [`${AI}anthropic`, { resource: 'file' }],
  [`${AI}openAi`, { resource: 'assistant', operation: 'list' }],
  [`${AI}openAi`, { operation: 'classify' }],
  [`${AI}googleGemini`, { resource: 'fileSearch' }],
  [`${AI}googleGemini`, { resource: 'video', operation: 'download' }],
  [`${BASE}httpRequest`, { url: CHAT }],
  [`${BASE}httpRequest`, post('https://api.openai.com/v1/files')],
  [`${BASE}httpRequest`, post('https://api.anthropic.com/v1/messages/count_tokens?beta=true')],
  [`${BASE}httpRequest`, post(`https://api.openai.com.example.org/?next=${CHAT}`)],
  [`${BASE}httpRequest`, post('http://gpu:11434/api/chat', using('ollamaApi'))],
  [
    `${BASE}httpRequest`,
    post('https://example.org', { ...using('openAiApi'), authentication: 'none' }),
  ],
  [`${BASE}httpRequest`, post('=https://api.openai.com/v1/threads/{{ $json.id }}/messages')],
  [`${BASE}httpRequest`, post('https://aiplatform.googleapis.com/v1/m:fetchPredictOperation')],
  [
    `${BASE}httpRequest`,
    post('={{ $json.base }}/files?purpose={{ $json.use }}', using('openAiApi')),
  ],
  [`${BASE}httpRequest`, post('https://api.assemblyai.com/v2/upload')],
])(
  'the node type %s with the parameters %j does not count as calling a paid API',
  (type, parameters = {}) => {
    expect(isPaid(nodeOf(type, parameters))).toBe(false);
  },
);

test.each([
  ['openAiApi', true],
  ['ollamaApi', false],
  ['slackApi', false],
])('a community node with the credential %s counts as paid: %s', (type, expected) => {
  const credentials = { [type]: { id: '1', name: 'Key' } };
  expect(isPaid({ ...nodeOf('n8n-nodes-other.summarise'), credentials })).toBe(expected);
});

test('reachableNodes follows connections and sub-nodes, and can stop at the first node from this package', () => {
  const nodes = Object.entries({
    Start: `${BASE}executeWorkflowTrigger`,
    Agent: `${AI}agent`,
    Ask: `${AI}toolWorkflow`,
    Model: `${AI}lmChatOpenAi`,
    Chain: `${AI}chainLlm`,
    Limit: 'n8n-nodes-agent-swarm.rateLimitedChatModel',
    Limited: `${AI}lmChatOpenAi`,
    Last: `${AI}openAi`,
    Unconnected: `${AI}openAi`,
  }).map(([name, type]) => nodeOf(type, {}, name));
  const links: Link[] = [
    ...inTurn('Start', 'Agent', 'Chain', 'Last', 'Agent'),
    { from: 'Ask', to: 'Agent', as: 'ai_tool' },
    { from: 'Model', to: 'Agent', as: 'ai_languageModel' },
    { from: 'Limited', to: 'Limit', as: 'ai_languageModel' },
    { from: 'Limit', to: 'Chain', as: 'ai_languageModel' },
  ];
  const reached = (...more: [{ waiting: string; next: string[] } | undefined, boolean]) =>
    reachableNodes(draft('', nodes, links), ...more).map(({ name }) => name);
  expect(reached(undefined, false)).toEqual(['Ask', 'Model', 'Last']);
  expect(reached(undefined, true)).toEqual(['Ask', 'Model']);
  expect(reached({ waiting: 'Agent', next: ['Unconnected'] }, true)).toEqual(['Unconnected']);
});
