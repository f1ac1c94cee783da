import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';

import { registeredQueues } from '../../../../../src/engine/queues/queues';
import { withRedis } from '../../../../../src/base/redis/client';
import { type Server, startServer } from '../../../../../src/server/server';
import { useNodeRunner } from '../../../../support/nodes/useNodeRunner';
import { CHILDREN, declareQueue } from '../../../../support/engine/groups';
import { ENV, login, type Visitor } from '../../../../support/clients/dashboardVisitor';
import { type Ask, interfacesOf } from './interfaces';
import { type Name, type Scene, SCENES, type Stage, taskOf } from './scenes';

/*
 * `table.txt` records what each interface answers for each kind of name, in each state of a task. After an intended
 * change, run this test with AGENT_SWARM_WRITE=1 and review the difference.
 */

const FILE = join(__dirname, 'table.txt');
const WRITE = Boolean(process.env.AGENT_SWARM_WRITE);
const KEY = 'a-key-of-sixteen-characters';
const TITLES = Object.keys(SCENES);
const queueOf = (title: string) => `queue-${TITLES.indexOf(title)}`;

const sections = existsSync(FILE) ? readFileSync(FILE, 'utf8').split(/^## /m).slice(1) : [];
const table = new Map(
  sections.map((section) => {
    const [title = '', ...lines] = section.trim().split('\n');
    return [title, lines.join('\n')];
  }),
);

const { world, n8n } = useNodeRunner();
let server: Server;
let visitor: Visitor;
const deferred: (() => Promise<unknown>)[] = [];

beforeAll(async () => {
  await declareQueue(world, CHILDREN);
  server = await startServer({
    ...{ broker: world.broker, redis: world.redis, env: { ...ENV, KEY }, log: () => undefined },
    listen: { host: '127.0.0.1', port: 0 },
    page: {
      name: '',
      editorUrl: 'https://n8n.example.com',
      readOnly: false,
      logAct: () => undefined,
    },
    intake: {
      queues: Object.fromEntries(TITLES.map((title) => [queueOf(title), {}])),
      clients: { shop: { key_env: 'KEY' } },
    },
  });
  visitor = await login(server.url);
});
// The longest backoff, so that no retry becomes due.
beforeEach(() => jest.spyOn(Math, 'random').mockReturnValue(0.9));
afterEach(async () => {
  jest.restoreAllMocks();
  for (const undo of deferred.splice(0).reverse()) await undo();
  // The dashboard reads every registered queue, so each test would be slower than the last.
  await withRedis(world.redis, ({ client, keys }) => client.del(keys.queues()));
});
afterAll(async () => {
  await server.close();
  const written = TITLES.map((title) => `## ${title}\n${table.get(title)}\n`);
  if (WRITE) writeFileSync(FILE, written.join('\n'));
});

/** Removes what differs between runs, and between the copies of a task. */
const normalised = (answer: string, queue: string) =>
  answer
    .replaceAll(world.broker.vhost, 'VHOST')
    .replaceAll(new RegExp(`${queue}\\b`, 'g'), 'QUEUE')
    .replace(/\d{4}-\d\d-\d\dT[\d:.]+Z/g, 'TIME')
    .replace(/\(in [^)]+\)/g, '(in …)')
    .replace(/-q\d+c\d+/g, '')
    .replace(/[\w:/-]*[0-9a-f]{8}[\w-]*/g, 'HASH')
    .replace(/ +/g, ' ');

/** Asks for each kind of name, and returns a line for each distinct answer. */
async function rowsOf(
  label: string,
  ask: Ask,
  { names }: Scene,
  queue: string,
  nextId: () => string,
): Promise<string[]> {
  const kinds = new Map<string, string[]>();
  for (const kind of Object.keys(names(''))) {
    const name = names(nextId())[kind] as Name;
    const answer = await ask(name);
    if (answer === undefined) continue;
    const line = normalised(answer.replace(`${name.name}: unknown`, 'NAME: unknown'), queue);
    kinds.set(line, [...(kinds.get(line) ?? []), kind]);
  }
  return [...kinds].map(([line, same]) => `${label.padEnd(20)} | ${same.join(', ')} | ${line}`);
}

async function statusAt(url: string): Promise<string> {
  const response = await fetch(url);
  const { state, attempt } = (await response.json()) as { state: string; attempt: number };
  return `${'status URL'.padEnd(20)} | ${response.status} | ${state}, attempt ${attempt}`;
}

test.each(Object.entries(SCENES))(
  'each interface answers as recorded: %s',
  async (title, scene) => {
    const queue = queueOf(title);
    const { reads, ...more } = interfacesOf({ world, n8n, visitor }, queue);
    const changes = scene.isSingle ? {} : more.changes;
    const length = 1 + Object.keys(changes).length * Object.keys(scene.names('')).length;
    const ids = Array.from({ length }, (_, at) => `q${TITLES.indexOf(title)}c${at}`);
    const [first = '', ...copies] = ids;
    let statusUrl = '';
    const send: Stage['send'] = async (fields) => {
      const sent = ids.map((id) => ({ ...taskOf(id), ...fields?.(id) }));
      const response = await fetch(`${server.url}/tasks/${queue}`, {
        method: 'POST',
        headers: { authorization: `Bearer ${KEY}` },
        body: JSON.stringify(sent),
      });
      const { tasks } = (await response.json()) as { tasks: { status_url: string }[] };
      if (sent[0]?.task_id === taskOf(first).task_id) statusUrl = tasks[0]?.status_url ?? '';
    };
    await scene.build({ world, queue, ids, send, defer: (undo) => deferred.push(undo) });

    // In a queue that has run no task, each Cancel would wait for the end of its second.
    await withRedis(world.redis, async (redis) => {
      for (const { queueId } of await registeredQueues(redis))
        await redis.client.hsetnx(redis.keys.counts(queueId), 'runs', 1);
    });

    const rows = [await statusAt(statusUrl)];
    for (const [label, ask] of Object.entries(reads))
      rows.push(...(await rowsOf(label, ask, scene, queue, () => first)));
    for (const [label, ask] of Object.entries(changes))
      rows.push(...(await rowsOf(label, ask, scene, queue, () => copies.pop() ?? '')));
    if (WRITE) table.set(title, rows.join('\n'));
    expect(rows.join('\n')).toBe(table.get(title));
  },
);
