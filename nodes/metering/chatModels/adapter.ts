import { ValidationError } from '../../../src';
import { markMetered } from '../../executions/meteredRuns';
import { isLimiter } from '../../executions/unmetered/paidNodes';
import type { BlockingCallback } from '../../internals/langchain';
import { parentContext } from '../../internals/subNode';
import { type Adapter, closingWith, isSourceOf } from '../adapter';
import { meterModel } from './meterModel';

/** Models that a Rate-Limited Chat Model has taken over from the trigger, as through a Model Selector. */
const takenOver = new WeakSet<object>();

/** The trigger leaves the requests of this model to the caller, so that none is counted twice. */
export function takeOver(model: unknown): void {
  if (typeof model === 'object' && model !== null) takenOver.add(model);
}

/** Meters the chat models of any node, whichever root node uses them. */
export const chatModelAdapter: Adapter = {
  matches: (_name, type) => isSourceOf('ai_languageModel', type),
  async supplied(meter, context, supplied) {
    if (isLimiter(parentContext(context).getNode())) return supplied;
    const model = supplied.response as object;
    // Outside `try`, because a budget that cannot be enforced must end the execution.
    const nodeMeter = await meter.open(context);
    const { name, type } = nodeMeter.node;
    try {
      const close = meterModel(nodeMeter, model, {
        nodeTypes: [type],
        around: (callback) => unlessTakenOver(model, callback, () => markMetered(context, name)),
      });
      return closingWith(supplied, close);
    } catch (error) {
      // Not a model of LangChain. It runs unmetered, which `usage` reports.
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
    // A request that Rate-Limited Chat Model meters is covered too.
    onRequest();
    return takenOver.has(model) ? Promise.resolve() : begin();
  };
  // The other handlers ignore a request whose start they have not seen.
  return {
    ...callback,
    handleChatModelStart: (...given) => start(() => callback.handleChatModelStart(...given)),
    handleLLMStart: (...given) => start(() => callback.handleLLMStart(...given)),
  };
}
