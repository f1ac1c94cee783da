import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';

import type { Finding } from '../../../src/cli/doctor/findings';
import { brokerSchema, type BrokerSettings } from '../../../src/base/domain/settings';
import { redisOf, runCli } from '../../support/clients/cli';
import { listenOnLoopback, sendJson } from '../../support/process/loopback';
import { connectPlainBroker, type PlainBroker } from '../../support/clients/plainRabbitmq';
import { deleteVhost, newVhost } from '../../support/servers/rabbitMqNode';
import { temporaryFolder } from '../../support/process/temporaryFolder';
import { startConsumer, TestHost, useServers } from '../../support/engine/world';
import { eventuallyWithBackoff } from '../../support/time/until';
import { useManagementBroker } from '../../support/servers/managementBroker';

const VHOST = 'agents';
const EXCHANGE = {
  name: 'events',
  type: 'topic' as const,
  bindings: [{ routingKey: 'document.#' }],
};
const SETTINGS = {
  queue: 'documents',
  lanes: 2,
  retry: { baseMs: 300, factor: 1, capMs: 60_000 },
};

const rabbit = useManagementBroker();
const world = useServers();
let broker: BrokerSettings;
let url: string;
let plain: PlainBroker;

beforeAll(() => {
  broker = brokerSchema.parse({ hosts: [{ host: '127.0.0.1', port: rabbit.port }], vhost: VHOST });
});

beforeEach(async () => {
  url = await newVhost(rabbit.node, VHOST);
  plain = await connectPlainBroker(url, rabbit.node);
});
afterEach(async () => {
  await plain.close();
  await deleteVhost(rabbit.node, url);
});

async function program(...args: readonly string[]): Promise<string> {
  const { out, error } = await runCli(args);
  return out + error;
}

/** Runs `doctor` and returns its topology findings: the differences between RabbitMQ and what the triggers declare. */
async function differences(): Promise<Pick<Finding, 'level' | 'message'>[]> {
  const servers = ['--rabbitmq', url, '--management', rabbit.managementUrl];
  const found = JSON.parse(
    await program('doctor', '--json', ...servers, ...redisOf(world)),
  ) as Finding[];
  return found
    .filter(({ check }) => check === 'topology')
    .map(({ level, message }) => ({ level, message }));
}

/**
 * Polls `doctor` until a policy finding appears or, if `hasPolicy` is false, disappears. The management API takes a few
 * seconds to show policy changes.
 */
const differencesOnce = (hasPolicy: boolean) =>
  eventuallyWithBackoff(async () => {
    const found = await differences();
    expect(found.filter(({ message }) => message.startsWith('A policy'))).toHaveLength(
      hasPolicy ? 1 : 0,
    );
    return found;
  });

const NONE = [
  { level: 'ok', message: 'All queues, exchanges and bindings that the triggers declare exist.' },
];

/** Imports definitions into an empty virtual host. */
async function importDefinitions(definitions: string): Promise<void> {
  await plain.close();
  await deleteVhost(rabbit.node, url);
  await newVhost(rabbit.node, VHOST);
  plain = await connectPlainBroker(url, rabbit.node);
  const folder = await temporaryFolder('definitions');
  const file = join(folder.path, 'definitions.json');
  await writeFile(file, definitions);
  await rabbit.ctl('import_definitions', file);
  await folder.remove();
}

/** Runs tasks through a trigger in Verify Only mode, as a RabbitMQ user without the configure permission. */
async function verifyAndConsume(topology: object): Promise<void> {
  const login = { username: 'checker', password: 'pw' };
  await rabbit.ctl('add_user', login.username, login.password);
  await rabbit.ctl('set_permissions', '-p', VHOST, login.username, '^$', '.*', '.*');
  let failures = 0;
  const host = new TestHost(([item]) => {
    if (item?.task_id === 'good' || (item?.task_id === 'flaky' && failures++ > 0)) {
      return { kind: 'succeeded' };
    }
    const httpStatus = item?.task_id === 'bad' ? 404 : 503;
    return { kind: 'failed', error: { name: 'Error', message: 'no', httpStatus } };
  });
  const running = await startConsumer(
    { broker: { ...broker, ...login }, redis: world.redis },
    { ...SETTINGS, topology: { queue: 'documents', mode: 'verify', ...topology } },
    host,
  );
  for (const task_id of ['good', 'flaky', 'bad']) {
    await plain.publish('documents', { task_id, intent: 'x', tenant: task_id });
  }
  const ends = (await running.settled(4)).map(({ result }) => result.kind).sort();
  expect(ends).toEqual(['dead_lettered', 'done', 'done', 'retried']);
  await plain.waitForDepth('documents.dead', 1);
  await running.close();
  await rabbit.ctl('delete_user', login.username);
}

/** Declares the topology by starting and stopping a trigger. */
async function declare(lanes = SETTINGS.lanes): Promise<void> {
  const topology = { queue: 'documents', exchange: EXCHANGE };
  const servers = { broker, redis: world.redis };
  const running = await startConsumer(servers, { ...SETTINGS, lanes, topology }, new TestHost());
  await running.close();
}

it('topology export contains everything that a trigger declared, so a Verify Only trigger works after an import', async () => {
  await declare();
  expect(await differences()).toEqual(NONE);
  await importDefinitions(await program('topology', 'export', '--vhost', VHOST, ...redisOf(world)));
  await verifyAndConsume({ exchange: EXCHANGE });
  expect(await differences()).toEqual(NONE);
});

it('topology export for a new queue contains everything that a trigger would declare', async () => {
  await importDefinitions(
    await program('topology', 'export', 'documents', '--fair-queues', '2', '--vhost', VHOST),
  );
  await verifyAndConsume({});
  expect(await differences()).toEqual(NONE);
});

it('topology export lists as many lane queues (<queue>.lane.<n>) as the trigger or the flags specify', async () => {
  const lanesIn = async (...args: string[]) => {
    const exported = await program('topology', 'export', '--vhost', VHOST, ...args);
    return exported.match(/"documents\.lane\.\d+"/g)?.length;
  };
  await declare();
  expect(await lanesIn(...redisOf(world))).toBe(2 + 8);
  expect(await lanesIn('documents')).toBe(8);
  expect(await lanesIn('documents', '--fair-queues', '2', '--spill-lanes', '0')).toBe(2);
  expect(await program('topology', 'export', 'a', '--spill-lanes', '65')).toContain('0 to 64');
});

it('doctor detects missing or mismatched queues, exchanges and bindings, and a policy that breaks delays', async () => {
  await declare();
  const { channel } = plain;
  await channel.unbindQueue('documents', 'events', 'document.#');
  await channel.deleteQueue('documents.lane.1');
  await channel.deleteQueue('documents.dead');
  await channel.assertQueue('documents.dead', { arguments: { 'x-queue-type': 'classic' } });
  await channel.bindQueue('documents.dead', 'swarm.dead', 'documents');
  await channel.deleteExchange('swarm.undeliverable');
  await rabbit.ctl('set_policy', '-p', VHOST, 'short', '^swarm.wait.00', '{"max-length":9}');
  const found = await differencesOnce(true);
  expect(found.every(({ level }) => level === 'problem')).toBe(true);
  expect(found.map(({ message }) => message)).toEqual([
    'Queue "documents.dead" has x-queue-type "classic"; its trigger declares "quorum".',
    'Queue "documents.dead" has x-delivery-limit none; its trigger declares 1000000000.',
    'Queue "documents.lane.1" is missing.',
    'Exchange "swarm.undeliverable" is missing.',
    'The binding from "swarm.undeliverable" to "swarm.undeliverable" by {} is missing.',
    'The binding from "events" to "documents" by "document.#" is missing.',
    'A policy sets max-length for "swarm.wait.00", a queue that delays and retries depend on.',
  ]);
  await channel.deleteQueue('documents.dead');
  await rabbit.ctl('clear_policy', '-p', VHOST, 'short');
  await declare();
  expect(await differencesOnce(false)).toEqual(NONE);
});

it('doctor does not report deleted fair queues as missing once the trigger has stopped using them', async () => {
  await declare(4);
  await declare();
  for (const lane of [2, 3]) await plain.channel.deleteQueue(`documents.lane.${lane}`);
  expect(await differences()).toEqual(NONE);
});

it('doctor skips the topology comparison if the management API belongs to another cluster', async () => {
  await declare();
  const other = await listenOnLoopback(async (_request, response) =>
    sendJson(response, 200, { rabbitmq_version: '4.0.5', cluster_name: 'another' }),
  );
  const servers = ['--rabbitmq', url, '--management', other.url];
  const message = await program('doctor', ...servers, ...redisOf(world));
  await other.stop();
  expect(message).toContain('belongs to cluster "');
  expect(message).not.toContain('is missing');
});
