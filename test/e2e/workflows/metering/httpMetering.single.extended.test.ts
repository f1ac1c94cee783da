import type { ServerResponse } from 'node:http';
import { gzipSync } from 'node:zlib';

import { reportUsageIn } from '../../../../src/base/domain/usage';
import {
  listenOnLoopback,
  type Loopback,
  readBody,
  sendJson,
} from '../../../support/process/loopback';
import type { ExecutionRecord } from '../../../support/n8n/n8nRecords';
import { atVersion } from '../../../support/nodes/nodeParameters';
import {
  draft,
  inTurn,
  type Link,
  type NodeDraft,
  publish,
} from '../../../support/nodes/workflowNodes';
import { agentRoot, aiNode } from '../../../support/workflows/agentWorld';
import { useSharedN8n } from '../../../support/n8n/useSharedN8n';

const USAGE = { prompt_tokens: 1000, completion_tokens: 100 };
const choice = { message: { role: 'assistant', content: 'Grüße' }, finish_reason: 'stop' };
const CHAT = JSON.stringify({ model: 'gpt-5', choices: [choice], usage: USAGE });
const JSON_TYPE = { 'content-type': 'application/json' };

/** The mock server's responses, keyed by the first segment of the request path. */
const RESPONSES: Record<string, (response: ServerResponse) => void> = {
  plain: (response) => response.writeHead(200, JSON_TYPE).end(CHAT),
  gzip: (response) =>
    response.writeHead(200, { ...JSON_TYPE, 'content-encoding': 'gzip' }).end(gzipSync(CHAT)),
  events(response) {
    response.writeHead(200, { 'content-type': 'text/event-stream' });
    const delta = `data: ${JSON.stringify({ choices: [{ delta: { content: 'ü' } }] })}\n\n`;
    for (let count = 0; count < 3000; count += 1) response.write(delta);
    response.end(`data: ${JSON.stringify({ usage: USAGE })}\n\ndata: [DONE]\n\n`);
  },
  broken(response) {
    response.writeHead(200, { 'content-type': 'text/event-stream' });
    const events = [{ usage: USAGE }, { error: { code: 'server_error', message: 'Lost.' } }];
    response.end(events.map((one) => `data: ${JSON.stringify(one)}\n\n`).join(''));
  },
  named: (response) =>
    response
      .writeHead(200, { ...JSON_TYPE, 'content-disposition': 'attachment; filename="chat.json"' })
      .end(CHAT),
  audio: (response) =>
    response.writeHead(200, { 'content-type': 'audio/mpeg' }).end(Buffer.alloc(3000, 0xfe)),
  empty: (response) => response.writeHead(200, JSON_TYPE).end(),
  invalid: (response) => response.writeHead(400, JSON_TYPE).end('{"error":{"message":"No."}}'),
};

const world = useSharedN8n({
  provider: {
    usage: () => ({ input: 1000, output: 100 }),
    toolCalls: ({ tools, toolResults }) =>
      toolResults.length === 0 ? tools.map((name) => ({ name, arguments: {} })) : [],
  },
});
let server: Loopback;
let received: string[] = [];
beforeAll(async () => {
  server = await listenOnLoopback(async (request, response) => {
    const { url = '', headers } = request;
    // Multipart boundaries are random, so they are removed before requests are compared.
    const seen = JSON.stringify([url, headers, await readBody(request)]);
    received.push(seen.replace(/-{20,}\w+/g, '--'));
    response.sendDate = false;
    RESPONSES[url.split('/')[1] ?? '']?.(response);
  });
});
afterAll(() => server?.stop());

const BODY = '{"model":"gpt-5","messages":[{"role":"user","content":"Hello"}]}';
const REQUEST = {
  ...{ method: 'POST', sendBody: true, specifyBody: 'json', jsonBody: BODY },
  ...{ authentication: 'predefinedCredentialType', nodeCredentialType: 'openAiApi' },
};
const id = (value: string) => ({ __rl: true, mode: 'id', value });

const http = (name: string, path: string, response = {}, more: object = {}): NodeDraft => ({
  name,
  type: 'n8n-nodes-base.httpRequest',
  typeVersion: 4.2,
  credentials: { openAiApi: world.openAi },
  executeOnce: true,
  onError: 'continueRegularOutput',
  parameters: {
    ...REQUEST,
    url: `${server.url}/${path.includes('/') ? path : `${path}/v1/chat/completions`}`,
    options: { response: { response } },
    ...more,
  },
});

/** Runs one task through these nodes. */
async function runTask(
  queue: string,
  nodes: NodeDraft[],
  links: Link[],
  trigger = world.node.trigger(queue),
) {
  const made = draft(queue, [trigger, ...nodes], links);
  const { id: workflowId } = await publish(world.n8n, made);
  await world.plain.publish(queue, { task_id: 'a', intent: 'ask' });
  const task = await world.tasks.inState(queue, 'done');
  const [execution] = await world.n8n.api.recorded(1, { workflowId, status: 'success' });
  return { usage: reportUsageIn(task), execution };
}

function outputsOf(execution: ExecutionRecord | undefined, names: string[]) {
  const runData = execution?.data?.resultData.runData ?? {};
  return names.map((name) => {
    const { json, binary } = runData[name]?.[0]?.data?.main?.[0]?.[0] ?? {};
    const { fileName, mimeType, fileSize } = binary?.data ?? {};
    // Compare only the stable parts: a file output keeps the previous node's JSON, and an error includes a stack trace.
    const { message } = (json?.error ?? {}) as { message?: string };
    return [name, binary ? { fileName, mimeType, fileSize } : (message ?? json)];
  });
}

test.concurrent(
  'metering leaves the requests and output of HTTP Request unchanged, counts only LLM requests, and lists those to an unknown host',
  async () => {
    const file = { parameterType: 'formBinaryData', name: 'file', inputDataFieldName: 'data' };
    const upload = {
      contentType: 'multipart-form-data',
      bodyParameters: { parameters: [file, { name: 'model', value: 'whisper-1' }] },
    };
    const raw = { contentType: 'raw', rawContentType: 'application/json', body: BODY };
    const pagination = { paginationMode: 'updateAParameterInEachRequest', maxRequests: 2 };
    const parameters = { parameters: [{ type: 'qs', name: 'page', value: '={{ $pageCount }}' }] };
    const pages = { pagination: { ...pagination, limitPagesFetched: true, parameters } };
    const older = { requestMethod: 'POST', jsonParameters: true, bodyParametersJson: BODY };
    const nodes = [
      http('Gzip', 'gzip'),
      http('Full', 'plain', { fullResponse: true }),
      http('Text', 'gzip', { responseFormat: 'text' }),
      http('Raw', 'plain', {}, raw),
      http('Events', 'events'),
      http('Pages', 'plain', {}, { options: { pagination: pages } }),
      { ...http('Version 2', 'plain', {}, { ...older, options: {} }), typeVersion: 2 },
      http('File', 'named', { responseFormat: 'file' }),
      http('Speech', 'audio/v1/audio/speech', {}, { jsonBody: '{"model":"tts-1"}' }),
      http('Transcription', 'empty/v1/audio/transcriptions', {}, upload),
      http('Broken stream', 'broken'),
      http('Error', 'invalid'),
      http('Never Error', 'invalid', { neverError: true, fullResponse: true }),
      http('Other host', 'plain', {}, { authentication: 'none' }),
      http(
        'Computed URL',
        'plain',
        {},
        { authentication: 'none', url: `={{ '${server.url}/plain/v1/' + 'messages' }}` },
      ),
      http(
        'Chat service',
        'plain/channels/1/messages',
        {},
        { authentication: 'none', jsonBody: '{"content":"Hello"}' },
      ),
      http('Token count', 'plain/v1/messages/count_tokens'),
    ];
    const names = nodes.map(({ name }) => name);
    const unmetered = await world.run(nodes, inTurn('Start', ...names));
    const sent = received;
    received = [];

    const { usage, execution } = await runTask(
      'passing',
      nodes,
      inTurn('Trigger', ...names),
      world.node.trigger('passing', { budget: { maxCostPerTask: 5 } }),
    );

    expect(received).toEqual(sent);
    expect(outputsOf(execution, names)).toEqual(outputsOf(unmetered, names));
    expect(outputsOf(execution, ['Gzip', 'File'])).toMatchObject([
      ['Gzip', { usage: USAGE }],
      ['File', { fileName: 'chat.json' }],
    ]);
    expect(usage).toMatchObject({
      ...{ calls: 14, unpriced_calls: 2, input_tokens: 10_000, output_tokens: 1000 },
      cost_usd: expect.closeTo(10 * 0.00225, 9) as number,
      is_estimated: true,
      unmetered_nodes: ['Computed URL', 'Other host'],
    });
    expect(execution?.data?.resultData.runData['Computed URL']?.[0]?.hints).toMatchObject([
      { message: expect.stringContaining('Its host is not a known provider') as string },
    ]);
  },
);

test.concurrent(
  "LLM requests made by an agent's tools are metered in both old and new versions of the AI Agent node",
  async () => {
    const credentials = { openAiApi: world.openAi };
    const request = { ...REQUEST, url: `${world.provider.url}/chat/completions` };
    const message = { modelId: id('gpt-5'), messages: { values: [{ content: 'Hello' }] } };
    const agentWithTools = (name: string, version: number | undefined, ...more: NodeDraft[]) => {
      const tools = [
        { ...http(`${name} HTTP`, '', {}, request), type: 'n8n-nodes-base.httpRequestTool' },
        aiNode(`${name} Claude`, 'anthropicTool', 1, message, { anthropicApi }),
        ...more,
      ];
      const model = aiNode(
        `${name} Model`,
        'lmChatOpenAi',
        1.2,
        { model: id('gpt-5') },
        credentials,
      );
      const links = tools.map((tool): Link => ({ from: tool.name, to: name, as: 'ai_tool' }));
      links.push({ from: model.name, to: name, as: 'ai_languageModel' });
      return { nodes: [{ ...agentRoot(version), name }, model, ...tools], links };
    };
    const anthropicApi = await world.n8n.api.createCredential({
      name: 'Claude',
      type: 'anthropicApi',
      data: { apiKey: 'any', url: world.provider.url.replace(/\/v1$/, '') },
    });
    const legacy = aiNode('Legacy', 'toolHttpRequest', 1.1, request, credentials);
    const agents = [agentWithTools('New', undefined), agentWithTools('Old', 2.2, legacy)];

    const { usage, execution } = await runTask(
      'tools',
      agents.flatMap(({ nodes }) => nodes),
      [...inTurn('Trigger', 'New', 'Old'), ...agents.flatMap(({ links }) => links)],
    );

    expect(world.provider.calls).toHaveLength(9);
    expect(usage).toMatchObject({ calls: 9, input_tokens: 9000, output_tokens: 900 });
    expect(usage).not.toHaveProperty('unmetered_nodes');
    const limits = await world.rateLimits.ofWorkflow(execution?.workflowId ?? '');
    expect(limits.map((name) => name.slice(0, -13)).sort()).toEqual([
      'anthropic:gpt-5',
      'openai_compatible:gpt-5',
    ]);
  },
);

test.concurrent(
  'trigger versions 3 and 4 count requests to video and speech APIs as unpriced, while version 2.1 does not meter them',
  async () => {
    const proxy = await listenOnLoopback(async (_request, response) =>
      sendJson(response, 200, { id: 'job' }),
    );
    const throughProxy = (name: string, url: string): NodeDraft => ({
      name,
      type: 'n8n-nodes-base.httpRequest',
      typeVersion: 4.2,
      parameters: { method: 'POST', url, options: { proxy: proxy.url } },
    });
    const nodes = [
      // This unresolvable host comes first as a safeguard: if n8n ignored the proxy, the workflow would fail here,
      // before the next nodes could contact real providers.
      throughProxy('Other host', 'http://other.invalid/v1/predictions'),
      throughProxy('Video', 'http://queue.fal.run/fal-ai/veo3'),
      throughProxy('Speech', '=http://api.elevenlabs.io/v1/text-to-speech/{{ $json.id }}'),
      throughProxy('Upload', 'http://api.replicate.com/v1/files'),
    ];
    const links = inTurn('Trigger', ...nodes.map(({ name }) => name));
    const budget = { maxCostPerTask: 1 };

    const [older, ...metered] = await Promise.all([
      runTask('older', nodes, links, atVersion(world.node.trigger('older'), 2.1)),
      ...[3, 4].map((version) => {
        const queue = `media-${version}`;
        return runTask(
          queue,
          nodes,
          links,
          atVersion(world.node.trigger(queue, { budget }), version),
        );
      }),
    ]).finally(() => proxy.stop());

    for (const { usage, execution } of metered) {
      expect(usage).toMatchObject({ calls: 2, unpriced_calls: 2, cost_usd: null });
      expect(usage).not.toHaveProperty('unmetered_nodes');
      const hints = execution?.data?.resultData.runData.Video?.[0]?.hints ?? [];
      expect(hints.find(({ type }) => type === 'warning')?.message).toContain(
        'No price is known for the request to "fal-ai/veo3"',
      );
    }
    expect(older.usage).toMatchObject({ calls: 0, unmetered_nodes: ['Speech', 'Video'] });
  },
);
