import { readFile } from 'node:fs/promises';
import { join } from 'node:path';

import * as today from '../../../src';
import type { LiveToken, MonitorEvent } from '../../../src';
import { FAIR, MONITOR, QUEUE, type Notes } from '../../support/releases/scenes/scene';
import { integrationServers, withLatency } from '../../support/servers/integrationServers';
import { deleteVhost, newVhost } from '../../support/servers/rabbitMqNode';
import { FIXTURES, loadRelease, RELEASES, type Release } from '../../support/releases/release';
import {
  declareStored,
  publishStored,
  writeKeys,
  type StoredData,
} from '../../support/releases/storedData';
import { eventually } from '../../support/time/until';
import { newWorld, TestHost, type World } from '../../support/engine/world';
import { printedByBothClis } from './printedByCli';

/**
 * The data that a release left in RabbitMQ and Redis, as recorded by test/support/releases/scenes/scene.ts. The tests read it with the
 * current engine.
 */
let stored: StoredData & { readonly notes: Notes };
let release: Release;
let world: World;
let monitor: today.Monitor | undefined;

async function open(version: string): Promise<void> {
  stored = JSON.parse(await readFile(join(FIXTURES, version, 'stored.json'), 'utf8'));
  release = await loadRelease(version);
  const { broker, redis } = integrationServers();
  const url = await newVhost(broker, stored.vhost);
  world = await newWorld(redis, { url, giveBack: () => deleteVhost(broker, url) });
  await writeKeys(world.keys, stored, { port: withLatency(broker.port) });
  await declareStored(world.plain.channel, stored);
  await publishStored(world.plain, stored);
}

afterEach(async () => {
  await monitor?.close();
  monitor = undefined;
  await world.end();
});

const withRedis: Parameters<typeof today.followExecution>[0] = (act) =>
  today.withRedis(world.redis, act);

test.each(RELEASES)(
  'the current build reads data stored by release %s exactly as that release does',
  async (version) => {
    await open(version);
    const printed = await printedByBothClis(release, world, stored, [QUEUE]);
    expect(printed.today).toMatchObject(printed.released);
    const { group, claim, file } = stored.notes;
    const askEngine = ({ getChildren, loadPayload, createdBy, rateLimiterFor }: typeof today) =>
      withRedis(async (redis) => {
        const { rateLimits } = rateLimiterFor(world.redis);
        const ask = { id: 'a call', input: 1000, output: 4000, learn: 'summarise' };
        return {
          children: await getChildren(redis, group, 0, 10),
          payload: (await loadPayload(redis, claim))?.payload,
          file: (await loadPayload(redis, file))?.payload,
          created: (await createdBy(redis, 'task a tool'))({ kind: 'claim', name: claim }),
          rateLimits: await rateLimits.ofWorkflow('workflow'),
          // Reserves fewer than the requested 4,000 output tokens, because the stored statistics show that these
          // responses are short.
          reserved: await rateLimits.reserve('openai', ask),
        };
      });
    const now = await askEngine(today);
    expect(now).toMatchObject({
      children: [{ state: 'done', result: { pages: 3 } }, { state: 'dead_lettered' }, {}, {}],
      payload: { kind: 'json', value: { text: 'stored' } },
      file: { kind: 'bytes', bytes: Buffer.from('page,words\n1,300\n'), contentType: 'text/csv' },
      created: true,
      rateLimits: expect.arrayContaining(['openai', 'blocked', 'paused']),
      reserved: { kind: 'granted', reserved: { output: 305 } },
    });
  },
);

test.each(RELEASES)(
  'an alert raised by release %s is resolved by the current monitor',
  async (version) => {
    await open(version);
    await world.plain.channel.purgeQueue(today.deadQueueOf(QUEUE));
    const event = await new Promise<MonitorEvent>((resolve) => {
      monitor = new today.Monitor({
        settings: today.monitorSchema.parse({ watch: ['dead_letters'], everyMs: 1000, endMs: 0 }),
        id: MONITOR,
        servers: () => Promise.resolve(world),
        redisOutage: { since: undefined },
        emit: (event) => Promise.resolve(resolve(event)),
      });
    });
    expect(event).toMatchObject({ alert: 'dead_letters', status: 'resolved', name: QUEUE });
  },
);

test.each(RELEASES)(
  'tasks left unfinished by release %s each run exactly once after the upgrade',
  async (version) => {
    await open(version);
    const host = Object.assign(new TestHost(), {
      // Mock n8n's execution history: execution 41, which was paused at a Wait node, has since succeeded.
      endOf: (execution: string) =>
        Promise.resolve(execution === '41' ? ({ kind: 'succeeded' } as const) : undefined),
    });
    await world.consume({ queue: QUEUE, leaseMs: 1000 }, host);
    const fair = await world.consume({ ...FAIR, leaseMs: 1000 });
    const { group, deliveries } = stored.notes;

    // Simulate a person who approves a waiting task after the upgrade. The approval uses a delivery token that the old
    // release issued.
    const { approved = '' } = deliveries;
    await today.checkToken(withRedis, approved);
    const token = today.readToken(approved) as LiveToken;
    await today.reportOutcomeWithRetry(withRedis, token, { kind: 'complete' });

    const expected = [
      ...['crashed', 'foreign', 'new', 'large', 'with a payload', 'delayed', 'retried', 'snoozed'],
      'handed off',
      ...[`${group}.2`, `${group}.3`, expect.stringContaining(`join-${group}`)],
    ];
    await host.started(expected.length);
    await fair.host.started(4);
    await eventually(async () => {
      const tasks = await Promise.all((await world.keys.tasks()).map(world.keys.hash));
      expect(tasks.filter(({ state = '' }) => !ENDED.has(state))).toEqual([]);
    });
    const items = host.runs.flatMap((run) => run.items);
    expect(items.map(({ task_id }) => task_id)).toEqual(expect.arrayContaining(expected));
    expect(items).toHaveLength(expected.length);
    expect(fair.host.runs).toHaveLength(4);
    const itemOf = (task: string) => items.find(({ task_id }) => task_id.startsWith(task));
    expect(itemOf('join')).toMatchObject({
      data: { group: { id: group, closed_by: 'all', total: 4, done: 3, dead_lettered: 1 } },
      swarm: { parent: 'parent' },
    });
    expect(itemOf('large')?.data).toEqual({ text: 'x'.repeat(2000) });
    expect(itemOf('with a payload')?.payload).toEqual({ text: 'stored' });
    expect(itemOf('handed off')?.swarm.hops).toMatchObject([{ note: 'look at page 3' }]);
    expect(itemOf('retried')?.swarm.attempt).toBe(1);

    const dead = today.deadQueueOf(QUEUE);
    await world.plain.waitForDepth(dead, 3);
    const replayed = await today.withPublisher(world.broker, (publisher) =>
      today.replay({ broker: world.broker, queue: dead, withRedis }, publisher, withRedis, {
        filter: { reasons: ['execution_failed'] },
      }),
    );
    expect(replayed).toMatchObject({ replayed: 2, failed: 0 });
    await host.started(expected.length + 2);
    expect(host.runs.at(-1)?.items[0]?.intent).toBe('refuse');
    for (const queue of [QUEUE, FAIR.queue, 'fair.lane.0', 'fair.lane.1', 'swarm.undeliverable']) {
      await world.plain.waitForDepth(queue, 0);
    }
  },
);

const ENDED = new Set(['done', 'canceled', 'dead_lettered']);
