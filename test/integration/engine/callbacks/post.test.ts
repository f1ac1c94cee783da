import { post } from '../../../../src/engine/callbacks/post';
import { type Handler, listenOnLoopback, type Loopback } from '../../../support/process/loopback';

let server: Loopback;
afterEach(async () => {
  jest.useRealTimers();
  await server.stop();
});

/** Posts a callback to a server that runs `handle`. The returned `closed` resolves when the connection closes. */
async function postTo(handle: Handler) {
  let arrived: (request: { closed: Promise<unknown> }) => void;
  const request = new Promise<{ closed: Promise<unknown> }>((resolve) => (arrived = resolve));
  server = await listenOnLoopback(async (incoming, response) => {
    arrived({ closed: new Promise((resolve) => incoming.socket.on('close', resolve)) });
    await handle(incoming, response);
  });
  const result = post({ url: server.url, headers: {}, body: '{}' }, new AbortController().signal);
  return { result, ...(await request) };
}

test('a request without a response times out after 20 s, and its connection is closed', async () => {
  jest.useFakeTimers({ doNotFake: ['nextTick', 'setImmediate'] });
  const { result, closed } = await postTo(async () => undefined);
  jest.advanceTimersByTime(19_999);
  expect(await Promise.race([result, Promise.resolve('open')])).toBe('open');
  jest.advanceTimersByTime(1);
  expect(await result).toEqual({ kind: 'timeout' });
  await closed;
});

test('post returns the status of a response whose body never ends, and closes the connection', async () => {
  const { result, closed } = await postTo(async (_request, response) => void response.write('.'));
  expect(await result).toMatchObject({ kind: 'response', status: 200 });
  await closed;
});
