import { reportUsageIn } from '../../../src/base/domain/usage';
import { listenOnLoopback, type Loopback, sendJson } from '../../support/process/loopback';
import type { Design } from './blocks';
import { MAIN, type Workflows } from './compile';
import { describeScenario, findViolations } from './rules';
import { type Ending, type Scenario, useSimulation } from './simulation';

/* A worker that shuts down can suspend an execution between two nodes, for another worker to resume. */

const simulation = useSimulation();

const IN_TURN: Design = {
  items: 2,
  blocks: [{ kind: 'key' }, { kind: 'post' }, { kind: 'message' }, { kind: 'mail' }],
};
const DESIGNS: [string, Design][] = [
  ['nodes in turn', IN_TURN],
  [
    'a loop',
    { items: 2, blocks: [{ kind: 'loop', size: 1, body: [{ kind: 'post' }, { kind: 'post' }] }] },
  ],
  [
    'a sub-workflow that waits',
    {
      items: 1,
      blocks: [
        { kind: 'call', mode: 'once', body: [{ kind: 'wait' }, { kind: 'post' }] },
        { kind: 'post' },
        { kind: 'post' },
      ],
    },
  ],
];

test.each(DESIGNS)(
  'a task with %s repeats no finished write if it fails after a suspension at every node',
  async (_what, design) => {
    const [expected] = (await simulation().run(design, [{ faults: [] }])) as [Ending];
    const at = expected.points.findLast(({ of }) => of === 'request');
    if (!at) throw new Error('The workflow has made no request');
    const suspends = 'after_nodes';
    const scenarios: Scenario[] = [
      { suspends, faults: [] },
      { suspends, faults: [{ kind: 'error', at }], prunes: true },
      { suspends, faults: [{ kind: 'crash_before', at }], prunes: true, isWorker: true },
      { suspends, faults: [{ kind: 'unavailable', at }], prunes: true, retryFrom: 'failed_node' },
    ];
    const endings = await simulation().run(design, scenarios);
    expect(endings.map(({ faults }) => faults)).toEqual(scenarios.map(({ faults }) => faults));
    expect(
      endings.flatMap((ending, index) =>
        findViolations(design, expected, ending).map(
          (violation) => `${describeScenario(scenarios[index] as Scenario)}: ${violation}`,
        ),
      ),
    ).toEqual([]);
  },
);

test('a task whose execution is suspended before its trigger runs does its work once', async () => {
  const [expected, ending] = (await simulation().run(IN_TURN, [
    { faults: [] },
    { faults: [], suspends: 'at_start' },
  ])) as [Ending, Ending];
  expect(findViolations(IN_TURN, expected, ending)).toEqual([]);
});

describe('a task with three LLM requests, suspended at every node,', () => {
  const THREE: Design = {
    items: 1,
    blocks: [{ kind: 'post' }, { kind: 'post' }, { kind: 'post' }],
  };
  /** Each response costs more than a dollar. */
  const usageMetadata = { promptTokenCount: 1000, candidatesTokenCount: 1_000_000 };
  let provider: Loopback;
  let requests: number;
  beforeAll(async () => {
    provider = await listenOnLoopback(async (_request, response) => {
      requests += 1;
      sendJson(response, 200, { n: 0, trail: '', candidates: [], usageMetadata });
    });
  });
  afterAll(() => provider.stop());

  async function runWith(budget: object) {
    requests = 0;
    const url = `${provider.url}/v1beta/models/gemini-2.5-flash:generateContent`;
    const edit = (workflows: Workflows) => {
      for (const node of workflows[MAIN]?.nodes ?? []) {
        if (node.name === 'Trigger') Object.assign(node.parameters, { budget });
        if (!node.name.startsWith('Post')) continue;
        node.type = '@n8n/n8n-nodes-langchain.googleGemini';
        node.parameters.url = url;
      }
    };
    const scenario: Scenario = { faults: [], suspends: 'after_nodes', edit };
    const [{ record }] = (await simulation().run(THREE, [scenario])) as [Ending];
    return record;
  }

  test('has all of them in its usage', async () => {
    const record = await runWith({});
    expect([record.state, reportUsageIn(record)?.calls]).toEqual(['done', 3]);
  });

  test('sends no further request once its budget is spent', async () => {
    const record = await runWith({ maxCostPerTask: 1 });
    expect([record.state, requests]).toEqual(['dead_lettered', 1]);
    expect(record.reason).toBe('budget_exceeded');
  });
});
