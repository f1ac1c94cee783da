import { markMetered } from '../../executions/meteredRuns';
import {
  identifyEmbeddings,
  interceptEmbeddings,
  withOwnModel,
} from '../../internals/embeddingsModels';
import { executionKey } from '../../internals/execution';
import { fieldsOf } from '../../internals/langchain';
import { parentContext } from '../../internals/subNode';
import { type Adapter, closingWith, isSourceOf } from '../adapter';
import { responderOf } from '../responders';
import { EmbeddingsRequests } from './requests';

/**
 * The metered embeddings model most recently supplied to each vector store, by execution and then by the store's node
 * name.
 */
const suppliedModels = new WeakMap<object, Map<string, object>>();

function modelsByStore(context: object): Map<string, object> {
  const key = executionKey(context) ?? {};
  const models = suppliedModels.get(key) ?? new Map<string, object>();
  suppliedModels.set(key, models);
  return models;
}

/** Meters every embeddings sub-node, regardless of which vector store uses it. */
export const embeddingsAdapter: Adapter = {
  matches: (_name, type) => isSourceOf('ai_embedding', type),
  suppliesModel: true,
  async supplied(meter, context, supplied) {
    const model = fieldsOf(supplied.response);
    const identity = await identifyEmbeddings(model).catch(() => undefined);
    if (!identity) return supplied;
    const requests = new EmbeddingsRequests(
      await meter.open(context),
      identity,
      responderOf(model),
      meter,
    );
    let openCalls = 0;
    let isClosed = false;
    // Stop metering once this node has ended and its calls in progress have finished. Later calls must pass through
    // unmetered, because n8n's Simple Vector Store keeps this model and reuses it in other executions.
    const closeIfIdle = async () => (isClosed && openCalls === 0 ? requests.close() : undefined);
    interceptEmbeddings(model, async (run) => {
      if (isClosed) return await run();
      markMetered(context);
      openCalls += 1;
      try {
        return await requests.call(run);
      } finally {
        openCalls -= 1;
        await closeIfIdle();
      }
    });
    modelsByStore(context).set(parentContext(context).getNode().name, model);
    return closingWith(supplied, () => {
      isClosed = true;
      return closeIfIdle();
    });
  },
};

/**
 * Ensures that a search in n8n's Simple Vector Store uses the current execution's embeddings model. Executions share
 * the store, so without this adapter a task could be charged for another task's searches.
 */
export const sharedStoreAdapter: Adapter = {
  matches: (name) => /\.vectorStoreInMemory(?:Load)?$/.test(name),
  supplied(_meter, context, supplied) {
    const model = modelsByStore(context).get(context.getNode().name);
    const response = model ? withOwnModel(supplied.response, model) : supplied.response;
    return Promise.resolve({ ...supplied, response });
  },
};
