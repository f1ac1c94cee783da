import type { Flow } from '../../../support/workflows/shapes';
import { ai, core, type Part } from '../../../support/workflows/shapes/flow';
import { chatModel } from '../../../support/workflows/shapes/steps';
import { CONTINUES, post } from '../../../support/workflows/retrySteps';
import { failingSteps, FROM_AI, stepsOf, TEXT } from './failingSteps';

/* A task's text is the script of its agent's tool calls: see `failingSteps.ts`. */

const { worker, stepsFor, agent, helpdesk, request, url } = failingSteps();

const AGENTS = [3.1, 2.2, 1.7];
const FAILED = ['tool Helpdesk'];
const queueOf = (name: string, version: number) => `${name}-${Math.floor(version)}`;
const inBatch = (batchSize: number) => ({ trigger: { batchSize, batchWaitMs: 60_000 } });

test.concurrent.each(AGENTS)(
  'AI Agent %s: only a last call that failed is shown',
  async (version) => {
    const cases = {
      200: [],
      503: FAILED,
      '503,200': [],
      '200,429': FAILED,
      '503,404': FAILED,
      '503+200': FAILED,
      '200+503': FAILED,
      '503+404': ['tool Helpdesk 2'],
      '503+200,201': [],
    };
    const found = await stepsFor(
      Object.keys(cases),
      queueOf('calls', version),
      (made) => agent(made, version),
      { trigger: { atToolRateLimit: 'tell_agent' } },
    );
    expect(found).toEqual(Object.values(cases));
  },
);

async function workflowTool(made: Flow, setting: object = {}): Promise<Part> {
  const id = await made.subWorkflow((inner) =>
    inner.append(request('{{ $json.query ?? $json.input }}', setting)),
  );
  return { ...made.node.callTool(id), name: 'Helpdesk' };
}

const TOOLS: Record<string, (made: Flow) => Part | Promise<Part>> = {
  code: () =>
    ai('Helpdesk', 'toolCode', 1.3, {
      description: 'Helps',
      jsCode: "if ((query.input ?? query) !== '200') throw new Error('Status 503'); return 'ok'",
    }),
  workflow: (made) => workflowTool(made),
  mcp: () =>
    ai('Helpdesk', 'mcpClientTool', 1.3, {
      endpointUrl: url('mcp'),
      serverTransport: 'httpStreamable',
    }),
  continuing: () => ({ ...helpdesk(), ...CONTINUES }),
  retrying: () => ({ ...helpdesk(), retryOnFail: true, maxTries: 2, waitBetweenTries: 1 }),
};

describe.each([3.1, 2.2])('under AI Agent %s', (version) => {
  test.concurrent.each(Object.entries(TOOLS))(
    'a %s tool is shown if it failed',
    async (name, tool) => {
      const { run } = await worker(queueOf(name, version), async (made) =>
        agent(made, version, await tool(made)),
      );
      const texts = ['503', '200,503', '503,200', '200'];
      const tasks = await Promise.all(texts.map((text, at) => run(`task-${at}`, { text })));
      expect(tasks.map(stepsOf)).toEqual([FAILED, FAILED, [], []]);
      expect(tasks[0]?.failed_steps?.[0]?.message).toMatch(/503|Service unavailable/);
    },
  );

  test.concurrent("a sub-agent's tool is shown, for its own task", async () => {
    const build = (made: Flow) => {
      const parameters = { toolDescription: 'Helps', text: `=${FROM_AI}`, options: {} };
      const expert = agent(made, version, ai('Expert', 'agentTool', version, parameters));
      chatModel(made, expert, { vendor: 'completions' });
      made.attach(helpdesk(), expert, 'ai_tool');
    };
    const texts = ['200', '503', '201'];
    expect(await stepsFor(texts, queueOf('expert', version), build, inBatch(3))).toEqual([
      [],
      FAILED,
      [],
    ]);
  });

  test.concurrent('a sub-agent that fails is shown', async () => {
    const build = (made: Flow) => {
      const parameters = { toolDescription: 'Helps', text: `=${FROM_AI}`, options: {} };
      const expert = agent(made, version, ai('Expert', 'agentTool', version, parameters));
      chatModel(made, expert, { vendor: 'completions', fault: { kind: 'status', status: 400 } });
    };
    expect(await stepsFor(['200'], queueOf('broken', version), build)).toEqual([['tool Expert']]);
  });

  test.concurrent(
    "an error that a tool's workflow went past is shown, for its own task",
    async () => {
      const build = async (made: Flow) => agent(made, version, await workflowTool(made, CONTINUES));
      expect(await stepsFor(['200', '503'], queueOf('inner', version), build, inBatch(2))).toEqual([
        [],
        ['continued Sub-workflow Store'],
      ]);
    },
  );

  test.concurrent('a success in the next pass of a loop does not hide a failure', async () => {
    const build = (made: Flow) => {
      made.append(core('Split', 'splitOut', 1, { fieldToSplitOut: 'data.rows' }));
      made.append(core('Loop', 'splitInBatches', 3));
      made.branch('Loop', 1, core('Pass', 'noOp', 1));
      agent(made, version, helpdesk(), { text: "={{ $json['data.rows'] }}" });
      made.connect({ to: 'Loop' });
    };
    const { run } = await worker(queueOf('loop', version), build);
    expect(stepsOf(await run('a', { rows: ['503', '200', '503,200'] }))).toEqual(FAILED);
  });

  test.concurrent('a failed tool of an attempt that was continued is shown once', async () => {
    const build = (made: Flow) => [agent(made, version), made.append(post(made, 'Mail', [503]))];
    const task = await (
      await worker(queueOf('restored', version), build)
    ).run('a', { text: '404' });
    expect([task.starts, stepsOf(task)]).toEqual([['Mail'], FAILED]);
  });
});

test.concurrent(
  'the first HTTP Request Tool, which returns its error as a response, is shown',
  async () => {
    const parameters = { toolDescription: 'Helps', url: url('{status}').slice(1) };
    const { run } = await worker('legacy', (made) =>
      agent(made, 1.7, ai('Helpdesk', 'toolHttpRequest', 1.1, parameters)),
    );
    expect((await run('a', { text: '503' })).failed_steps).toMatchObject([
      { kind: 'tool', node: 'Helpdesk', http_status: 503 },
    ]);
    expect(stepsOf(await run('b', { text: '200' }))).toEqual([]);
  },
);

const BATCH = ['200', '201', '503', '404,200'];

test.concurrent.each(AGENTS)(
  'in a batch, a call of AI Agent %s belongs to its task',
  async (version) => {
    const build = (made: Flow) => agent(made, version);
    const found = await stepsFor(BATCH, queueOf('batch', version), build, inBatch(4));
    expect(found).toEqual([[], [], FAILED, []]);
  },
);

test.concurrent.each(['code', 'workflow', 'mcp'])(
  'a call of a %s tool belongs to its task although AI Agent 2.2 handles the items concurrently',
  async (name) => {
    const options = { batching: { batchSize: 4 } };
    const build = async (made: Flow) => agent(made, 2.2, await TOOLS[name]?.(made), { options });
    const texts = ['200', '503', '404,200', '200,503'];
    expect(await stepsFor(texts, `concurrent-${name}`, build, inBatch(4))).toEqual([
      [],
      FAILED,
      [],
      FAILED,
    ]);
  },
);

test.concurrent(
  'in a batch, an agent on the second output of If serves the task on that output',
  async () => {
    const build = (made: Flow) => {
      made.append(made.node.when('Skip?', `=${TEXT}`, 'skip'));
      const root = made.branch(
        'Skip?',
        1,
        ai('Agent', 'agent', 3.1, { promptType: 'define', text: '={{ $json.data.text }}' }),
      );
      chatModel(made, root, { vendor: 'completions' });
      made.attach(helpdesk(), root, 'ai_tool');
    };
    const { run } = await worker('branches', build, inBatch(2));
    const tasks = await Promise.all([run('a', { text: 'skip' }), run('b', { text: '503' })]);
    expect(tasks.map(stepsOf)).toEqual([[], FAILED]);
    expect(tasks).toMatchObject([
      { result: { task_id: 'a' } },
      { result: { output: 'It is late.' } },
    ]);
  },
);

test.concurrent.each([3.1, 2.2])(
  'Complete as a tool of AI Agent %s is not shown once its result is valid',
  async (version) => {
    const build = (made: Flow) => {
      const options = { resultSchema: '{"enum": ["valid"]}' };
      const result = "={{ $fromAI('result') }}";
      agent(made, version, made.node.taskTool('Complete', 'complete', { result, options }));
    };
    const task = await (
      await worker(queueOf('complete', version), build)
    ).run('a', { text: 'wrong,valid' });
    expect([task.result, stepsOf(task)]).toEqual(['valid', []]);
  },
);
