import { encodeToken } from '../../../src/messages/signature';
import { type Server, startServer } from '../../../src/server/server';
import { backdate } from '../../support/statusUrl';
import { worldForEachTest } from '../../support/world';

const KEY = 'a-key-of-sixteen-characters';
const world = worldForEachTest();
let server: Server;
afterEach(() => server.close());

test('a status URL without a record says queued only while the record cannot have expired', async () => {
  await (await world.consume({ deduplicationMs: 60_000 })).close();
  server = await startServer({
    ...{ broker: world.broker, redis: world.redis, env: { KEY }, log: () => undefined },
    intake: { queues: { work: { strict: true } }, clients: { shop: { key_env: 'KEY' } } },
    listen: { host: '127.0.0.1', port: 0 },
  });
  const response = await fetch(`${server.url}/tasks/work`, {
    method: 'POST',
    headers: { authorization: `Bearer ${KEY}` },
    body: JSON.stringify([
      { intent: 'x', task_id: 'now' },
      { intent: 'x', task_id: 'later', delay: 3600 },
    ]),
  });
  const { tasks } = (await response.json()) as { tasks: { status_url: string }[] };
  const ofOlderRelease = (await world.signer()).signText(encodeToken(['task', 'work', 'shop/a']));
  const urls = [...tasks.map((task) => task.status_url), `${server.url}/tasks/${ofOlderRelease}`];
  const stateAt = async (url: string) =>
    ((await (await fetch(url)).json()) as { state: string }).state;
  const statesAfter = async (ms: number) => {
    for (const id of ['now', 'later']) await backdate(world, 'work', `shop/${id}`, ms);
    return await Promise.all(urls.map(stateAt));
  };
  expect(await statesAfter(0)).toEqual(['queued', 'queued', 'queued']);
  expect(await statesAfter(120_000)).toEqual(['unknown', 'queued', 'queued']);
  expect(await statesAfter(7_200_000)).toEqual(['unknown', 'unknown', 'queued']);
});
