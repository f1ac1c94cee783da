import { AsyncLocalStorage } from 'node:async_hooks';

import { fieldsIn, perObject } from '../../../../src/internal';
import { markMetered } from '../../executions/meteredRuns';
import {
  identifyEmbeddings,
  interceptEmbeddings,
  viewOfStore,
} from '../../langchain/embeddingsModels';
import { executionKey } from '../../n8nInternals/runningExecution/execution';
import { parentContext } from '../../n8nInternals/runningExecution/subNode';
import { type Adapter, closingWith, isSourceOf } from '../adapter';
import { responderOf } from '../responders';
import { EmbeddingsRequests } from './requests';

/** The node types of Simple Vector Store. n8n gives all stores in a process the model that any workflow supplied last. */
const SHARED_STORE = /\.vectorStoreInMemory/;

/** The `executionKey` of the execution that is calling a Simple Vector Store. */
const callers = new AsyncLocalStorage<object | undefined>();

/**
 * The metered embeddings model most recently supplied to each vector store, by execution and then by the store's node
 * name.
 */
const suppliedModels = perObject(() => new Map<string, object>());
const modelsByStore = (context: object) => suppliedModels(executionKey(context) ?? {});

/** Meters every embeddings sub-node, regardless of which vector store uses it. */
export const embeddingsAdapter: Adapter = {
  matches: (_name, type) => isSourceOf('ai_embedding', type),
  suppliesModel: true,
  async supplied(meter, context, supplied) {
    const model = fieldsIn(supplied.response);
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
    const store = parentContext(context).getNode();
    const isOwnCall = () =>
      !SHARED_STORE.test(store.type) || callers.getStore() === executionKey(context);
    // Stop metering once this node has ended and its calls in progress have finished. A store may keep the model.
    const closeIfIdle = async () => (isClosed && openCalls === 0 ? requests.close() : undefined);
    interceptEmbeddings(model, async (run) => {
      const isOwn = isOwnCall();
      // n8n records another execution's call as a run of this node. It must not be listed as an unmetered request.
      if (!isClosed || !isOwn) markMetered(context);
      if (isClosed || !isOwn) return await run();
      openCalls += 1;
      try {
        return await requests.call(run);
      } finally {
        openCalls -= 1;
        await closeIfIdle();
      }
    });
    modelsByStore(context).set(store.name, model);
    return closingWith(supplied, () => {
      isClosed = true;
      return closeIfIdle();
    });
  },
};

/**
 * Marks the calls that an execution makes to a Simple Vector Store. Only those are metered, and they use the
 * execution's own embeddings model. Other executions may call the same model through their stores.
 */
export const sharedStoreAdapter: Adapter = {
  matches: (name) => SHARED_STORE.test(name),
  execute: (_meter, context, run) => callers.run(executionKey(context), run),
  supplied(_meter, context, supplied) {
    const model = modelsByStore(context).get(context.getNode().name);
    if (!model) return Promise.resolve(supplied);
    const response = viewOfStore(supplied.response, model, (call) =>
      callers.run(executionKey(context), call),
    );
    return Promise.resolve({ ...supplied, response });
  },
};
