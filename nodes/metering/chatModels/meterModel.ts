import { COMPATIBLE, providerOfNode } from '../../../src/internal';
import { announcing, canIntercept, intercept } from '../../internals/interceptModel';
import { type BlockingCallback, fieldsOf, type StartParams } from '../../internals/langchain';
import { addCallback } from '../../internals/modelCallbacks';
import {
  baseUrlOf,
  hasIdentity,
  limitNameOf,
  providerOf,
  usesResponsesApi,
} from '../../internals/modelIdentity';
import { gateOwnRetries } from '../../internals/modelRetries';
import { reportMissing } from '../../internals/report';
import { unenforceable } from '../modelCosts';
import type { NodeMeter } from '../nodeMeter';
import { observeResponse } from '../responseHeaders';
import { type Estimating, readRequest, requestedModel } from './estimate';
import { RateLimitCallback } from './rateLimitCallback';
import { TaskCalls } from './reuseAndStop';

export interface ModelOptions {
  /** The n8n types of the nodes that may have supplied the model. */
  readonly nodeTypes: readonly string[];
  /** Wraps the callback that LangChain calls for each request. */
  readonly around?: ((callback: BlockingCallback) => BlockingCallback) | undefined;
}

/**
 * Attaches metering to a LangChain chat model, for all of its subsequent requests.
 *
 * @returns a cleanup function to call when the node that uses the model has finished
 * @throws ValidationError if the model has no callback array
 */
export function meterModel(
  meter: NodeMeter,
  model: unknown,
  { nodeTypes, around }: ModelOptions,
): () => void {
  const { context, settings, view } = meter.source;
  // Prices are looked up by base URL. For the node of a router such as OpenRouter, always pass the router's own URL, so
  // that its prices also apply behind a proxy.
  const router = nodeTypes.map((type) => providerOfNode(type)?.router).find(Boolean);
  const options = meter.gateOptions({
    provider: providerOf(model),
    address: router?.address ?? baseUrlOf(model),
    isIdentified: hasIdentity(model),
    rateLimitOf: (modelName) => limitNameOf(model, modelName),
  });
  const gate = new RateLimitCallback(meter.limiter, options, view);
  const { task } = meter;
  const reusesResponses = task?.reusesResponses === true && canIntercept(model);
  const calls =
    task &&
    new TaskCalls(
      context,
      meter.withRedis,
      { ...task, reusesResponses, model: model as object },
      view,
    );
  attachToModel(model, meter.node.name, gate, settings, calls, around);
  intercept(model, {
    onBypass() {
      reportMissing(context, 'model_callbacks');
      const { limit } = meter.money;
      if (limit) throw unenforceable(limit, 'model_callbacks');
    },
    shouldResend: (id, error) => gate.waitOut(id, error),
    observeResponse,
  });
  if (!gateOwnRetries(model, gate)) reportMissing(context, 'model_retries');
  if (!canIntercept(model)) reportMissing(context, 'model_methods');
  if (!hasIdentity(model)) reportMissing(context, 'model_identity');
  return () => {
    calls?.close();
    gate.close();
  };
}

/**
 * Adds the callback that makes a model's requests wait for budgets and the rate limit. Replaces any callback that
 * `node` added earlier.
 */
export function attachToModel(
  model: unknown,
  node: string,
  gate: RateLimitCallback,
  estimating: Estimating,
  calls?: TaskCalls,
  checked = (callback: BlockingCallback) => callback,
): void {
  const limiting = callbackOf(gate, model, estimating);
  const modelOf = (params?: StartParams) => requestedModel(params, model);
  addCallback(model, node, announcing(checked(calls?.around(limiting, modelOf) ?? limiting)));
}

function callbackOf(
  gate: RateLimitCallback,
  model: unknown,
  estimating: Estimating,
): BlockingCallback {
  return {
    awaitHandlers: true,
    raiseError: true,
    handleChatModelStart: (_llm, messages, id, _parent, params) =>
      gate.enter(id, readRequest(messages.flat(), params, model, estimating)),
    handleLLMStart: (_llm, prompts, id, _parent, params) =>
      gate.enter(id, readRequest(prompts, params, model, estimating)),
    handleLLMEnd: (result, id) => gate.end(id, result),
    handleLLMError: (error, id) => {
      const failed = gate.fail(id, error);
      explainMissingApi(error, model);
      return failed;
    },
  };
}

/**
 * Adds advice to an error if the server seems to lack the Responses API. n8n's OpenAI node uses that API by default,
 * but most OpenAI-compatible servers support only Chat Completions. They respond with 404, or with a body that makes
 * LangChain throw a TypeError.
 */
function explainMissingApi(error: unknown, model: unknown): void {
  const isCompatible = providerOf(model) === COMPATIBLE;
  if (!isCompatible || !usesResponsesApi(model) || !(error instanceof Error)) return;
  if (!(error instanceof TypeError) && fieldsOf(error).status !== 404) return;
  error.message = `Switch off Use Responses API in the OpenAI node, because this server may not support it: ${error.message}`;
}
