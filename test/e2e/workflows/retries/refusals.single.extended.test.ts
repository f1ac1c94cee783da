import { withRedis } from '../../../../src';
import { answerOf, type RefusalCase, REFUSALS } from '../../../support/llm/refusals';
import { useSharedN8n } from '../../../support/n8n/useSharedN8n';
import { draft, inTurn, type NodeDraft, publish } from '../../../support/nodes/workflowNodes';
import {
  listenOnLoopback,
  type Loopback,
  readBody,
  sendJson,
} from '../../../support/process/loopback';

/* What remains of a rejection after it has passed through a node. unit/nodes/lib/executions/runError has every wording. */

const world = useSharedN8n();
const { node } = world;
let server: Loopback;

/** Keeps one wording for each combination of status, meaning and place of the delay. */
function oneOfEachKind(refusals: readonly RefusalCase[]): RefusalCase[] {
  const kindOf = ({ status, means, ofModel, waitMs, headers }: RefusalCase) =>
    JSON.stringify([status, means, ofModel, Boolean(waitMs), Boolean(headers)]);
  return [...new Map(refusals.map((refusal) => [kindOf(refusal), refusal])).values()];
}

/** Returns the task ID that makes the mock server respond with this `refusal`. */
const taskOf = (refusal: RefusalCase) =>
  `refusal-${REFUSALS.findIndex(({ name }) => name === refusal.name)}-`;

beforeAll(async () => {
  server = await listenOnLoopback(async (request, response) => {
    const [, at] = /refusal-(\d+)-/.exec(`${request.url} ${await readBody(request)}`) ?? [];
    const refusal = REFUSALS[Number(at)];
    if (!refusal) return sendJson(response, 404, {});
    const { body, headers } = answerOf(refusal, Date.now());
    sendJson(response, refusal.status, body, headers);
  });
  world.onStop(() => server.stop());
});

async function consume(queue: string, nodes: NodeDraft[], links: Parameters<typeof draft>[2]) {
  // A hold for one task's daily quota would keep the other tasks from running.
  const fields = { prefetch: 20, initialBackoffSeconds: 600, atDailyQuota: 'snooze' };
  const trigger = node.trigger(queue, fields);
  await publish(world.n8n, draft(queue, [trigger, ...nodes], links));
}

/**
 * The longest delay before a retry, in ms. It applies even if the provider asks for a longer delay, because the user
 * may have bought more credit in the meantime.
 */
const MAX_WAIT_MS = 600_000;

/** Returns the state of a rejected task, and whether its retry is delayed for as long as the provider asked. */
async function resultOf(refusal: RefusalCase, queue: string) {
  const { means, waitMs = 0, status } = refusal;
  const isFinal = means === 'too_large' || (means === undefined && status < 500);
  const wanted = isFinal ? 'dead_lettered' : 'retrying';
  const name = `|${queue}}:task:${taskOf(refusal)}`;
  const { state, attempts, fence, retry_at: due } = await world.tasks.named(name, wanted);
  // The fencing token is the time at which the lease was acquired, in microseconds.
  const waits =
    isFinal || Number(due) - Number(fence) / 1000 >= Math.min(waitMs, MAX_WAIT_MS) * 0.99;
  return { name: refusal.name, state, attempts, waits };
}

const expected = ({ name, means, status }: RefusalCase) => ({
  name,
  state:
    means === 'too_large' || (means === undefined && status < 500) ? 'dead_lettered' : 'retrying',
  // An ordinary error uses up an attempt.
  attempts: means === undefined && status >= 500 ? '1' : '0',
  waits: true,
});

test('each kind of provider rejection is classified correctly when it comes from the HTTP Request node', async () => {
  await consume(
    'http',
    [node.http('Ask', `=${server.url}/{{ $json.task_id }}`)],
    inTurn('Trigger', 'Ask'),
  );
  const refusals = oneOfEachKind(REFUSALS);
  for (const refusal of refusals) {
    await world.plain.publish('http', { task_id: taskOf(refusal), intent: 'ask' });
  }
  const results = refusals.map((refusal) => resultOf(refusal, 'http'));
  expect(await Promise.all(results)).toEqual(refusals.map(expected));
});

/** n8n chat models with a configurable base URL: node type, version, credential type and parameters. */
const MODELS = {
  openai: ['lmChatOpenAi', 1.3, 'openAiApi', { model: { __rl: true, mode: 'id', value: 'gpt' } }],
  anthropic: [
    ...(['lmChatAnthropic', 1.3, 'anthropicApi'] as const),
    { model: { __rl: true, mode: 'id', value: 'claude' } },
  ],
  gemini: ['lmChatGoogleGemini', 1, 'googlePalmApi', { modelName: 'models/gemini' }],
  openrouter: ['lmChatOpenRouter', 1, 'openRouterApi', { model: 'some/model' }],
  deepseek: ['lmChatDeepSeek', 1, 'deepSeekApi', { model: 'deepseek-chat' }],
} as const;

test.each(Object.keys(MODELS) as (keyof typeof MODELS)[])(
  'each kind of provider rejection is classified correctly when it comes from the %s chat model',
  async (provider) => {
    const [type, version, credential, parameters] = MODELS[provider];
    const data = { apiKey: 'any', url: server.url, host: server.url };
    const key = await world.n8n.api.createCredential({ name: provider, type: credential, data });
    const model: NodeDraft = {
      name: 'Model',
      type: `@n8n/n8n-nodes-langchain.${type}`,
      typeVersion: version,
      parameters: { ...parameters, options: {} },
      credentials: { [credential]: key },
    };
    // Use a concurrency limit: a new per-minute limit admits nothing until Redis has been up for a minute.
    const limited = node.limitedModel("={{ $('Trigger').item.json.task_id }}", {
      maxWaitMinutes: 0,
      limits: { maxConcurrentCalls: 100 },
    });
    await consume(
      provider,
      [node.chain(), limited, model],
      [
        ...inTurn('Trigger', 'Chain'),
        { from: 'Limited Model', to: 'Chain', as: 'ai_languageModel' },
        { from: 'Model', to: 'Limited Model', as: 'ai_languageModel' },
      ],
    );
    const refusals = oneOfEachKind(REFUSALS.filter(({ model }) => model === provider)).map(
      (refusal) => ({
        ...refusal,
        means: refusal.ofModel ?? refusal.means,
      }),
    );
    for (const refusal of refusals) {
      await world.plain.publish(provider, { task_id: taskOf(refusal), intent: 'ask' });
    }
    const results = await Promise.all(refusals.map((refusal) => resultOf(refusal, provider)));
    expect(results).toEqual(refusals.map(expected));
    // Read the block counter rather than the current state, because some blocks end after a second.
    const blocked = await withRedis(world.redis, (redis) =>
      Promise.all(
        refusals.map(async (refusal) => {
          const counts = redis.keys.rateLimitCounts(taskOf(refusal));
          const exists = await redis.ask((client) => client.hexists(counts, 'blocks'));
          return [refusal.name, exists === 1];
        }),
      ),
    );
    expect(blocked).toEqual(
      refusals.map(({ name, means }) => [name, means !== undefined && means !== 'too_large']),
    );
  },
);
