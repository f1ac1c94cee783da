import { EventEmitter, once } from 'node:events';

import { VERSIONS } from '../../../nodes/lib/forms/versions';
import { NEWEST_VERSION } from '../../support/nodes/nodeVersions';
import { type LlmRequest, type Provider, startProvider } from '../../support/llm/provider';
import { KEEP_COMPLETED_JOBS } from '../../support/n8n/sharedN8n';
import { eventually, untilWithBackoff } from '../../support/time/until';
import { draft, inTurn, nodesOf, publish, type NodeDraft } from '../../support/nodes/workflowNodes';
import { useOwnN8n } from '../../support/n8n/useOwnN8n';

// These tests kill the main process of one n8n in turn, because starting an n8n costs more than they do.

/** The side effects that were requested, in order. */
const requested: string[] = [];
/** A side effect named `<prefix>-…` blocks its execution until the test releases the prefix. */
const held = new Set(['research', 'large', 'pages']);
const releases = new EventEmitter().setMaxListeners(0);
function release(prefix: string): void {
  held.delete(prefix);
  releases.emit(prefix);
}
afterAll(() => held.forEach(release));

const world = useOwnN8n({
  env: KEEP_COMPLETED_JOBS,
  witness: {
    async answer(key) {
      requested.push(key);
      const [prefix = ''] = key.split('-');
      if (held.has(prefix)) await once(releases, prefix);
      return 200;
    },
  },
});
const node = () => nodesOf(world.credentials, world.witness.url);

describe('a conversation', () => {
  const CHAT = 'chat';
  const RESEARCH = 'research';

  let provider: Provider;

  /**
   * Returns the mock LLM response: one topic per chat message for the planner, and the research results for the writer.
   */
  function answer({ text }: LlmRequest): string {
    const [order, ...rest] = text.split('\n');
    return order === 'Plan:' ? JSON.stringify(rest) : `Reply: ${rest.join(', ')}`;
  }

  beforeAll(async () => {
    provider = await startProvider({ answer });
    await publishResearchers();
    await publishChat();
    await publishLookup();
  });
  afterAll(() => provider?.stop());

  const chainOf = (nodes: readonly NodeDraft[]) => inTurn(...nodes.map(({ name }) => name));

  async function publishResearchers(): Promise<void> {
    const nodes = [
      node().trigger(RESEARCH),
      node().effect(`${RESEARCH}-{{ $json.ref }}`),
      node().task('Complete', 'complete', { result: "=about {{ $('Trigger').item.json.ref }}" }),
    ];
    await publish(world.n8n, draft(RESEARCH, nodes, chainOf(nodes)));
  }

  /**
   * Publishes the chat workflow: an agent plans, Run in Parallel waits for the research, and a second agent writes the
   * reply.
   */
  async function publishChat(): Promise<void> {
    const { n8n, credentials } = world;
    const openAi = await n8n.api.createCredential({
      name: 'model',
      type: 'openAiApi',
      data: { apiKey: 'any', url: provider.url },
    });
    const agent = (name: string, text: string): NodeDraft => {
      const { parameters, ...more } = node().agent();
      return { ...more, name, parameters: { ...parameters, text }, executeOnce: true };
    };
    const nodes: NodeDraft[] = [
      node().trigger(CHAT, { options: { conversationFrom: 'data.chat_id', silenceSeconds: 2 } }),
      agent('Planner', '=Plan:\n{{ $json.data.text }}'),
      {
        name: 'Run in Parallel',
        type: 'n8n-nodes-agent-swarm.runInParallel',
        typeVersion: NEWEST_VERSION,
        parameters: { childrenFrom: 'list', queue: RESEARCH },
        credentials,
      },
      agent(
        'Writer',
        "=Write:\n{{ $('Run in Parallel').all().map(({ json }) => json.result).join('\\n') }}",
      ),
      node().effect(
        'reply',
        "={{ JSON.stringify({ chat: $('Trigger').first().json.task_id, text: $json.output }) }}",
      ),
      node().task('Complete', 'complete', { result: "={{ $('Writer').first().json.output }}" }),
    ];
    const models = ['Planner', 'Writer'].map(
      (to) => ({ from: 'Model', to, as: 'ai_languageModel' }) as const,
    );
    await publish(
      n8n,
      draft(CHAT, [...nodes, node().model(openAi)], [...chainOf(nodes), ...models]),
    );
  }

  /** Publishes a webhook workflow that responds with the output of Task: Get. */
  async function publishLookup(): Promise<void> {
    const nodes = [
      node().webhook('status'),
      node().task('Get', 'get', { task: 'key', queue: CHAT, key: '={{ $json.body.key }}' }),
    ];
    await publish(world.n8n, draft('status', nodes, chainOf(nodes)));
  }

  async function statusOf(key: string): Promise<{ state?: string; result?: unknown }> {
    const response = await fetch(`${world.n8n.url}/webhook/status`, {
      method: 'POST',
      headers: { 'content-type': 'application/json' },
      body: JSON.stringify({ key }),
    });
    return (await response.json()) as object;
  }

  /**
   * Publishes a chat message directly to RabbitMQ, as a messaging gateway outside n8n would. The task ID serves as the
   * idempotency key.
   */
  const say = (text: string) =>
    world.plain.publish(CHAT, {
      task_id: `message-${text}`,
      intent: 'chat',
      data: { chat_id: 'ada', text },
    });

  test('chat messages are answered once and in order, even if n8n is killed while the chat waits at Run in Parallel', async () => {
    const { n8n, witness } = world;
    await Promise.all([say('ants'), say('bees')]);
    await world.tasks.inState(CHAT, 'waiting');
    await witness.waitFor(({ counts }) =>
      ['ants', 'bees'].every((text) => counts().has(`${RESEARCH}-${text}`)),
    );
    await say('cats');
    await eventually(async () => expect((await statusOf('message-cats')).state).toBe('queued'));

    await n8n.kill('main');
    await say('dogs');
    // Send two duplicates: "ants" belongs to the suspended task, and "cats" is still queued.
    await say('ants');
    await say('cats');
    await n8n.restart('main');
    await say('eels');
    await eventually(async () => expect((await statusOf('message-eels')).state).toBe('queued'));
    release(RESEARCH);

    const first = 'Reply: about ants, about bees';
    const second = 'Reply: about cats, about dogs, about eels';
    await eventually(async () => expect((await statusOf('message-eels')).state).toBe('done'));
    const topics = ['ants', 'bees', 'cats', 'dogs', 'eels'];
    expect(await Promise.all(topics.map((text) => statusOf(`message-${text}`)))).toMatchObject(
      [first, first, second, second, second].map((result) => ({ state: 'done', result })),
    );

    // Send one more message. Its reply must cover only this message, which proves that no earlier message was left
    // unanswered.
    await say('figs');
    await witness.waitFor(({ bodies }) => bodies('reply').some((body) => body.includes('figs')));
    expect(witness.bodies('reply').map((body) => JSON.parse(body) as unknown)).toEqual(
      [first, second, 'Reply: about figs'].map((text) => ({ chat: 'ada', text })),
    );
    expect(topics.map((text) => witness.counts().get(`${RESEARCH}-${text}`))).toEqual([
      1, 1, 1, 1, 1,
    ]);
    // Three executions, each with one LLM request from the planner and one from the writer.
    expect(provider.calls).toHaveLength(6);
  });
});

describe('a tenant limit', () => {
  const QUEUE = 'orders';
  const BACKLOG = 45;

  beforeAll(async () => {
    const nodes = [
      node().trigger(QUEUE, {
        options: { tenantAtOnce: 1 },
        leaseDurationSeconds: 6,
      }),
      node().effect('{{ $json.task_id }}'),
    ];
    await publish(world.n8n, draft(QUEUE, nodes, inTurn(...nodes.map(({ name }) => name))));
  });

  const started = () =>
    requested.flatMap((key) => /^large-(\d+)$/.exec(key)?.[1] ?? []).map(Number);

  const send = (tenant: string, index: number) =>
    world.plain.publish(
      QUEUE,
      { task_id: `${tenant}-${index}`, intent: 'order', tenant },
      { messageId: `${tenant}-${index}` },
    );

  async function runOthers(tenant: string): Promise<void> {
    await Promise.all([0, 1, 2].map((index) => send(tenant, index)));
    await world.witness.waitFor(({ counts }) => counts().has(`${tenant}-2`));
  }

  test("a tenant's queued tasks still run one at a time and in order after n8n's main process is killed", async () => {
    const { n8n, plain, witness } = world;
    const all = Array.from({ length: BACKLOG }, (_, index) => index);
    await Promise.all(all.map((index) => send('large', index)));
    await eventually(async () => expect(await plain.exists(`${QUEUE}.lane.0`)).toBe(true));
    await plain.waitForDepth(`${QUEUE}.lane.0`, BACKLOG - 2);
    await runOthers('before');

    // While the main process is down, the worker keeps running the first task. Nothing renews the slot that the task
    // holds in its tenant's concurrency limit.
    await n8n.kill('main');
    // Until RabbitMQ drops the dead consumer, it delivers new messages to it and then marks them as redelivered. A
    // redelivered message without a timestamp counts as the oldest, so this task would overtake the backlog.
    await plain.waitForConsumers(QUEUE, 0);
    await send('large', BACKLOG);
    await n8n.restart('main');
    await runOthers('after');
    expect(started()).toEqual([0]);

    release('large');
    await witness.waitFor(({ counts }) => counts().has(`large-${BACKLOG}`));
    expect(started()).toEqual([...all, BACKLOG]);
  });
});

describe('Run in Parallel', () => {
  beforeAll(() => Promise.all(['pages', 'lines'].map(publishAgents)));

  /** Publishes a worker that completes each task with the result `{ read: <ref> }`. */
  async function publishAgents(queue: string): Promise<void> {
    const all = [
      node().trigger(queue),
      node().effect(`${queue}-{{ $json.ref }}`),
      node().task('Complete', 'complete', {
        result: "={{ { read: $('Trigger').item.json.ref } }}",
      }),
    ];
    await publish(world.n8n, draft(queue, all, inTurn(...all.map(({ name }) => name))));
  }

  const parallel = (queue: string, typeVersion = NEWEST_VERSION): NodeDraft => ({
    name: 'Run in Parallel',
    type: 'n8n-nodes-agent-swarm.runInParallel',
    typeVersion,
    parameters: { childrenFrom: 'list', children: '={{ ["a", "b", "c"] }}', queue },
    credentials: world.credentials,
  });

  const countsOf = (...keys: string[]) => keys.map((key) => world.witness.counts().get(key));

  test('child tasks run only once, even if n8n is killed and their parent task is retried', async () => {
    const { n8n, plain, witness } = world;
    const all = [
      node().trigger('master', { initialBackoffSeconds: 0.2 }),
      parallel('pages'),
      node().when('First?', "={{ $('Trigger').item.json.swarm.attempt }}", 1),
      node().stop(),
      node().effect(
        'result-{{ $json.result.read }}',
        "={{ JSON.stringify([$json.index, $('Trigger').item.json.task_id]) }}",
      ),
    ];
    const links = [
      ...inTurn('Trigger', 'Run in Parallel', 'First?', 'Break'),
      { from: 'First?', to: 'Effect', output: 1 },
    ];
    const { id } = await publish(n8n, draft('master', all, links));
    await plain.publish('master', { task_id: 'plan', intent: 'research' });
    await world.tasks.inState('master', 'waiting');
    const pages = ['pages-a', 'pages-b', 'pages-c'];
    await witness.waitFor(({ counts }) => pages.every((page) => counts().has(page)));
    await n8n.kill('main');
    release('pages');
    await n8n.restart('main');
    const results = ['result-a', 'result-b', 'result-c'];
    await witness.waitFor(({ counts }) => results.every((one) => counts().has(one)));
    expect(await world.tasks.inState('master', 'done')).toMatchObject({
      attempts: '1',
      crashes: '0',
    });
    expect(countsOf(...pages, ...results)).toEqual(Array(6).fill(1));
    expect(
      results.flatMap((one) => witness.bodies(one).map((body) => JSON.parse(body) as unknown)),
    ).toEqual([
      [0, 'plan'],
      [1, 'plan'],
      [2, 'plan'],
    ]);
    const executions = await n8n.api.recorded(2, { workflowId: id });
    expect(executions.map(({ status }) => status)).toEqual(['success', 'error']);
  });

  /** Executes Run in Parallel manually, and returns its results and hints. */
  async function testByHand(queue: string, version?: number) {
    const { api } = world.n8n;
    const all = [node().start(), parallel(queue, version)];
    const { id } = await api.createWorkflow(draft(queue, all, inTurn('Start', 'Run in Parallel')));
    const { executionId } = await api.runManually(id, 'Start');
    return await untilWithBackoff('The end of the test', async () => {
      const { status, data } = await api.execution(String(executionId));
      const [ran] = data?.resultData.runData['Run in Parallel'] ?? [];
      const found = ran?.data?.main?.[0]?.map(({ json }) => [json.ref, json.state, json.result]);
      const hints = ran?.hints?.map(({ message }) => message);
      const error = data?.resultData.error?.message;
      return (status === 'success' || status === 'error') && { found, hints, error };
    });
  }

  test.each(VERSIONS.slice(1))(
    'a manual execution of node version %s returns the results of its tasks, and counts them',
    async (version) => {
      expect(await testByHand('lines', version)).toEqual({
        found: ['a', 'b', 'c'].map((ref) => [ref, 'done', { read: ref }]),
        hints: ['3 done'],
      });
    },
  );

  test('a manual execution without a published trigger sends nothing: it fails, or returns placeholders in node version 3', async () => {
    await world.plain.declare('nobody');
    expect(await testByHand('nobody')).toMatchObject({
      found: undefined,
      error: `Publish the worker's workflow first: no trigger consumes the queue "nobody"`,
    });
    const { found, hints } = await testByHand('nobody', 3);
    expect(found).toEqual(['a', 'b', 'c'].map((ref) => [ref, 'open', undefined]));
    expect(hints).toEqual([expect.stringMatching(/^Nothing was sent, .* is not published/)]);
    expect((await world.plain.depth('nobody')).ready).toBe(0);
  });

  test("a manual execution that sends nothing still gives its first task to the trigger's test", async () => {
    const { api } = world.n8n;
    await testByHand('unborn');
    const { id } = await api.createWorkflow(
      draft('unborn', [node().trigger('unborn'), node().forget()], inTurn('Trigger', 'Forget')),
    );
    const { data } = await api.executionEnd(
      String((await api.runManually(id, 'Trigger')).executionId),
    );
    expect(data?.resultData.runData.Trigger?.[0]?.data?.main?.[0]).toMatchObject([
      { json: { ref: 'a', data: { text: 'a' } } },
    ]);
  });

  test('an execution started by a webhook resumes with the results of its child tasks', async () => {
    const { n8n, witness } = world;
    const webhook = {
      httpMethod: 'POST',
      path: 'parallel',
      responseMode: 'onReceived',
      options: {},
    };
    const all = [
      { ...node().webhook('parallel'), parameters: webhook },
      parallel('lines'),
      node().effect('called-{{ $json.result.read }}'),
    ];
    await publish(n8n, draft('called', all, inTurn('Webhook', 'Run in Parallel', 'Effect')));
    await fetch(`${n8n.url}/webhook/parallel`, { method: 'POST' });
    const results = ['called-a', 'called-b', 'called-c'];
    await witness.waitFor(({ counts }) => results.every((one) => counts().has(one)));
    expect(countsOf(...results)).toEqual([1, 1, 1]);
  });

  test('Run in Parallel works in each iteration of a loop, in a sub-workflow, and nested in a child task', async () => {
    const { n8n, plain, witness } = world;
    const complete = node().task('Complete', 'complete', {
      result: "={{ { read: $input.all().map(({ json }) => json.result.read).join('') } }}",
    });
    const inner = [
      node().trigger('chapters'),
      parallel('lines'),
      { ...complete, executeOnce: true },
    ];
    await publish(n8n, draft('chapters', inner, inTurn('Trigger', 'Run in Parallel', 'Complete')));
    const called = [node().called(), parallel('lines')];
    const sub = await publish(n8n, draft('sub', called, inTurn('Called', 'Run in Parallel')));
    const loop = {
      name: 'Loop',
      type: 'n8n-nodes-base.splitInBatches',
      typeVersion: 3,
      parameters: { batchSize: 2, options: {} },
    };
    const all = [
      node().trigger('book'),
      { ...parallel('chapters'), name: 'Chapters' },
      loop,
      {
        ...parallel('lines'),
        parameters: { queue: 'lines', options: { ref: '={{ $json.ref }}' } },
      },
      node().call(sub.id),
      {
        ...node().effect(
          'book',
          '={{ JSON.stringify($input.all().map(({ json }) => json.result.read)) }}',
        ),
        executeOnce: true,
      },
    ];
    const links = [
      ...inTurn('Trigger', 'Chapters', 'Loop'),
      { from: 'Loop', to: 'Run in Parallel', output: 1 },
      { from: 'Run in Parallel', to: 'Loop' },
      { from: 'Loop', to: 'Call' },
      ...inTurn('Call', 'Effect'),
    ];
    await publish(n8n, draft('book', all, links));
    await plain.publish('book', { task_id: 'book', intent: 'write' });
    await witness.waitFor(({ counts }) => counts().has('book'));
    expect(witness.bodies('book').map((body) => JSON.parse(body) as unknown)).toEqual([
      ['a', 'b', 'c', 'a', 'b', 'c', 'a', 'b', 'c'],
    ]);
    expect(await world.tasks.inState('book', 'done')).toMatchObject({
      attempts: '0',
      crashes: '0',
    });
  });
});

test("resuming the executions of the earlier tests left no error in n8n's log", () => {
  expect(world.n8n.logs()).not.toMatch(/is running already|could not be resumed|signature=/);
});
