import { tapResponses } from '../../../../../nodes/lib/langchain/rawResponses';

/**
 * Sends a request through a mock model whose SDK returns `result`, and returns the response parts that `tapResponses`
 * observed.
 */
async function send(result: object) {
  const seen: unknown[] = [];
  const caller = {
    callWithOptions: (_options: object, request: () => Promise<object>) => request(),
  };
  const observe = () => (part: unknown) => void seen.push(part);
  // Call `tapResponses` twice, as happens when a node supplies the same model twice. Each response part must still be
  // observed only once.
  for (const model of [{ caller }, { caller }]) tapResponses(model, observe);
  expect(await caller.callWithOptions({}, async () => result)).toBe(result);
  return seen;
}

test("both plain and streamed Vertex AI responses are observed through the HTTP response's data field", async () => {
  const body = { usageMetadata: {} };
  expect(await send({ data: body })).toEqual([body]);
  const stream = { nextChunk: async () => body };
  const seen = await send({ data: stream });
  expect(await stream.nextChunk()).toBe(body);
  expect(seen).toEqual([body]);
});

test('an observed stream is still closed when its reader stops early', async () => {
  const close = jest.fn();
  const stream = (async function* () {
    try {
      yield* [1, 2];
    } finally {
      close();
    }
  })();
  const seen = await send(stream);
  for await (const part of stream) if (part === 1) break;
  expect(seen).toEqual([1]);
  expect(close).toHaveBeenCalled();
});
