import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';

import { type Child, startChild } from '../../../support/process/childProcess';
import { integrationServers } from '../../../support/servers/integrationServers';
import { node24 } from '../../../support/process/programs';
import { redisFlags } from '../../../support/servers/redisAddress';
import { useServers } from '../../../support/engine/world';
import { CLI_PROGRAM } from '../../../support/clients/cli';

const KEY = 'a-key-of-sixteen-characters-or-more';

const world = useServers();
let folder: string;
let server: Child;
let url: string;
beforeEach(async () => {
  await world.plain.declare('work');
  folder = await mkdtemp(join(tmpdir(), 'intake-'));
});

async function serve() {
  const intake = join(folder, 'intake.json');
  const shop = { key_env: 'SHOP_KEY', tenant: 'acme' };
  const settings = { queues: { work: {} }, clients: { shop } };
  await writeFile(intake, JSON.stringify(settings));
  server = await startChild({
    name: 'agent-swarm serve',
    command: node24(),
    args: [
      ...[CLI_PROGRAM, 'serve', '--no-page'],
      ...['--listen', '127.0.0.1:0', '--intake', intake, '--prefix', world.keys.prefix],
      ...['--rabbitmq', world.vhostUrl, ...redisFlags(integrationServers().redis)],
    ],
    env: { ...process.env, SHOP_KEY: KEY },
  });
  url = (await server.waitForLine(/^http:/)).trim();
}

afterEach(async () => {
  expect(await server.stop()).toMatchObject({ code: 0 });
  await rm(folder, { recursive: true });
});

async function post(body: string) {
  const headers = { authorization: `Bearer ${KEY}` };
  const answer = await fetch(`${url}/tasks/work`, { method: 'POST', headers, body });
  return { status: answer.status, json: await answer.json() };
}

/** Builds a task body that is slow to parse because it has many keys. The default size is about 1 MiB. */
function taskWithKeys(count = 100_000): string {
  const keys = Array.from({ length: count }, (_, at) => `"${at.toString(36)}":0`);
  return `{"intent":"a","data":{${keys.join(',')}}}`;
}

test.each([
  ['a task of 1 MiB', 202, taskWithKeys()],
  ['a list of 3 MiB', 202, `[${[1, 2, 3].map(() => taskWithKeys()).join(',')}]`],
  ['a task that is too large', 400, taskWithKeys(300_000)],
])(
  'the server keeps responding to other requests while it parses %s',
  async (_what, status, body) => {
    await serve();
    let isAnswered = false;
    const answer = post(body).finally(() => (isAnswered = true));
    let others = 0;
    for (; !isAnswered; others += 1) await (await fetch(`${url}/healthz`)).text();
    expect(await answer).toMatchObject({ status });
    // If parsing blocked the event loop, only two health checks would complete: one before it and one after.
    expect(others).toBeGreaterThan(5);
  },
);

test('a large task is validated and published like any other task', async () => {
  await serve();
  const data = { text: 'ä'.repeat(100_000) };
  expect(await post(JSON.stringify({ intent: 'a', tenant: 'other', data }))).toMatchObject({
    status: 202,
  });
  const [arrived] = await world.plain.take('work', 1);
  expect(arrived?.body).toMatchObject({ intent: 'a', tenant: 'acme', data });
  const tooLarge = { intent: 'a', data: { text: 'x'.repeat(2_000_000) } };
  for (const [body, field] of [
    [JSON.stringify(tooLarge), 'data'],
    [JSON.stringify({ data }), 'intent'],
    [`[{"intent":"a"},${JSON.stringify({ data })}]`, '1.intent'],
    [`{"intent":"a",${' '.repeat(100_000)}`, 'body'],
  ] as const) {
    expect(await post(body)).toMatchObject({
      status: 400,
      json: { error: 'invalid_input', field },
    });
  }
});
