import { once } from 'node:events';
import { type AddressInfo, createServer, type Socket } from 'node:net';

import type { IDataObject, ILoadOptionsFunctions } from 'n8n-workflow';

import { searchQueues } from '../../../nodes/lib/forms/queueFields';
import { closeIdleRedisClients } from '../../../src/base/redis/client';
import { credentialForms, swarmForm } from '../../support/nodes/credentials';
import { useNodeRunner } from '../../support/nodes/useNodeRunner';
import { startFaultProxy } from '../../support/network/faultProxy';
import { freePort } from '../../support/process/freePort';
import { startRedis } from '../../support/servers/redis';
import { redisForm } from '../../support/servers/redisAddress';
import { type Form, pressSwarm } from './pressing';

const { world, n8n, broker } = useNodeRunner();
afterAll(closeIdleRedisClients);

const DISPATCH = { resource: 'task', operation: 'dispatch', queue: 'work', data: '={{ $json }}' };

test.each([
  ['up', 'up', 'OK', /^Connected to .* write access\..* Connected to RabbitMQ/],
  ['up', 'empty', 'OK', /write access\..* RabbitMQ Hosts is empty/],
  ['up', 'wrong', 'Error', /^Redis works\. RabbitMQ failed\. .*login/],
  ['up', 'hostless', 'Error', /^Redis works\. RabbitMQ failed\. RabbitMQ Hosts is empty/],
  ['up', 'unmanaged', 'Error', /^Redis works\. RabbitMQ partly works\. .*Management URL/],
  ['down', 'up', 'Error', /^Redis failed\. RabbitMQ works\. .*Redis at/],
  ['down', 'empty', 'Error', /^Redis failed\. RabbitMQ is not configured\./],
  ['down', 'wrong', 'Error', /^Redis failed\. RabbitMQ failed\. .*Redis at.*login/],
] as const)(
  'the Agent Swarm credential test reports on both servers (Redis: %s, RabbitMQ: %s)',
  async (redis, rabbit, status, message) => {
    const port = await freePort();
    const ofRedis = { up: redisForm(world.redis), down: { host: '127.0.0.1', port } };
    const ofBroker = {
      up: broker,
      empty: {},
      wrong: { ...broker, password: 'wrong' },
      hostless: { password: 'guest' },
      unmanaged: { ...broker, managementUrl: `http://127.0.0.1:${port}` },
    };
    const result = await pressSwarm(swarmForm(ofRedis[redis], ofBroker[rabbit]) as Form);
    expect(result).toEqual({ status, message: expect.stringMatching(message) });
  },
);

test('a credential that consists of two URLs connects to both servers', async () => {
  const redis = await startRedis({
    args: ['--user', 'team', 'on', '>p@ss/word', '~*', '&*', '+@all'],
  });
  try {
    const result = await pressSwarm({
      redisHost: `redis://team:p%40ss%2Fword@127.0.0.1:${redis.port}/2`,
      rabbitMqHosts: `amqp://guest:guest@${broker.hosts as string}/${encodeURIComponent(broker.vhost as string)}`,
    });
    expect(result.message).toMatch(/^Connected to .* write access\..* Connected to RabbitMQ/);
  } finally {
    await redis.stop();
  }
});

describe('with an Agent Swarm credential whose RabbitMQ fields are empty', () => {
  const run = (parameters: IDataObject, node?: 'runInParallel') =>
    n8n.run({
      node,
      parameters,
      items: [{ json: { page: 1 } }],
      startedBy: 'test.webhook',
      credentials: credentialForms(redisForm(world.redis)),
    });

  test('an operation that needs only Redis works', async () => {
    const { items } = await run({ resource: 'payload', operation: 'store' });
    expect(JSON.stringify(items)).toContain('claim:');
  });

  test.each([
    ['Dispatch', DISPATCH, undefined],
    ['Dead Letter', { resource: 'deadLetter', operation: 'getMany', queue: 'work' }, undefined],
    ['Run in Parallel', { queue: 'work' }, 'runInParallel'],
  ] as const)(
    'an operation that needs RabbitMQ (%s) fails and asks the user to fill in RabbitMQ Hosts',
    async (_name, parameters, node) => {
      expect((await run(parameters, node)).error).toMatchObject({
        message: expect.stringContaining('RabbitMQ Hosts is empty in the credential'),
        description: expect.stringContaining('fill in RabbitMQ Hosts'),
      });
    },
  );

  test('the queue list is read from Redis', async () => {
    const context = {
      getCredentials: async () => swarmForm(redisForm(world.redis)),
      getNode: () => ({ typeVersion: 3 }),
    } as unknown as ILoadOptionsFunctions;
    expect(await searchQueues.call(context)).toEqual({ results: [] });
  });
});

test('Dispatch sends small tasks while Redis is unresponsive or down', async () => {
  await world.plain.declare('work');
  const redis = await startRedis();
  const proxy = await startFaultProxy(redis);
  const dispatch = async (prefix: string, json: IDataObject = { page: 1 }) => {
    const form = { host: proxy.host, port: proxy.port, prefix, connectTimeoutSeconds: 120 };
    const parameters = { ...DISPATCH, options: { maxQueueLength: 100 } };
    return await n8n.run({
      parameters,
      items: [{ json }],
      startedBy: 'test.webhook',
      credentials: credentialForms(form, broker),
    });
  };
  try {
    await dispatch('connected');
    proxy.halfOpen();
    for (const prefix of ['connected', 'unconnected']) {
      expect((await dispatch(prefix)).error).toBeUndefined();
    }
    await proxy.close();
    expect((await dispatch('refused')).error).toBeUndefined();
    const large = await dispatch('refused', { text: 'x'.repeat(70_000) });
    expect(large.error?.message).toContain(`Redis at 127.0.0.1:${proxy.port}`);
    await world.plain.waitForDepth('work', 4);
  } finally {
    await proxy.stop();
    await redis.stop();
  }
});

test('Dispatch sends a small task without waiting for a Redis that never becomes ready', async () => {
  await world.plain.declare('ready');
  const sockets: Socket[] = [];
  // Answer each command as a Redis that is loading its data. ioredis then repeats its ready check without a limit.
  const server = createServer((socket) => {
    sockets.push(socket.on('error', () => undefined));
    socket.on('data', (bytes) =>
      socket.write('$9\r\nloading:1\r\n'.repeat(String(bytes).match(/^\*\d+/gm)?.length ?? 0)),
    );
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const { port } = server.address() as AddressInfo;
  try {
    const ran = n8n.run({
      parameters: { ...DISPATCH, queue: 'ready', options: { maxQueueLength: 100 } },
      items: [{ json: { page: 1 } }],
      startedBy: 'test.webhook',
      credentials: credentialForms({ host: '127.0.0.1', port }, broker),
    });
    await world.plain.waitForDepth('ready', 1);
    expect((await ran).error).toBeUndefined();
  } finally {
    server.close();
    for (const socket of sockets) socket.destroy();
  }
});
