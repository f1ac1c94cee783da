import { fieldsIn } from '../../../src/internal';

/*
 * Captures raw provider responses, because LangChain drops details that affect the cost, such as OpenRouter's `cost`,
 * cache writes in the Responses API, and Gemini's tokens per modality. Most LangChain models send requests through a
 * `caller` object, which returns the response as parsed by the provider's SDK. This module reads that response and
 * passes it on unchanged.
 */

/**
 * Called when a request is sent. Returns a function that receives the response body, or each event of a streamed
 * response.
 */
export type ResponseObserver = () => Read | undefined;
type Read = (bodyOrEvent: unknown) => void;

type Method = (...given: unknown[]) => unknown;

const tapped = new WeakSet<object>();

/** Passes a model's raw responses to `observe`. Has no effect on a model without a `caller` property. */
export function tapResponses(model: unknown, observe: ResponseObserver): void {
  const own = fieldsIn(model);
  for (const holder of [own, own.completions, own.responses]) {
    const { caller } = fieldsIn(holder);
    if (typeof caller !== 'object' || caller === null || tapped.has(caller)) continue;
    tapped.add(caller);
    for (const name of ['call', 'callWithOptions']) {
      replace(caller, name, (send) => async (...given) => {
        const read = observe();
        const result = await send(...given);
        if (read) tap(result, read);
        return result;
      });
    }
  }
}

function tap(result: unknown, read: Read): void {
  // The Gemini SDK wraps the body in `response`, and the Vertex AI SDK wraps it in `data`.
  const { response, data } = fieldsIn(result);
  const body = fieldsIn(response ?? data ?? result);
  if (Symbol.asyncIterator in body) {
    replace(
      body,
      Symbol.asyncIterator,
      (open) =>
        async function* () {
          for await (const event of { [Symbol.asyncIterator]: open } as AsyncIterable<unknown>) {
            read(event);
            yield event;
          }
        },
    );
  } else if ('nextChunk' in body) {
    // Vertex AI streams expose `nextChunk` instead of an async iterator.
    replace(body, 'nextChunk', (next) => async () => {
      const event = await next();
      read(event);
      return event;
    });
  } else {
    read(body);
  }
}

/** Wraps a method on a single object. Does nothing if the method is missing or the object cannot be modified. */
function replace(holder: object, name: PropertyKey, wrap: (original: Method) => Method): void {
  const original: unknown = Reflect.get(holder, name);
  if (typeof original !== 'function') return;
  const value = wrap((original as Method).bind(holder));
  Reflect.defineProperty(holder, name, { value, configurable: true, writable: true });
}
