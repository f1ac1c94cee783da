import { reportUsageIn } from '../../../../src/base/domain/usage';
import { draft, inTurn, publish } from '../../../support/nodes/workflowNodes';
import {
  agentRoot,
  calculator,
  CALLS_OF_AN_AGENT,
  MODEL_LINKS,
  openAiModel,
  TOOL_LINK,
  TWO_TOOL_CALLS,
} from '../../../support/workflows/agentWorld';
import { useSharedN8n } from '../../../support/n8n/useSharedN8n';

const world = useSharedN8n({ provider: { toolCalls: TWO_TOOL_CALLS } });

/**
 * Publishes a workflow whose agent uses `model` and continues on error, sends it one task, and returns the workflow ID.
 */
async function sendTo(model: string, form: object, options = {}): Promise<string> {
  const { node, n8n, plain } = world;
  const root = { ...agentRoot(), onError: 'continueRegularOutput' } as const;
  const limited = node.limitedModel(model, form);
  const nodes = [
    node.trigger(model),
    root,
    calculator(),
    limited,
    openAiModel(world, model, 1.3, { options }),
  ];
  const links = [...inTurn('Trigger', 'Root'), ...MODEL_LINKS, TOOL_LINK];
  const { id } = await publish(n8n, draft(model, nodes, links));
  await plain.publish(model, { task_id: 'a', intent: 'add' });
  return id;
}

test("with default settings, a task and its execution both show the cost of the agent's LLM requests", async () => {
  const id = await sendTo('gpt-5-mini', {});
  const usage = reportUsageIn(await world.tasks.inState('gpt-5-mini', 'done'));
  expect(usage).toMatchObject({ calls: CALLS_OF_AN_AGENT, cost_usd: expect.any(Number) });
  const [execution] = await world.n8n.api.recorded(1, { workflowId: id });
  const { data } = await world.n8n.api.executionEnd(execution?.id ?? '');
  const shown = (data?.resultData.runData['Limited Model'] ?? []).map(
    (run) => run.data?.ai_languageModel?.[0]?.[0]?.json as { used: { cost_usd: number } },
  );
  const sum = shown.reduce((total, { used }) => total + used.cost_usd, 0);
  expect(sum).toBeGreaterThan(0);
  expect(sum).toBeCloseTo(usage?.cost_usd ?? NaN, 9);
});

test('a task that exhausts its budget is dead-lettered, even though its agent is set to continue on error', async () => {
  await sendTo(
    'costly',
    {
      // Each request reserves $1.60 and costs at least $0.10, so only the first fits the budget.
      prices: { input: 0, output: 100_000 },
      budget: { maxCostPerTask: 1.65 },
    },
    { maxTokens: 16 },
  );
  const task = await world.tasks.inState('costly', 'dead_lettered');
  expect(task).toMatchObject({ reason: 'budget_exceeded', used_calls: '1' });
  expect(world.provider.calls.filter(({ model }) => model === 'costly')).toHaveLength(1);
});
