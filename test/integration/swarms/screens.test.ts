import { type Server, startServer } from '../../../src/server/server';
import { FAILED, groupOf } from '../../support/groupWorld';
import { until } from '../../support/until';
import { worldForEachTest } from '../../support/world';
import { ENV, newBrowser, textOf } from '../server/dashboardVisitor';
import { RETRIED_LATER, startScene } from './scene';

const world = worldForEachTest();
const VIEWER = 'battery staple';

let server: Server;
afterEach(() => server.close());

async function open(secret = ENV.AGENT_SWARM_PASSWORD, readOnly = false) {
  const acts: object[] = [];
  const scene = await startScene(world);
  const id = await scene.split('root', ['a', 'b', 'idle']);
  await scene.end('a', RETRIED_LATER);
  await scene.end('b', FAILED);
  server = await startServer({
    broker: world.broker,
    redis: world.redis,
    env: { ...ENV, AGENT_SWARM_VIEWER_PASSWORD: VIEWER },
    listen: { host: '127.0.0.1', port: 0 },
    page: { name: 'test', editorUrl: '', readOnly, logAct: (entry) => acts.push(entry) },
    log: () => undefined,
  });
  const browser = newBrowser();
  const visit = (path: string, form?: Record<string, string>) =>
    browser(`${server.url}/${path}`, form);
  const session = (await visit('login', { name: 'ada', secret })).headers.getSetCookie();
  const html = await (await visit(`swarm?id=${id}`)).text();
  const nonce = /id="row-(\w{8})\.0"/.exec(html)?.[1] ?? '';
  const cookie = session.map((one) => one.split(';')[0]).join('; ');
  return {
    id,
    nonce,
    html,
    acts,
    cookie,
    visit,
    read: async (path: string) => textOf(await visit(path)),
  };
}

test("the swarm screen lists the swarm's problems and HTML-escapes task names", async () => {
  const { id, html, read, visit } = await open();
  const text = await read(`swarm?id=${id}`);
  expect(text).toContain('1 of 3 tasks finished');
  expect(text).toMatch(/is snoozed: HTTP 503\. Attempt 1 of \d+ starts in .*Retry now/);
  expect(text).toContain('is a dead letter: there is no such page.');
  expect(text).toContain('No trigger consumes the queue "idle".');
  expect(html).toContain('Topic &lt;a&gt;');
  expect(html).not.toMatch(/Topic <| style=|NaN|undefined/);
  expect(await read('swarms')).toContain(
    'Topic of the swarm Research Running 1 of 3 tasks · 1 failed',
  );
  const paths = [
    'swarm',
    'swarm?id=none',
    `swarm?id=${id}&show=x`,
    `swarm?id=${id}&page=0`,
    `swarm?id=${id}&page=9`,
  ];
  expect(await Promise.all(paths.map(async (path) => (await visit(path)).status))).toEqual([
    404, 404, 400, 400, 200,
  ]);
});

test('after Retry Now on a paused queue, the swarm screen shows the task as queued', async () => {
  const { id, nonce, read, visit } = await open();
  await visit('pause', { queue: 'work' });
  await until('the pause', async () => (await read('')).includes('Paused on 1 of 1'));
  await visit('retry', { queue: 'work', key: `child-${id}-${nonce}-0` });
  const text = await read(`swarm?id=${id}`);
  expect(text).toMatch(/The queue "work" is paused\..*Resume.*Attempt 1 of 5 is queued\./);
  expect(text).not.toContain('Retry now');
});

test('the dashboard cancels a swarm only after the user confirms', async () => {
  const { id, nonce, acts, cookie, read, visit } = await open();
  expect(await read(`cancel-swarm?id=${id}`)).toContain('and its 2 unfinished tasks?');
  expect((await visit('cancel-swarm', { id, nonce: '00000000' })).status).toBe(400);
  const withoutOrigin = {
    method: 'POST',
    headers: { cookie },
    body: new URLSearchParams({ id, nonce }),
  };
  expect((await fetch(`${server.url}/cancel-swarm`, withoutOrigin)).status).toBe(403);
  expect((await groupOf(world, id)).state).toBe('open');
  await visit('cancel-swarm', { id, nonce });
  await visit('cancel-swarm', { id, nonce });
  expect(await groupOf(world, id)).toMatchObject({ closed_by: 'canceled', canceled: 2 });
  expect(acts).toEqual([
    expect.objectContaining({ act: 'cancel swarm', by: 'ada', queue: 'work', group: id }),
  ]);
});

test.each([
  ['a viewer', VIEWER, false, 403],
  ['a user of a read-only dashboard', undefined, true, 404],
])(
  'a user without write access (%s) cannot cancel a swarm',
  async (_who, secret, readOnly, status) => {
    const { id, nonce, html, visit, read } = await open(secret, readOnly);
    expect(html).not.toMatch(/Cancel swarm|Retry now/);
    expect([html, await read('swarms')].map((text) => text.includes('Topic'))).toEqual([
      readOnly,
      readOnly,
    ]);
    expect((await visit('cancel-swarm', { id, nonce })).status).toBe(status);
    expect((await groupOf(world, id)).state).toBe('open');
  },
);
