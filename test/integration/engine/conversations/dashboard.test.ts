import { startServer } from '../../../../src/server/server';
import { useServers } from '../../../support/engine/world';
import { chatsIn, collected, inRunsOf } from './chats';

const world = useServers();
const chats = chatsIn(world);

test('when two tenants use the same chat ID, the dashboard cancels only the selected chat', async () => {
  const trigger = await world.consume({ conversation: inRunsOf(2) });
  for (const tenant of ['clinic', 'pizzeria'])
    await chats.dispatch('42', `of ${tenant}`, { tenant });
  await collected(2, trigger);
  const secret = 'correct horse';
  const server = await startServer({
    ...{ broker: world.broker, redis: world.redis, env: { AGENT_SWARM_PASSWORD: secret } },
    listen: { host: '127.0.0.1', port: 0 },
    page: { name: '', editorUrl: '', readOnly: false, logAct: () => undefined },
    log: () => undefined,
  });
  try {
    const headers = { origin: server.url, cookie: '' };
    const post = (path: string, form: Record<string, string>) =>
      fetch(`${server.url}/${path}`, {
        method: 'POST',
        redirect: 'manual',
        headers,
        body: new URLSearchParams(form),
      });
    const read = async (path: string) => (await fetch(`${server.url}/${path}`, { headers })).text();
    const cookies = (await post('login', { name: 'ada', secret })).headers.getSetCookie();
    headers.cookie = cookies.map((cookie) => cookie.split(';')[0]).join('; ');

    expect(await read('task?key=of clinic')).toContain(
      'chat 42, tenant clinic, waiting messages: 1',
    );
    const [, link = ''] =
      /href="([^"]+)">Chat 42 in work, tenant clinic/.exec(await read('task?key=42')) ?? [];
    const fields = (await read(link.replaceAll('&amp;', '&'))).matchAll(
      /type="hidden" name="(\w+)" value="(\w+)"/g,
    );
    await post('cancel', Object.fromEntries([...fields].map(([, name, value]) => [name, value])));
    expect(await chats.get('of clinic')).toMatchObject({ state: 'canceled' });
    expect(await chats.get('of pizzeria')).toMatchObject({ state: 'queued' });
  } finally {
    await server.close();
  }
});
