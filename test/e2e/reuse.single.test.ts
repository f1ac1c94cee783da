import type { LlmRequest } from '../support/provider';
import { draft, inTurn, type Link, type NodeDraft, publish } from '../support/workflowNodes';
import {
  agentRoot,
  type AgentWorld,
  aiNode,
  MODEL_LINKS,
  openAiModel,
  startAgentWorld,
} from './agentWorld';

/* Which responses the next attempt of a task reuses. Each test has its own queue, and a model with the queue's name. */

let world: AgentWorld;
const requests: LlmRequest[] = [];
const requestsOf = (model: string) => requests.filter((request) => request.model === model);

/** By default a model names the customer in its prompt, and the number of the request. */
const ANSWERS: Readonly<Record<string, (nth: number) => string>> = {
  parsed: (nth) => (nth === 1 ? 'four' : '{"output": {"sum": 4}}'),
  empty: (nth) => (nth === 1 ? '' : 'fine'),
  truncated: (nth) => (nth === 1 ? 'word '.repeat(100) : 'fine'),
};

beforeAll(async () => {
  const answer = (request: LlmRequest) => {
    requests.push(request);
    const nth = requestsOf(request.model).length;
    const customer = /ALICE|BOB|report-\d+/.exec(request.input)?.[0] ?? 'nobody';
    return ANSWERS[request.model]?.(nth) ?? `${customer} ${nth}`;
  };
  const toolCalls = ({ model, toolResults }: LlmRequest) => {
    const given = model === 'formatted' ? { output: { unit: 'm', sum: 4 } } : {};
    return toolResults.length === 0 ? [{ arguments: given }] : [];
  };
  const failsOnce = (_key: string, count: number) => (count > 1 ? 200 : 500);
  world = await startAgentWorld('single', { answer, toolCalls }, { answer: failsOnce });
});
afterAll(() => world?.stop());

interface Workflow {
  /** The nodes after the trigger, in their order. One of them is Root. */
  readonly path: readonly NodeDraft[];
  readonly others?: readonly NodeDraft[];
  readonly links?: readonly Link[];
  readonly model?: object;
}

/** Runs one task until it is done. @returns its record */
async function runTask(queue: string, { path, others = [], links = [], model }: Workflow) {
  const { node, n8n } = world;
  const trigger = node.trigger(queue, { initialBackoffSeconds: 0.05, maxSnoozes: 3 });
  const models = [node.limitedModel(queue), openAiModel(world, queue, 1.3, model)];
  const all = [...inTurn('Trigger', ...path.map(({ name }) => name)), ...MODEL_LINKS, ...links];
  await publish(n8n, draft(queue, [trigger, ...path, ...others, ...models], all));
  await world.plain.publish(queue, { task_id: queue, intent: 'ask', data: { text: 'A text.' } });
  return await world.tasks.inState(queue, 'done');
}

/** What Root returned in the attempt after the one that Effect failed. */
async function secondOutput(queue: string, workflow: Workflow): Promise<unknown> {
  await runTask(queue, { ...workflow, path: [...workflow.path, world.node.effect(queue)] });
  const { text, output } = JSON.parse(world.witness.bodies(queue)[1] ?? '') as Record<
    string,
    unknown
  >;
  return text ?? output;
}

const chain = (text: string, more: object = {}) =>
  aiNode('Root', 'chainLlm', 1.7, { promptType: 'define', text, batching: {}, ...more });
const setNode = (name: string, json: string): NodeDraft => ({
  ...world.node.forget(),
  name,
  parameters: { mode: 'raw', jsonOutput: `={{ ${json} }}` },
});
const memory = (sessionKey: string) =>
  aiNode('Memory', 'memoryBufferWindow', 1.3, { sessionIdType: 'customKey', sessionKey });
const MEMORY_LINK: Link = { from: 'Memory', to: 'Root', as: 'ai_memory' };

/** The first attempt works on Alice's row, and the second on Bob's. */
const CUSTOMER = "{{ $('Trigger').first().json.swarm.attempt === 1 ? 'ALICE' : 'BOB' }}";

test('a document in Chat Messages does not get the response for another document', async () => {
  const messageValues = [
    { type: 'HumanMessagePromptTemplate', message: `=Contract of ${CUSTOMER}` },
  ];
  const root = chain('Describe the document above.', { messages: { messageValues } });
  expect(await secondOutput('documents', { path: [root] })).toBe('BOB 2');
});

test('the first of two images is compared', async () => {
  const messageValues = [`=https://example.com/${CUSTOMER}.png`, 'https://example.com/a.png'].map(
    (imageUrl) => ({ type: 'HumanMessagePromptTemplate', messageType: 'imageUrl', imageUrl }),
  );
  await secondOutput('images', { path: [chain('Compare.', { messages: { messageValues } })] });
  expect(requestsOf('images')).toHaveLength(2);
});

test('a customer does not get the response that came from the memory of another', async () => {
  const intro = { ...agentRoot(undefined, { text: `=I am ${CUSTOMER}` }), name: 'Intro' };
  const output = await secondOutput('customers', {
    path: [intro, agentRoot(undefined, { text: 'Write a follow-up.' })],
    others: [memory(`=${CUSTOMER}`)],
    links: [
      ...[MEMORY_LINK, { ...MEMORY_LINK, to: 'Intro' }],
      { from: 'Limited Model', to: 'Intro', as: 'ai_languageModel' },
    ],
  });
  expect(output).toBe('BOB 4');
});

test('two agents that share a memory both reuse their responses', async () => {
  const intro = { ...agentRoot(2.2, { text: 'I am ALICE' }), name: 'Intro' };
  const output = await secondOutput('shared', {
    path: [intro, agentRoot(2.2, { text: 'Write a follow-up.' })],
    others: [memory('shared')],
    links: [
      ...[MEMORY_LINK, { ...MEMORY_LINK, to: 'Intro' }],
      { from: 'Limited Model', to: 'Intro', as: 'ai_languageModel' },
    ],
    model: { responsesApiEnabled: false },
  });
  expect(output).toBe('ALICE 2');
});

test('an agent with a memory and an output parser reuses its response', async () => {
  const schema = { schemaType: 'fromJson', jsonSchemaExample: '{"sum": 4, "unit": "m"}' };
  const output = await secondOutput('formatted', {
    path: [agentRoot(undefined, { hasOutputParser: true })],
    others: [memory('formatted'), aiNode('Parser', 'outputParserStructured', 1.3, schema)],
    links: [MEMORY_LINK, { from: 'Parser', to: 'Root', as: 'ai_outputParser' }],
  });
  expect(output).toEqual({ sum: 4, unit: 'm' });
  expect(world.provider.calls.filter(({ model }) => model === 'formatted')).toHaveLength(1);
});

test('a response does not name the file that a tool created in an earlier attempt', async () => {
  const { node, n8n } = world;
  const create = setNode('Create', "({ file: 'report-' + Date.now() })");
  const { id } = await publish(
    n8n,
    draft('upload', [node.called(), create], inTurn('Called', 'Create')),
  );
  const output = await secondOutput('files', {
    path: [agentRoot()],
    others: [node.callTool(id)],
    links: [{ from: 'Ask', to: 'Root', as: 'ai_tool' }],
  });
  expect(output).toMatch(/^report-\d+ 2$/);
});

test('Summarization Chain reuses its response although its prompt has the delivery token', async () => {
  // The default method, map-reduce, downloads a tokenizer.
  const options = { summarizationMethodAndPrompts: { values: { summarizationMethod: 'stuff' } } };
  await secondOutput('summary', { path: [aiNode('Root', 'chainSummarization', 2.1, { options })] });
  expect(requestsOf('summary')).toHaveLength(1);
});

test('a time in a user message is compared', async () => {
  expect(await secondOutput('times', { path: [chain('=Event at {{ $now }}')] })).toBe('nobody 2');
});

test.each([
  ['empty', { responsesApiEnabled: false }],
  ['truncated', { options: { maxTokens: 20 } }],
])('a response that is %s is requested again', async (queue, model) => {
  expect(await secondOutput(queue, { path: [chain('Write.')], model })).toBe('fine');
});

test('a response whose error output led to Task: Fail is requested again', async () => {
  const schema = { schemaType: 'fromJson', jsonSchemaExample: '{"sum": 4}' };
  const task = await runTask('parsed', {
    path: [{ ...chain('Add.', { hasOutputParser: true }), onError: 'continueErrorOutput' }],
    others: [
      aiNode('Parser', 'outputParserStructured', 1.3, schema),
      world.node.task('Fail', 'fail'),
    ],
    links: [
      { from: 'Parser', to: 'Root', as: 'ai_outputParser' },
      { from: 'Root', to: 'Fail', output: 1 },
    ],
  });
  expect(task).toMatchObject({ attempts: '1' });
});

test('a response after which a sub-workflow reported Retry Later is requested again', async () => {
  const { node, n8n } = world;
  const later = node.task('Later', 'retryLater', { options: { delayMinutes: 0 } });
  const { id } = await publish(
    n8n,
    draft('snooze', [node.called(), later], inTurn('Called', 'Later')),
  );
  const task = await runTask('later', {
    path: [chain('Write.'), node.when('First?', '={{ $json.text }}', 'nobody 1'), node.call(id)],
  });
  expect(task).toMatchObject({ snoozes: '1' });
  expect(requestsOf('later')).toHaveLength(2);
});
