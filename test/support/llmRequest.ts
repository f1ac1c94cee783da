import { createRequire } from 'node:module';

import type { ISupplyDataFunctions } from 'n8n-workflow';

import type { DeliveryItem, RedisSettings } from '../../src';
import type { ChatModel } from './limitedModels';
import { redisForm } from './redisAddress';
import type { Build } from './release';

/** Each request reserves and costs $0.10: its 100 output tokens cost $1,000 a million, and its prompt is free. */
const OUTPUT_TOKENS = 100;
const PRICES = { input: 0, output: 1000 };
export const RATE_LIMIT = 'provider';
export const AGENT_WORKFLOW = { id: 'agents', name: 'Agents' };

export interface LlmRequest {
  readonly prompt: string;
  readonly model?: string;
  /** The field Budget of Rate-Limited Chat Model, in dollars. */
  readonly budget?: Readonly<Record<string, number>>;
  /** The provider's response. Not called when the request is refused, or served from the stored responses. */
  respond(): string | Promise<string>;
}

/** Creates the rate limit of these requests, without the warm-up of a new one. */
export async function createRateLimit({ engine }: Build, redis: RedisSettings): Promise<void> {
  const { rateLimits } = engine.rateLimiterFor(redis);
  const limits = { minute: { requests: 6000 } };
  await rateLimits.create(RATE_LIMIT, limits, { ifThere: 'keep', skipWarmUp: true });
}

/**
 * Makes an LLM request as an agent that works on `item` does: through Rate-Limited Chat Model of the given build, with
 * Reuse Responses.
 *
 * @returns the text that the agent gets
 */
export async function requestLlm(
  { supplyModel }: Build,
  redis: RedisSettings,
  item: DeliveryItem,
  request: LlmRequest,
): Promise<string> {
  const { response, closeFunction } = await supplyModel(contextOf(item, redis, request), 0);
  try {
    return (await (response as ChatModel).invoke(request.prompt)).text;
  } finally {
    await closeFunction?.();
  }
}

const TRIGGER = { name: 'Trigger', type: 'n8n-nodes-agent-swarm.agentSwarmTrigger' };

/** An execution for one delivery, as far as the model below an agent sees it. */
function contextOf(item: DeliveryItem, redis: RedisSettings, request: LlmRequest) {
  const items = [{ json: item }];
  const start = { all: () => items, pairedItem: () => items[0] };
  const parameters: Readonly<Record<string, unknown>> = {
    rateLimit: RATE_LIMIT,
    ifFull: 'fail',
    reuseAnswers: true,
    budget: request.budget,
    prices: PRICES,
  };
  return {
    parentNode: { name: 'Agent', type: 'agent', typeVersion: 1 },
    additionalData: { hooks: { addHandler: () => undefined } },
    runExecutionData: { resultData: { runData: {} } },
    getNode: () => ({ id: 'model', name: 'Limited Model', type: 'model', typeVersion: 2 }),
    getInputConnectionData: async () => chatModel(request),
    getNodeParameter: (name: string, _item: number, otherwise: unknown) =>
      parameters[name] ?? otherwise,
    evaluateExpression: () => item.tenant,
    getCredentials: async () => redisForm(redis),
    getWorkflow: () => AGENT_WORKFLOW,
    getMode: () => 'trigger',
    getExecutionId: () => `${item.task_id} ${item.swarm.attempt}`,
    getExecutionContext: () => ({ triggerNode: TRIGGER }),
    getParentNodes: () => [TRIGGER],
    getInputData: () => items,
    getWorkflowDataProxy: () => ({ $: () => start, $input: start }),
    addInputData: () => ({ index: 0 }),
    addOutputData: () => undefined,
  } as unknown as ISupplyDataFunctions;
}

/** A subclass of the LangChain chat model that n8n-core depends on, with `respond` in place of a provider. */
function chatModel({ model = 'small-model', respond }: LlmRequest): object {
  const load = createRequire(require.resolve('n8n-core'));
  type Class = new (fields: object) => object;
  const { BaseChatModel } = load('@langchain/core/language_models/chat_models') as {
    BaseChatModel: Class;
  };
  const { AIMessage } = load('@langchain/core/messages') as { AIMessage: Class };
  const usage = {
    input_tokens: 10,
    output_tokens: OUTPUT_TOKENS,
    total_tokens: 10 + OUTPUT_TOKENS,
  };
  class StandInModel extends BaseChatModel {
    maxTokens = OUTPUT_TOKENS;

    _llmType() {
      return 'stand-in';
    }

    invocationParams() {
      return { model };
    }

    async _generate() {
      const text = await respond();
      const message = new AIMessage({ content: text, usage_metadata: usage });
      return { generations: [{ text, message }] };
    }
  }
  return new StandInModel({});
}
