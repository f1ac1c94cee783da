import { intercept } from '../../nodes/lib/langchain/interceptModel';
import { providerOf } from '../../nodes/lib/langchain/modelIdentity';
import { readRequest } from '../../nodes/lib/metering/chatModels/estimate';
import { observeResponse } from '../../nodes/lib/metering/responseHeaders';
import { DEFAULTS } from '../../nodes/lib/metering/settings';
import type { ModelRequest, OwnPrices, PricingOptions } from '../../src';
import { type BilledResponse, startBillingServer } from '../support/llm/billedResponses';
import { serve } from '../support/process/forked';
import { makeChatModel, type NodeSettings } from '../support/llm/limitedModels';
import { WAYS } from './modelWays';
import { costsWith, newCallback } from '../support/engine/rateLimitCallback';

/*
 * A child process that calls n8n's real chat models against scripted responses, and reports how each request was
 * priced.
 */

interface ModelCase extends Partial<NodeSettings> {
  /** The model's name in `CHAT_MODELS`. Any name is allowed if `node` is set. */
  readonly name: string;
}

/**
 * A pricing test case. The model is called once per entry in `responses`, concurrently. This is repeated for each
 * calling style (plain, streamed, with tools).
 */
export interface PriceCase extends ModelCase {
  readonly responses: readonly BilledResponse[];
  /**
   * The provider endpoint whose prices apply. It cannot be derived from the URL, because all requests go to a local
   * mock.
   */
  readonly endpoint?: PricingOptions['model'] | undefined;
  readonly prices?: OwnPrices | undefined;
}

/**
 * The usage that n8n's execution view shows for each request, grouped by calling style (plain, streamed, with tools).
 */
export type Priced = Record<string, [input: number, dollars: number | null, isEstimate: boolean][]>;

interface Shown {
  readonly used: { input_tokens: number; cost_usd: number | null; is_estimated?: true };
}

async function metered({ endpoint, prices, ...made }: Omit<PriceCase, 'responses'>, url: string) {
  const model = await makeChatModel(made.name, url, made);
  const costs = costsWith({ prices, model: endpoint ?? { provider: providerOf(model) } });
  const { attach, shown } = newCallback({ costs });
  attach(model);
  intercept(model, { onBypass() {}, shouldResend: async () => false, observeResponse });
  return { model, shown };
}

/** Streams the first response, which fails, and returns what the execution view shows. */
async function fail({ responses, ...made }: PriceCase): Promise<unknown[]> {
  const server = await startBillingServer(() => responses[0] as BilledResponse);
  const { model, shown } = await metered(made, server.url);
  await WAYS.streamed(model)().catch(() => undefined);
  await server.stop();
  return shown;
}

async function price({ responses, ...made }: PriceCase): Promise<Priced> {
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
      const { model, shown } = await metered(made, server.url);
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

/**
 * Calls the model, and returns the request details as parsed by `readRequest`. The request is aborted before it is
 * sent.
 */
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
  // Bind the provider's built-in tools from the model's metadata, as n8n's agents and chains do.
  const { tools } = (model as { metadata?: { tools?: object[] } }).metadata ?? {};
  const bound = tools ? model.bindTools(tools) : model;
  Object.assign(bound, { callbacks: [{ awaitHandlers: true, raiseError: true, ...handlers }] });
  const error: unknown = await bound.invoke('Hello').catch(String);
  await server.stop();
  if (!request) throw new Error(String(error));
  return request;
}

export type Question =
  { readonly price: PriceCase } | { readonly fail: PriceCase } | { readonly read: ModelCase };

void serve(async () => {
  // Silence the console, because LangChain logs every error that a callback throws.
  console.warn = console.error = () => undefined;
  return (question: Question) => {
    if ('fail' in question) return fail(question.fail);
    return 'price' in question ? price(question.price) : read(question.read);
  };
});
