import { EventEmitter, once } from 'node:events';

import type { ISupplyDataFunctions } from 'n8n-workflow';

import {
  embeddingsAdapter,
  sharedStoreAdapter,
} from '../../../../nodes/lib/metering/embeddings/adapter';
import { recordResponder } from '../../../../nodes/lib/metering/responders';
import { startMeteredTask } from '../../../support/engine/meteredTask';
import { useServers } from '../../../support/engine/world';

/* The embedding models in this file are mocks with LangChain's class names and fields. They send no requests. */

const world = useServers();

let sent = 0;
beforeEach(() => void (sent = 0));
/** Returns a unique vector for each text, so a repeated vector must have come from the cache. */
const newVectors = (texts: string[]) => Promise.resolve(texts.map(() => [(sent += 1), 0.5]));

class Embeddings {
  readonly model = 'm';
  readonly caller = { call: <T>(send: () => Promise<T>) => send() };

  embedDocuments(texts: string[]): Promise<number[][]> {
    return newVectors(texts);
  }

  async embedQuery(text: string) {
    return (await this.embedDocuments([text]))[0];
  }
}

class OpenAIEmbeddings extends Embeddings {
  readonly clientConfig = {};

  override async embedDocuments(input: string[]) {
    return (await this.embeddingWithRetry({ input })).data;
  }

  async embeddingWithRetry({ input }: { input: string[] }) {
    return { data: await newVectors(input), usage: { prompt_tokens: 100 } };
  }
}

async function startTask() {
  const task = await startMeteredTask(world);
  function begin() {
    const [execution, meter] = [task.execution(), task.meter()];
    const contextOf = (name: string, parent: string) =>
      ({
        ...execution,
        parentNode: { name: parent, type: parent, typeVersion: 1 },
        getNode: () => ({ id: name, name, type: name, typeVersion: 1, parameters: {} }),
      }) as unknown as ISupplyDataFunctions;
    return {
      async supplyModel(response: Embeddings, store = 'Store', apiKey = '') {
        const context = Object.assign(contextOf('Node', store), {
          getCredentials: () => Promise.resolve({ apiKey }),
        });
        const supplied = await recordResponder(context, async () => {
          await context.getCredentials('openAiApi');
          return { response };
        });
        await embeddingsAdapter.supplied?.(meter, context, supplied);
        return response;
      },
      async supplyStore(name: string, response: { embeddings: object }) {
        const context = contextOf(name, 'Retriever');
        const supplied = await sharedStoreAdapter.supplied?.(meter, context, { response });
        return supplied?.response as typeof response;
      },
    };
  }
  return { ...task, begin };
}

test('a retry reuses a cached embedding only if its node has read the same credential', async () => {
  const task = await startTask();
  const embedWith = async (apiKey: string) =>
    await (await task.begin().supplyModel(new OpenAIEmbeddings(), 'Store', apiKey)).embedQuery('a');
  const first = await embedWith('one');
  await task.retry();
  expect(await embedWith('another')).not.toEqual(first);
  await task.retry();
  expect(await embedWith('one')).toEqual(first);
});

test('a subclass of OpenAIEmbeddings that sends its own requests is metered, and keeps its own retry logic', async () => {
  class Extended extends OpenAIEmbeddings {
    override embedDocuments(texts: string[]) {
      return this.caller.call(() => newVectors(texts));
    }
  }
  const task = await startTask();
  const model = new Extended();
  const withRetries = jest.spyOn(model.caller, 'call');
  await (await task.begin().supplyModel(model)).embedQuery('a'.repeat(40));
  expect(await task.usage()).toMatchObject({ calls: 1, input_tokens: 10 });
  expect(withRetries).toHaveBeenCalledTimes(1);
});

test('Simple Vector Store uses the embedding model connected to it, never the model of another store', async () => {
  const { supplyModel, supplyStore } = (await startTask()).begin();
  const model = await supplyModel(new OpenAIEmbeddings(), 'First');
  const shared = { embeddings: {} };
  const first = await supplyStore('First', shared);
  shared.embeddings = { of: 'another execution' };
  expect(first.embeddings).toBe(model);

  // The vector store must use its own model even if that model is not metered. A model is not metered if it comes from
  // LangChain Code, or from a node that wraps another model.
  const unmetered = new Embeddings();
  expect((await supplyStore('Second', { embeddings: unmetered })).embeddings).toBe(unmetered);
});

test("another execution's call of a model in a Simple Vector Store is not metered, and does not queue behind the task's", async () => {
  /** Runs one request at a time, like LangChain's `AsyncCaller` with `maxConcurrency`. */
  class Caller {
    private last: Promise<unknown> = Promise.resolve();
    call<T>(send: () => Promise<T>) {
      return (this.last = this.last.then(send));
    }
  }
  const STORE = 'langchain.vectorStoreInMemory';
  const task = await startTask();
  const { supplyModel, supplyStore } = task.begin();
  const model = Object.assign(new OpenAIEmbeddings(), { caller: new Caller() });
  const events = new EventEmitter();
  const busy = once(events, 'free');
  void model.caller.call(() => busy);
  await supplyModel(model, STORE);
  const ofOther = new Embeddings();
  const shared = {
    embeddings: ofOther,
    search: (text: string) => shared.embeddings.embedQuery(text),
  };
  const own = ((await supplyStore(STORE, shared)) as typeof shared).search('own');

  expect(shared.embeddings).toBe(ofOther);
  await model.embedQuery('of another execution');
  events.emit('free');
  await own;
  expect([sent, (await task.usage())?.calls]).toEqual([2, 1]);
});

test('requests are counted only once if a node supplies the same embedding model twice', async () => {
  const task = await startTask();
  const { supplyModel } = task.begin();
  await (await supplyModel(await supplyModel(new OpenAIEmbeddings()))).embedQuery('a');
  expect(await task.usage()).toMatchObject({ calls: 1 });
});
