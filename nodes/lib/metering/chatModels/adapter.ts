import type { ISupplyDataFunctions } from 'n8n-workflow';

import { isObject, ValidationError } from '../../../../src/internal';
import { markMetered } from '../../executions/meteredRuns';
import { isLimiter } from '../../executions/unmetered/paidNodes';
import type { BlockingCallback } from '../../langchain/types';
import { isBeforeFallback } from '../../n8nInternals/runData/nodeRuns';
import { parentContext } from '../../n8nInternals/runningExecution/subNode';
import { type Adapter, closingWith, isSourceOf } from '../adapter';
import { meterModel } from './meterModel';

/**
 * The models that are metered by a Rate-Limited Chat Model node. The trigger's automatic metering skips these models,
 * so that their requests are not counted twice, for example behind a Model Selector.
 */
const takenOver = new WeakSet<object>();

/** Stops the trigger from metering this model, so that the caller can meter it without requests being counted twice. */
export function takeOver(model: unknown): void {
  if (typeof model === 'object' && model !== null) takenOver.add(model);
}

/** The models that have a fallback model behind them. */
const primaries = new WeakSet<object>();

function notePrimary(context: ISupplyDataFunctions, name: string, model: unknown): void {
  const parent = parentContext(context).getNode();
  if (isObject(model) && isBeforeFallback(context, name, parent)) primaries.add(model);
}

/** Finds the primary model if it reaches its agent or chain through Model Selector. */
export const modelSelectorAdapter: Adapter = {
  matches: (name) => name.endsWith('.modelSelector'),
  supplied(_meter, context, supplied) {
    notePrimary(context, context.getNode().name, supplied.response);
    return Promise.resolve(supplied);
  },
};

/** Meters every chat model sub-node, regardless of which agent or chain uses it. */
export const chatModelAdapter: Adapter = {
  matches: (_name, type) => isSourceOf('ai_languageModel', type),
  suppliesModel: true,
  async supplied(meter, context, supplied) {
    if (isLimiter(parentContext(context).getNode())) return supplied;
    const model = supplied.response as object;
    // Keep this call outside the `try` block, which falls back to running unmetered. If a budget cannot be enforced,
    // the execution must fail instead.
    const nodeMeter = await meter.open(context);
    const { name, type } = nodeMeter.node;
    notePrimary(context, name, model);
    try {
      const close = meterModel(nodeMeter, model, {
        nodeTypes: [type],
        hasFallback: () => primaries.has(model),
        around: (callback) => unlessTakenOver(model, callback, () => markMetered(context, name)),
      });
      return closingWith(supplied, close);
    } catch (error) {
      // This is not a LangChain model. Let it run unmetered, which the task's `usage` will report.
      if (error instanceof ValidationError) return supplied;
      throw error;
    }
  },
};

function unlessTakenOver(
  model: object,
  callback: BlockingCallback,
  onRequest: () => void,
): BlockingCallback {
  const start = (begin: () => Promise<void>): Promise<void> => {
    // Mark the request as metered even if Rate-Limited Chat Model is the one metering it.
    onRequest();
    return takenOver.has(model) ? Promise.resolve() : begin();
  };
  // Only the start handlers need wrapping. The end and error handlers ignore requests whose start was skipped.
  return {
    ...callback,
    handleChatModelStart: (...given) => start(() => callback.handleChatModelStart(...given)),
    handleLLMStart: (...given) => start(() => callback.handleLLMStart(...given)),
  };
}
