import type { INode } from 'n8n-workflow';

import { byName, readExample } from '../../../../scripts/demo/workflows';
import { reportUsageIn } from '../../../../src/base/domain/usage';
import { conversationIdOf } from '../../../../src/base/messages/conversation';
import type { LlmRequest } from '../../../support/llm/provider';
import { unpackRelease } from '../../../support/releases/release';
import { untilWithBackoff } from '../../../support/time/until';
import { draft, inTurn, publish } from '../../../support/nodes/workflowNodes';
import {
  calculator,
  CALLS_OF_AN_AGENT,
  TOOL_LINK,
  TWO_TOOL_CALLS,
} from '../../../support/workflows/agentWorld';
import { exampleRunner, optionsOf } from './exampleRunner';
import { useSharedN8n } from '../../../support/n8n/useSharedN8n';
import { type ObjectStore, startObjectStore } from '../../../support/mocks/objectStore';
import type { CredentialReference } from '../../../support/n8n/n8nRecords';
import { shared } from '../../../support/n8n/sharedN8n';
import { psql } from '../../../support/servers/psql';

// Runs the example workflows that use a chat model, unchanged except for credentials, URLs and shorter delays.
const world = useSharedN8n({
  provider: { currentModels: true },
  witness: { answer: (key, count) => statuses.get(key)?.(count) ?? 200 },
});
const examples = exampleRunner(world);
/** For each side effect that is to fail, the HTTP status of its nth request. */
const statuses = new Map<string, (count: number) => number>();
afterEach(() => world.provider.configure({ currentModels: true, toolCalls: [] }));

const createCredential = (type: string, data: Record<string, unknown>) =>
  world.n8n.api.createCredential({ name: type, type, data });
const documentIn = (text: string) => /<document>\s*([\s\S]*?)\s*<\/document>/.exec(text)?.[1];
const callsOf = (id: string) => world.provider.calls.filter(({ taskId }) => taskId === id);

test('first-agent.json answers each of five texts once', async () => {
  const { provider, tasks, n8n } = world;
  const asked: (string | undefined)[] = [];
  provider.configure({ answer: ({ text }) => `${asked.push(text.split('\n').at(-1))}` });
  const workflow = await examples.publish('first-agent.json');
  const sent = await examples.send(workflow, 'Dispatch');
  expect(sent).toHaveLength(5);
  for (const { key } of sent) await tasks.named(key, 'done');
  // Six executions: one that dispatched the tasks, and one for each task.
  const runs = await n8n.api.recorded(6, { workflowId: workflow.id, status: 'success' });
  const itemsOf = (node: string) =>
    runs.flatMap(({ data }) => data?.resultData.runData[node]?.[0]?.data?.main?.[0] ?? []);
  const texts = itemsOf('Sample Reviews').map(({ json }) => json.text);
  expect(asked.sort()).toEqual(texts.sort());
  const answers = itemsOf('Basic LLM Chain').map(({ json }) => json.text);
  expect(answers.sort()).toEqual(['1', '2', '3', '4', '5']);
});

describe('chat.json', () => {
  const QUESTION = 'in one short message.\n\n';
  const asked: (string | undefined)[] = [];
  const answered = (chat: string) => {
    const conversation = conversationIdOf({ client: '', tenant: '', chat });
    return world.tasks.named(`:task:conversation-${conversation}`, 'done');
  };
  beforeEach(() => {
    asked.length = 0;
    const answer = ({ text }: LlmRequest) => `${asked.push(text.split(QUESTION).at(-1))}`;
    world.provider.configure({ answer });
  });

  test('answers each chat once, with all its messages in order in the prompt', async () => {
    const workflow = await examples.publish('chat.json');
    expect(await examples.send(workflow, 'Dispatch')).toHaveLength(5);
    for (const chat of ['ada', 'ben']) await answered(chat);
    const ada = ['Hi', 'my parcel is late', 'it is order 42', 'can you check?'].join('\n');
    expect(asked.sort()).toEqual(['Do you ship to Norway?', ada]);
  });

  test('with Restart With All Messages, a new message aborts the running LLM request and only one request completes', async () => {
    const { provider, plain } = world;
    const queue = byName('interrupted');
    const conversations = { ifMessageComes: 'start_again', silenceSeconds: 1 };
    await examples.publish('chat.json', { 'Agent Swarm Trigger': { queue, ...conversations } });
    const type = (text: string) =>
      plain.publish('interrupted', {
        task_id: text,
        intent: 'answer',
        data: { chat: 'eve', text },
      });
    const before = provider.calls.length;
    provider.configure({ faults: [{ kind: 'hang' }] });
    await type('Hi');
    await provider.waitFor((calls) => calls.length > before);
    provider.configure({ faults: [] });
    await type('where is my parcel?');
    await answered('eve');
    expect(provider.calls.slice(before).map(({ status }) => status)).toEqual(['aborted', 200]);
    expect(asked).toEqual(['Hi\nwhere is my parcel?']);
  });
});

/**
 * Creates mock web pages for the agents to read, and returns their URLs. The test's HTTP server (`witness`) responds to
 * a GET with the bodies that were posted to that URL.
 */
async function pagesAbout(...names: string[]): Promise<string[]> {
  const sources = names.map((name) => `${world.witness.url}/effects/${name}`);
  for (const url of sources) await fetch(url, { method: 'POST', body: url.split('/').at(-1) });
  return sources;
}

test('research-swarm.json splits a question among agents, and writes one report with all their findings in order', async () => {
  const entryFor = (ref: string | undefined, find: string) => ({ ref, data: { find } });
  const answer = ({ text }: LlmRequest): string => {
    const [, given] = /^Sources: (.*)$/m.exec(text) ?? [];
    if (given) {
      const refs = JSON.parse(given) as string[];
      const plan = [...refs.map((ref) => entryFor(ref, 'facts')), entryFor(refs[0], 'figures')];
      // Many models wrap JSON in a Markdown code fence.
      return `\`\`\`json\n${JSON.stringify(plan)}\n\`\`\``;
    }
    const document = documentIn(text);
    if (text.startsWith('Write a report')) return `The report of ${document}`;
    return `${/^Find out from this source: (.*)$/m.exec(text)?.[1]} of ${document}`;
  };
  world.provider.configure({ answer });
  const sources = await pagesAbout('sun', 'rain');
  // Use a separate queue, because other tests use the example's default queue.
  const queue = byName('inquiries');
  const data = { question: 'Which is warmer?', sources };
  const question = { task_id: 'q1', intent: 'research', data };
  const testJson = JSON.stringify(question);
  const workflow = await examples.publish('research-swarm.json', {
    Research: { queue, testData: 'json', testJson },
    Dispatch: { queue, data: JSON.stringify(data) },
  });
  const [asked] = await examples.send(workflow, 'Dispatch');
  const report = (await examples.resultOf(String(asked?.key))) as string;
  const [sun, rain] = sources;
  expect(JSON.parse(report.replace('The report of ', ''))).toEqual([
    { ...entryFor(sun, 'facts'), state: 'done', result: { text: 'facts of ["sun"]' } },
    { ...entryFor(rain, 'facts'), state: 'done', result: { text: 'facts of ["rain"]' } },
    { ...entryFor(sun, 'figures'), state: 'done', result: { text: 'figures of ["sun"]' } },
  ]);

  // In a test execution, the trigger emits the sample question from its Test JSON field.
  const { api } = world.n8n;
  const { executionId } = await api.runManually(workflow.id, 'Research');
  const reported = async () => {
    const { status, data: ran } = await api.execution(String(executionId));
    return status === 'success' && ran?.resultData.runData['Write Report'];
  };
  const tested = await untilWithBackoff('The report of the test', reported);
  expect(tested[0]?.data?.main?.[0]?.[0]?.json.text).toBe(report);
});

test('the research example of release 1.0 runs all its stages, and its final task reports all results in order', async () => {
  const planOf = (refs: string[]) => [
    ...refs.map((ref) => ({ intent: 'extract', ref })),
    { intent: 'analyse', ref: refs.at(-1) },
  ];
  const answer = ({ text }: LlmRequest): string => {
    const [, given] = /^Sources: (.*)$/m.exec(text) ?? [];
    if (given) return JSON.stringify(planOf(JSON.parse(given) as string[]));
    const document = documentIn(text);
    if (text.includes('Write a report')) return `The report of ${document}`;
    return `${text.includes('Extract the facts') ? 'facts' : 'figures'} of ${document}`;
  };
  // The model of that release has been shut down.
  world.provider.configure({ answer, currentModels: false });
  const sources = await pagesAbout('wind', 'solar');
  await examples.publish(`${await unpackRelease('1.0.0')}/examples/research-swarm.json`);
  const data = { question: 'Which is larger?', sources };
  await world.plain.publish('research', { task_id: 'r1', intent: 'research', data });
  const { report } = (await examples.resultOf(':task:join-')) as { report: string };
  const [wind, solar] = sources;
  expect(JSON.parse(report.replace('The report of ', ''))).toEqual([
    { intent: 'extract', ref: wind, state: 'done', result: 'facts of ["wind"]' },
    { intent: 'extract', ref: solar, state: 'done', result: 'facts of ["solar"]' },
    { intent: 'analyse', ref: solar, state: 'done', result: 'figures of ["solar"]' },
  ]);
});

describe('document-pipeline.json', () => {
  const FILE = 'document-pipeline.json';
  const titleIn = (text: string) => /document "(\w+)"/.exec(text)?.[1];
  let postgres: CredentialReference;
  let workflow: Awaited<ReturnType<typeof examples.publish>>;
  let sql: (query: string) => Promise<string[][]>;
  beforeAll(async () => {
    const server = await shared('postgres');
    const database = world.keys.prefix.replace('-', '_');
    await psql(server, server.database, `CREATE DATABASE ${database}`);
    postgres = await createCredential('postgres', { ...server, database, ssl: 'disable' });
    sql = (query) => psql(server, database, query);
  });

  test('summarises each new database row once, even if the workflow is started twice', async () => {
    world.provider.configure({ answer: ({ text }) => `Summary of ${titleIn(text)}` });
    workflow = await examples.publish(FILE, {}, { postgres });
    const [first, ...others] = await examples.send(workflow, 'Dispatch');
    expect(others).toEqual([]);
    await examples.resultOf(String(first?.key));
    const rows = ['One', 'Two', 'Three'].map((title) => `('${title}', 'About swarms.', 'new')`);
    rows.push(`('Old', 'Summarised before.', 'done')`);
    await sql(`INSERT INTO documents (title, body, status) VALUES ${rows.join(', ')}`);
    const sent = await examples.send(workflow, 'Dispatch');
    expect(sent).toHaveLength(3);
    const again = await examples.send(workflow, 'Dispatch');
    const keys = sent.map(({ key }) => key);
    expect(again.every(({ key }) => keys.includes(key))).toBe(true);
    for (const key of keys) await world.tasks.named(key, 'done');
    expect(await sql('SELECT title, summary, status FROM documents ORDER BY id')).toEqual([
      ...['Swarms', 'One', 'Two', 'Three'].map((title) => [title, `Summary of ${title}`, 'done']),
      ['Old', '', 'done'],
    ]);
    expect(sent.map(({ task_id: id }) => callsOf(id).length)).toEqual([1, 1, 1]);
    expect(await examples.send(workflow, 'Dispatch')).toEqual([]);
  });

  test('makes no LLM request for a document that already has a summary in the database', async () => {
    const [[id] = []] = await sql("SELECT id FROM documents WHERE title = 'Old'");
    const ref = `pg:documents/${id}`;
    await world.plain.publish('documents', { task_id: 'again', intent: 'summarise', ref });
    expect(await examples.resultOf(':task:again')).toMatchObject({ title: 'Old', status: 'done' });
    expect(callsOf('again')).toEqual([]);
  });

  test('stores a document that is too large for a message, and summarises it', async () => {
    const { json } = await examples.post('documents', {
      title: 'Large',
      body: 'x'.repeat(100_000),
    });
    expect(await examples.resultOf(json.key)).toEqual({
      id: expect.any(Number),
      summary: 'Summary of Large',
    });
    const stored = "SELECT length(body), summary, status FROM documents WHERE title = 'Large'";
    expect(await sql(stored)).toEqual([['100000', 'Summary of Large', 'done']]);
    expect(callsOf(json.task_id)).toHaveLength(1);
  });

  test('dead-letters a task, with a reason, if its document is not in the database', async () => {
    const task = { task_id: 'gone', intent: 'summarise', ref: 'pg:documents/999' };
    await world.plain.publish('documents', task);
    expect(await examples.failureIn('documents')).toMatchObject({
      reason: 'dead_lettered_by_workflow',
      message: 'There is no row for pg:documents/999',
    });
  });

  test('does not send a row again whose task has failed', async () => {
    await sql("ALTER TABLE documents ADD CHECK (title <> 'Bad' OR summary IS NULL)");
    await sql("INSERT INTO documents (title, body) VALUES ('Bad', 'Cannot be stored.')");
    const [sent] = await examples.send(workflow, 'Dispatch');
    await world.tasks.named(String(sent?.key), 'retrying');
    expect(await sql("SELECT status FROM documents WHERE title = 'Bad'")).toEqual([['started']]);
    expect(await examples.send(workflow, 'Dispatch')).toEqual([]);
    // Further attempts would send LLM requests during the next tests.
    await world.n8n.api.deactivate(workflow.id);
  });
});

describe('s3-files.json', () => {
  const plain = (text: string) => ({ text, type: 'text/plain' });
  let store: ObjectStore;
  let s3: CredentialReference;
  beforeAll(async () => {
    store = await startObjectStore();
    const { url: endpoint, accessKeyId, secretAccessKey } = store;
    s3 = await createCredential('s3', {
      endpoint,
      accessKeyId,
      secretAccessKey,
      region: 'us-east-1',
      forcePathStyle: true,
    });
  });
  afterAll(() => store?.stop());

  test('writes a summary beside each new file', async () => {
    const { objects } = store;
    world.provider.configure({ answer: ({ text }) => `Summary of ${documentIn(text)}` });
    const before = {
      'documents/inbox/one.txt': plain('the first'),
      'documents/inbox/two.txt': plain('the second'),
      'documents/inbox/two.txt.summary.txt': plain('of an earlier day'),
      'documents/elsewhere/three.txt': plain('the third'),
    };
    for (const [name, object] of Object.entries(before)) objects.set(name, object);
    const sent = await examples.send(
      await examples.publish('s3-files.json', {}, { s3 }),
      'Dispatch',
    );
    expect(await Promise.all(sent.map(({ key }) => examples.resultOf(key)))).toEqual([
      { success: true },
      { success: true },
    ]);
    expect(Object.fromEntries(objects)).toEqual({
      ...before,
      'documents/inbox/one.txt.summary.txt': plain('Summary of the first'),
      'documents/inbox/two.txt.summary.txt': plain('Summary of the second'),
    });
  });

  test('stores a file that is too large for a message, and summarises it', async () => {
    const text = 'x'.repeat(100_000);
    world.provider.configure({ answer: (asked) => `${documentIn(asked.text)?.length} letters` });
    const form = new FormData();
    form.set('data', new File([text], 'large.txt', { type: 'text/plain' }));
    const { json } = await examples.post('files', form);
    const name = 'documents/inbox/large.txt';
    expect(await examples.resultOf(json.key)).toEqual({ success: true });
    expect(store.objects.get(name)?.text).toBe(text);
    expect(store.objects.get(`${name}.summary.txt`)?.text).toBe('100000 letters');
  });

  test('dead-letters the task without a retry when the file is missing', async () => {
    const task = { task_id: 'missing', intent: 'summarise', ref: 's3://documents/inbox/none.txt' };
    await world.plain.publish('files', task);
    expect(await examples.failureIn('files')).toMatchObject({
      reason: 'execution_failed',
      http_status: 404,
    });
  });
});

test("two-providers.json falls back to the second provider while the first provider's rate limit is exhausted", async () => {
  const { provider } = world;
  provider.configure({ answer: () => 'Because air scatters blue light.' });
  const before = provider.calls.length;
  const url = new URL(provider.url).origin;
  const anthropicApi = await createCredential('anthropicApi', { apiKey: 'any', url });
  // Give this model a named rate limit, because the default rate limit is shared with the other example workflows.
  const workflow = await examples.publish(
    'two-providers.json',
    {
      'Primary Model': {
        ...(await optionsOf('two-providers.json', 'Primary Model', {
          rateLimit: byName('first choice'),
        })),
        limits: { requestsPerMinute: 1 },
      },
    },
    { anthropicApi },
  );
  const sent = [];
  for (let click = 0; click < 3; click += 1)
    sent.push(...(await examples.send(workflow, 'Dispatch')));
  const results = await Promise.all(sent.map(({ key }) => examples.resultOf(key)));
  expect(results).toEqual(Array(3).fill({ output: 'Because air scatters blue light.' }));
  const models = provider.calls.slice(before).map(({ model }) => model);
  expect(models).toHaveLength(3);
  expect(models.filter((model) => model?.startsWith('gpt')).length).toBeLessThanOrEqual(1);
});

describe('agent-batches.json', () => {
  const FILE = 'agent-batches.json';
  const data = { text: 'I was charged twice.' };

  test('retries only the failed task in a batch', async () => {
    const { provider, plain, n8n } = world;
    const ids = Array.from({ length: 10 }, (_, index) => `message-${index}`);
    const failing = 'message-3';
    provider.configure({
      answer: () => 'Billing',
      faults: [{ kind: 'status', status: 500, tasks: [failing], times: 1 }],
    });
    const workflow = await examples.publish(FILE, {
      Messages: { batchWaitMs: 2000 },
      // Disable the model's own retries, which would hide the injected failure.
      'OpenAI Chat Model': await optionsOf(FILE, 'OpenAI Chat Model', { maxRetries: 0 }),
    });
    // Publish concurrently, so that all tasks arrive within the batch wait time.
    await Promise.all(
      ids.map((task_id) => plain.publish('messages', { task_id, intent: 'classify', data })),
    );
    const results = await Promise.all(ids.map((task) => examples.resultOf(task)));
    expect(results).toEqual(ids.map(() => 'Billing'));
    expect(ids.map((task) => callsOf(task).length)).toEqual(
      ids.map((task) => (task === failing ? 2 : 1)),
    );
    const ran = { workflowId: workflow.id, status: 'success' } as const;
    expect(await n8n.api.recorded(2, ran)).toHaveLength(2);

    const sent = await examples.send(workflow, 'Dispatch');
    expect(sent).toHaveLength(50);
    for (const { key } of sent) expect(await examples.resultOf(key)).toBe('Billing');
  });

  test('completes no task when the agent could not call its model', async () => {
    await examples.publish(FILE, {
      Messages: { queue: byName('unasked'), maxAttempts: 1 },
      // Make the model unusable: AI Agent 2.2 rejects OpenAI's Responses API. Despite the error, AI Agent passes its
      // input item to its success output. The workflow must not mistake that item for a result.
      'OpenAI Chat Model': { responsesApiEnabled: true },
    });
    await world.plain.publish('unasked', { task_id: 'unasked-1', intent: 'classify', data });
    expect(await examples.failureIn('unasked')).toMatchObject({ reason: 'max_attempts_exceeded' });
  });
});

test('nightly-bulk.json answers live requests while its bulk tasks wait', async () => {
  const { provider, tasks } = world;
  const [BULK, LIVE] = [60, 5];
  provider.configure({
    answer: ({ text }) => `About ${/product:\d+/.exec(text)?.[0]}`,
    latencyMs: 200,
  });
  const before = provider.calls.length;
  const items = `Array.from({ length: ${BULK} }, (_, index) => ({ json: { product: index } }))`;
  const workflow = await examples.publish('nightly-bulk.json', {
    'List Products': { jsCode: `return ${items};` },
  });
  const sent = await examples.send(workflow, 'Dispatch Bulk');
  expect(sent).toHaveLength(BULK);
  // Wait for the warm-up: a new rate limit may admit no request in its first minute.
  await provider.waitFor((calls) => calls.length > before);

  const refs = Array.from({ length: LIVE }, (_, index) => `product:${1000 + index}`);
  const answers = await Promise.all(refs.map((ref) => examples.post('work', { ref })));
  expect(answers.map(({ status }) => status)).toEqual(refs.map(() => 202));
  const live = answers.map(({ json }) => json);
  const results = await Promise.all(live.map(({ key }) => examples.resultOf(key)));
  expect(results).toEqual(refs.map((ref) => ({ text: `About ${ref}` })));
  for (const { key } of sent) await tasks.named(key, 'done');

  const endsOf = (which: typeof sent) =>
    which.map(({ task_id }) => {
      const calls = callsOf(task_id);
      expect(calls).toHaveLength(1);
      return Number(calls[0]?.endedAt);
    });
  const lastLive = Math.max(...endsOf(live));
  const later = endsOf(sent).filter((end) => end > lastLive);
  expect(later.length).toBeGreaterThanOrEqual(BULK / 2);
});

test.each([
  ['customer-budgets', 'responses', 4000],
  ['agent-batches', 'chat', undefined],
])(
  'the agent and model of %s.json can call a tool through the %s API, and a retry pays nothing again',
  async (example, api, maxOutputTokens) => {
    const { provider, node, n8n, plain, tasks, witness } = world;
    // The response is the digits of both sums, because AI Agent 3 wraps a tool's result in JSON.
    const answer = jest.fn(({ toolResults }: LlmRequest) => toolResults.join().replace(/\D/g, ''));
    const usage = () => ({ input: 2000, output: 500 });
    provider.configure({ answer, usage, toolCalls: TWO_TOOL_CALLS });
    const { nodes } = await readExample(`${example}.json`);
    const [agent, model] = ['.agent', '.lmChatOpenAi'].map((end) =>
      nodes.find(({ type }) => type.endsWith(end)),
    ) as [INode, INode];
    const queue = `tools-${api}`;
    const workflow = draft(
      queue,
      [
        node.trigger(queue, {
          initialBackoffSeconds: 0.05,
          retryFrom: 'trigger',
          itemShape: 'item_and_fields',
        }),
        { ...agent, name: 'Root' },
        { ...model, credentials: { openAiApi: world.openAi } },
        calculator(),
        node.effect(queue),
      ],
      [
        ...inTurn('Trigger', 'Root', 'Effect'),
        { from: model.name, to: 'Root', as: 'ai_languageModel' },
        TOOL_LINK,
      ],
    );
    await publish(n8n, workflow);
    statuses.set(queue, (count) => (count > 1 ? 200 : 500));
    const data = { question: 'Add.', text: 'Add.' };
    await plain.publish(queue, { task_id: queue, intent: 'ask', data });
    const task = await tasks.named(`:task:${queue}`, 'done');
    expect(witness.bodies(queue)).toEqual(Array(2).fill('{"output":"44"}'));
    expect(callsOf(queue)).toMatchObject(Array(CALLS_OF_AN_AGENT).fill({ api, status: 200 }));
    expect(answer.mock.lastCall?.[0].maxOutputTokens).toBe(maxOutputTokens);
    expect(reportUsageIn(task)).toMatchObject({ cost_usd: 0.00135 });
  },
);
