import { VERSIONS } from '../../../../nodes/lib/forms/versions';
import { atVersion } from '../../../support/nodes/nodeParameters';
import { draft, inTurn, publish, type NodeDraft } from '../../../support/nodes/workflowNodes';
import { chainRoot, MODEL_LINKS, openAiModel } from '../../../support/workflows/agentWorld';
import { useSharedN8n } from '../../../support/n8n/useSharedN8n';

const VERSION_1 = {
  runsEqualItems: false,
  reusesResponses: false,
  cancelStopsItself: false,
  limitsRounds: false,
  monitorsBudgets: false,
  rejectsFixedExpressions: false,
};
const VERSION_2 = {
  runsEqualItems: true,
  reusesResponses: true,
  cancelStopsItself: true,
  limitsRounds: true,
  monitorsBudgets: true,
  rejectsFixedExpressions: false,
};
const VERSION_2_1 = { ...VERSION_2, rejectsFixedExpressions: true };

/** What each node version does with its defaults. The rows of released versions must never change. */
const BEHAVIOUR = [
  { version: 1, ...VERSION_1 },
  { version: 2, ...VERSION_2 },
  { version: 2.1, ...VERSION_2_1 },
  { version: 3, ...VERSION_2_1 },
  { version: 4, ...VERSION_2_1, cancelStopsItself: false },
  { version: 5, ...VERSION_2_1, cancelStopsItself: false },
];

const PACKAGE = 'n8n-nodes-agent-swarm';

// HTTP 409 is no service error, so the retry starts at the trigger in every version.
const answer = (key: string, count: number) =>
  key.startsWith('fails-once') && count === 1 ? 409 : 200;
const world = useSharedN8n({ witness: { answer } });

const callsOf = (model: string) => world.provider.calls.filter((call) => call.model === model);

const withVersion = (typeVersion: number, nodes: readonly NodeDraft[]): NodeDraft[] =>
  nodes.map((node) => (node.type.startsWith(`${PACKAGE}.`) ? atVersion(node, typeVersion) : node));

const dispatch = (queue: string, parameters: object = {}): NodeDraft => ({
  ...world.node.task('Dispatch', 'dispatch', { queue, intent: 'book', ...parameters }),
  credentials: world.credentials,
});

const model = (name: string, parameters: object = {}): NodeDraft[] => [
  world.node.limitedModel(name, parameters),
  openAiModel(world, name),
];

test('the expected behaviour is listed for every node version', () => {
  expect(BEHAVIOUR.map(({ version }) => version)).toEqual(VERSIONS);
});

describe.each(BEHAVIOUR)('node version $version', ({ version, ...expected }) => {
  const named = (name: string) => `${name}-v${String(version).replace('.', '-')}`;
  const verb = (does: boolean, yes: string, no: string) => (does ? yes : no);

  /** Runs the nodes in sequence as a manual execution. */
  const run = (steps: NodeDraft[], subNodes: NodeDraft[] = []) =>
    world.run(withVersion(version, [...steps, ...subNodes]), [
      ...inTurn('Start', ...steps.map(({ name }) => name)),
      ...(subNodes.length > 0 ? MODEL_LINKS : []),
    ]);

  /** Publishes a workflow that runs the nodes in sequence for each task of the queue, and sends it one task. */
  async function consume(queue: string, steps: NodeDraft[], subNodes: NodeDraft[] = []) {
    const line = [world.node.trigger(queue), ...steps];
    const links = [
      ...inTurn(...line.map(({ name }) => name)),
      ...(subNodes.length > 0 ? MODEL_LINKS : []),
    ];
    const nodes = withVersion(version, [...line, ...subNodes]);
    const workflow = await publish(world.n8n, draft(queue, nodes, links));
    await world.plain.publish(queue, { task_id: 'first', intent: 'book' });
    return workflow;
  }

  test(`Dispatch turns two equal items into ${verb(expected.runsEqualItems, 'two tasks', 'one task')}`, async () => {
    const queue = named('equal');
    await world.plain.declare(queue);
    const rows: NodeDraft = {
      name: 'Rows',
      type: 'n8n-nodes-base.set',
      typeVersion: 3.4,
      parameters: { mode: 'raw', jsonOutput: JSON.stringify({ rows: [{ tea: 2 }, { tea: 2 }] }) },
    };
    const split: NodeDraft = {
      name: 'Split',
      type: 'n8n-nodes-base.splitOut',
      typeVersion: 1,
      parameters: { fieldToSplitOut: 'rows', options: {} },
    };
    expect((await run([rows, split, dispatch(queue)])).status).toBe('success');
    const messages = await world.plain.drain(queue);
    const keys = new Set(messages.map(({ headers }) => headers['x-idempotency-key']));
    expect(keys.size).toBe(expected.runsEqualItems ? 2 : 1);
  });

  test(`an expression in a Fixed field or prompt is ${verb(expected.rejectsFixedExpressions, 'rejected', 'sent as text')}`, async () => {
    const name = named('fixed');
    await world.plain.declare(name);
    const text = '{{ $json.text }}';
    const root = chainRoot();
    const executions = [
      await run([dispatch(name, { ref: text })]),
      await run([{ ...root, parameters: { ...root.parameters, text } }], model(name)),
    ];
    const errors = executions.map(({ data }) => data?.resultData.error?.message);
    const sent = [(await world.plain.drain(name)).length, callsOf(name).length];
    const rejected = expect.stringContaining('from Fixed');
    expect({ errors, sent }).toEqual(
      expected.rejectsFixedExpressions
        ? { errors: [rejected, rejected], sent: [0, 0] }
        : { errors: [undefined, undefined], sent: [1, 1] },
    );
  });

  test(`a retry ${verb(expected.reusesResponses, 'reuses the LLM response', 'repeats the LLM request')} of the failed attempt, and completes the task`, async () => {
    const queue = named('fails-once');
    const steps = [chainRoot(), world.node.effect(queue), world.node.task('Complete', 'complete')];
    await consume(queue, steps, model(queue));
    await world.tasks.inState(queue, 'done');
    expect(world.witness.counts().get(queue)).toBe(2);
    expect(callsOf(queue)).toHaveLength(expected.reusesResponses ? 1 : 2);
  });

  test(`Cancel ${verb(expected.cancelStopsItself, 'blocks', 'allows')} the next LLM request of its own execution`, async () => {
    const queue = named('canceled');
    const steps = [world.node.task('Cancel', 'cancel', { task: 'delivery' }), chainRoot()];
    const { id } = await consume(queue, steps, model(queue));
    await world.tasks.inState(queue, 'canceled');
    const [recorded] = await world.n8n.api.recorded(1, { workflowId: id });
    const { status } = await world.n8n.api.executionEnd(recorded?.id ?? '');
    expect([status, callsOf(queue).length]).toEqual(
      expected.cancelStopsItself ? ['error', 0] : ['success', 1],
    );
  });

  test(`a workflow that dispatches to its own queue ${verb(expected.limitsRounds, 'fails', 'continues')} after 20 rounds`, async () => {
    const queue = named('cycle');
    const data = '={{ { round: ($json.data?.round ?? 0) + 1 } }}';
    const last = world.node.when('Last?', '={{ $json.data?.round ?? 0 }}', 21);
    const nodes = [
      world.node.trigger(queue, { maxAttempts: 1 }),
      last,
      world.node.effect(queue),
      dispatch(queue, { data }),
    ];
    const links = [
      ...inTurn('Trigger', 'Last?', 'Effect'),
      { from: 'Last?', to: 'Dispatch', output: 1 },
    ];
    await publish(world.n8n, draft(queue, withVersion(version, nodes), links));
    await world.plain.publish(queue, { task_id: 'first', intent: 'book' });
    if (expected.limitsRounds) {
      const [deadLetter] = await world.plain.take(`${queue}.dead`, 1);
      expect(deadLetter?.headers['x-swarm-failure']).toContain('Max Rounds is 20');
    } else {
      await world.witness.waitFor(({ counts }) => counts().has(queue));
    }
    expect(world.witness.counts().has(queue)).toBe(!expected.limitsRounds);
  });

  test(`the monitor ${verb(expected.monitorsBudgets, 'reports', 'ignores')} an exhausted budget`, async () => {
    const name = named('budget');
    const { api } = world.n8n;
    // The first request exceeds the budget, so the second is refused.
    const form = {
      prices: { input: 0, output: 1e6 },
      budget: { maxCostPerDay: 1, name },
      options: { maxOutputTokens: 1 },
    };
    await run([chainRoot()], model(name, form));
    expect((await run([chainRoot()], model(name, form))).status).toBe('error');
    const monitor: NodeDraft = {
      name: 'Monitor',
      type: `${PACKAGE}.agentSwarmMonitorTrigger`,
      typeVersion: version,
      parameters: {},
      credentials: world.credentials,
    };
    const { id } = await api.createWorkflow(draft(name, [monitor], []));
    const { executionId } = await api.runManually(id, 'Monitor');
    const { status, data } = await api.executionEnd(String(executionId));
    const alerts = data?.resultData.runData.Monitor?.[0]?.data?.main?.[0] ?? [];
    expect(status).toBe('success');
    const isReported = alerts.some(
      ({ json }) => json.alert === 'budget_used_up' && json.name === name,
    );
    expect(isReported).toBe(expected.monitorsBudgets);
  });
});
