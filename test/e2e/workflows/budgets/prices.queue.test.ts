import { attemptsOf as earlierAttempts } from '../../../../src/base/domain/task';
import { reportUsageIn } from '../../../../src/base/domain/usage';
import {
  type BilledRequest,
  chat,
  liteLlm,
  responsesApi,
  startBillingServer,
  toolCalls,
} from '../../../support/llm/billedResponses';
import type { Loopback } from '../../../support/process/loopback';
import { draft, inTurn, type NodeDraft, publish } from '../../../support/nodes/workflowNodes';
import {
  agentRoot,
  aiNode,
  calculator,
  MODEL_LINKS,
  TOOL_LINK,
} from '../../../support/workflows/agentWorld';
import { useSharedN8n } from '../../../support/n8n/useSharedN8n';
import { atVersion } from '../../../support/nodes/nodeParameters';
import { NEWEST_VERSION } from '../../../support/nodes/nodeVersions';

const world = useSharedN8n();
let server: Loopback;
const asked: BilledRequest[] = [];
beforeAll(async () => {
  server = await startBillingServer((request) => {
    const { model = '' } = request;
    asked.push(request);
    if (model === 'gpt-5-mini') return responsesApi(model, { items: toolCalls(3) });
    return model.startsWith('maker/') ? chat(model, { cost: 0.02 }) : liteLlm(model, '0.000225');
  });
});
afterAll(() => server?.stop());

const requestsTo = (name: string) => asked.filter(({ model }) => model === name);

const credential = (type: string) =>
  world.n8n.api.createCredential({ name: type, type, data: { apiKey: 'any', url: server.url } });

async function openAi(value: string, more: object = { responsesApiEnabled: false }) {
  const parameters = {
    model: { __rl: true, mode: 'id', value },
    options: { maxTokens: 500 },
    ...more,
  };
  return aiNode('Model', 'lmChatOpenAi', 1.3, parameters, {
    openAiApi: await credential('openAiApi'),
  });
}

/** Publishes an agent with this model, and sends it a task. Returns the ID of the workflow. */
async function sendTo(
  queue: string,
  model: NodeDraft,
  form: object,
  version = NEWEST_VERSION,
): Promise<string> {
  const { node, n8n, plain } = world;
  const nodes = [
    atVersion(node.trigger(queue), version),
    agentRoot(),
    calculator(),
    atVersion(node.limitedModel(queue, form), version),
    model,
  ];
  const links = [...inTurn('Trigger', 'Root'), ...MODEL_LINKS, TOOL_LINK];
  const { id } = await publish(n8n, draft(queue, nodes, links));
  await plain.publish(queue, { task_id: 'a', intent: 'ask' });
  return id;
}

const usageOf = async (queue: string) => reportUsageIn(await world.tasks.inState(queue, 'done'));

test('web search fees count toward the budget, which then rejects the next request', async () => {
  const model = await openAi('gpt-5-mini', { builtInTools: { webSearch: {} } });
  await sendTo('search', model, { budget: { maxCostPerDay: 0.03, ifUsedUp: 'dead_letter' } });
  expect(await usageOf('search')).toEqual({
    ...{ calls: 1, input_tokens: 10_000, cached_tokens: 0, output_tokens: 500 },
    cost_usd: 0.0335,
    price_list_date: expect.any(String),
  });
  await world.plain.publish('search', { task_id: 'b', intent: 'ask' });
  expect(await world.tasks.inState('search', 'dead_lettered')).toMatchObject({
    reason: 'budget_exceeded',
  });
  expect(requestsTo('gpt-5-mini')).toHaveLength(1);
});

// From version 4, a budget allows every model, at an assumed price if necessary.
test('in version 3, a budget allows an OpenRouter model that is not in the price list, and uses the reported cost', async () => {
  const openRouterApi = await credential('openRouterApi');
  const model = aiNode(
    'Model',
    'lmChatOpenRouter',
    1,
    { model: 'maker/new', options: {} },
    { openRouterApi },
  );
  await sendTo('router', model, { budget: { maxCostPerDay: 1 } }, 3);
  const usage = await usageOf('router');
  expect(usage?.cost_usd).toBe(0.02);
  expect(usage).not.toHaveProperty('is_estimated');
});

test('in version 3, a budget rejects a model without a known price until its LiteLLM gateway has reported a cost for any model', async () => {
  await sendTo('budgeted', await openAi('fast'), { budget: { maxCostPerDay: 1 } }, 3);
  const rejected = await world.tasks.inState('budgeted', 'dead_lettered');
  expect(rejected).toMatchObject({
    reason: 'execution_failed',
    error: expect.stringContaining("Enter the model's rates in Prices"),
  });
  expect(earlierAttempts(rejected.history)).toEqual([]);
  expect(requestsTo('fast')).toEqual([]);

  const id = await sendTo('alias', await openAi('smart'), {});
  expect(await usageOf('alias')).toMatchObject({ cost_usd: 0.000225 });
  const [execution] = await world.n8n.api.recorded(1, { workflowId: id });
  const { data } = await world.n8n.api.executionEnd(execution?.id ?? '');
  const [run] = data?.resultData.runData['Limited Model'] ?? [];
  expect(run?.data?.ai_languageModel?.[0]?.[0]?.json).toMatchObject({
    provider_limits: { requests: { per_minute: 6, remaining: 5 } },
  });

  await world.plain.publish('budgeted', { task_id: 'b', intent: 'ask' });
  expect(await usageOf('budgeted')).toMatchObject({ cost_usd: 0.000225 });
});

test("if the model's price expressions evaluate to undefined, the task fails with an error that mentions Input Price", async () => {
  const prices = { input: '={{ $json.data.input }}', output: '={{ $json.data.output }}' };
  await sendTo('undefined', await openAi('own'), { prices });
  const task = await world.tasks.inState('undefined', 'dead_lettered');
  expect(task.error).toContain('Input Price');
  expect(requestsTo('own')).toEqual([]);
});
