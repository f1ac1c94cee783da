import { markMetered } from '../../executions/meteredRuns';
import { identifyEmbeddings, interceptEmbeddings } from '../../internals/embeddingsModels';
import { fieldsOf } from '../../internals/langchain';
import { type Adapter, closingWith, isSourceOf } from '../adapter';
import { EmbeddingsRequests } from './requests';

/** Meters the embeddings models of any node, whichever vector store uses them. */
export const embeddingsAdapter: Adapter = {
  matches: (_name, type) => isSourceOf('ai_embedding', type),
  async supplied(meter, context, supplied) {
    const model = fieldsOf(supplied.response);
    const identity = await identifyEmbeddings(model).catch(() => undefined);
    if (!identity) return supplied;
    const requests = new EmbeddingsRequests(await meter.open(context), identity, meter);
    let openCalls = 0;
    let isClosed = false;
    // Simple Vector Store keeps the model that it got last, and uses it for other executions and workflows. The end of
    // this node must neither abort nor refuse their calls.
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
    return closingWith(supplied, () => {
      isClosed = true;
      return closeIfIdle();
    });
  },
};
