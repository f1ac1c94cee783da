import { intercept } from '../../nodes/internals/interceptModel';
import { providerOf } from '../../nodes/internals/modelIdentity';
import { readRequest } from '../../nodes/metering/chatModels/estimate';
import { observeResponse } from '../../nodes/metering/responseHeaders';
import { DEFAULTS } from '../../nodes/metering/settings';
import { attachToModel } from '../../nodes/metering/chatModels/meterModel';
import type { ModelRequest, OwnPrices, PricingOptions } from '../../src';
import { type BilledResponse, startBillingServer } from './billedResponses';
import { serve } from './forked';
import { makeChatModel, type NodeSettings } from './limitedModels';
import { WAYS } from './modelWays';
import { costsWith, newCallback } from './rateLimitCallback';

interface ModelCase extends Partial<NodeSettings> {
  /** One of `CHAT_MODELS`, unless `node` is given. */
  readonly name: string;
}

/** Sends concurrent requests in each of the `WAYS`, one for each response. */
export interface PriceCase extends ModelCase {
  readonly responses: readonly BilledResponse[];
  /** Whose prices apply, since all requests go to a local server. */
  readonly endpoint?: PricingOptions['model'] | undefined;
  readonly prices?: OwnPrices | undefined;
}

/** For each way: input tokens, dollars and whether they are an estimate, as the execution view shows each request. */
export type Priced = Record<string, [input: number, dollars: number | null, isEstimate: boolean][]>;

interface Shown {
  readonly used: { input_tokens: number; cost_usd: number | null; is_estimated?: true };
}

async function price({ responses, endpoint, prices, ...made }: PriceCase): Promise<Priced> {
  let waiting: (() => void)[] = [];
  const server = await startBillingServer(async () => {
    const response = responses[waiting.length] as BilledResponse;
    await new Promise<void>((resolve) => {
      if (waiting.unshift(resolve) < responses.length) return;
      for (const release of waiting) release();
      waiting = [];
    });
    return response;
  });
  try {
    const priced: Priced = {};
    for (const [name, way] of Object.entries(WAYS)) {
      const model = await makeChatModel(made.name, server.url, made);
      const costs = costsWith({ prices, model: endpoint ?? { provider: providerOf(model) } });
      const { callback, shown } = newCallback({ costs });
      attachToModel(model, 'Model', callback, DEFAULTS);
      intercept(model, { onBypass() {}, shouldResend: async () => false, observeResponse });
      const send = way(model);
      await Promise.all(responses.map(() => send()));
      priced[name] = (shown as Shown[])
        .sort((one, other) => one.used.input_tokens - other.used.input_tokens)
        .map(({ used }) => [used.input_tokens, used.cost_usd, used.is_estimated ?? false]);
    }
    return priced;
  } finally {
    await server.stop();
  }
}

/** What is read from a request of this model. The request is not sent. */
async function read(made: ModelCase): Promise<ModelRequest> {
  const server = await startBillingServer(() => Promise.reject(new Error('Unexpected request')));
  const model = await makeChatModel(made.name, server.url, made);
  let request: ModelRequest | undefined;
  const refuse = (
    _llm: unknown,
    _prompts: unknown,
    _id: string,
    _parent: string,
    params: object,
  ) => {
    request = readRequest([], params, model, DEFAULTS);
    throw new Error('Not sent');
  };
  const handlers = { handleChatModelStart: refuse, handleLLMStart: refuse };
  // n8n's agents and chains bind the built-in tools in this way.
  const { tools } = (model as { metadata?: { tools?: object[] } }).metadata ?? {};
  const bound = tools ? model.bindTools(tools) : model;
  Object.assign(bound, { callbacks: [{ awaitHandlers: true, raiseError: true, ...handlers }] });
  const error: unknown = await bound.invoke('Hello').catch(String);
  await server.stop();
  if (!request) throw new Error(String(error));
  return request;
}

export type Question = { readonly price: PriceCase } | { readonly read: ModelCase };

void serve(async () => {
  // LangChain logs each error of a callback.
  console.warn = console.error = () => undefined;
  return (question: Question) =>
    'price' in question ? price(question.price) : read(question.read);
});
