import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';

import type { Finding } from '../../../src/cli/doctor/findings';
import { withPublisher } from '../../../src/base/rabbitmq/publisher';
import { dispatch } from '../../../src/engine/dispatch/dispatch';
import { withRedisOf } from '../../../src/base/redis/client';
import { runCli } from '../../support/clients/cli';
import { freePort } from '../../support/process/freePort';
import { startRedis, type RedisServer } from '../../support/servers/redis';
import { redisFlags, type RedisAddress } from '../../support/servers/redisAddress';
import { temporaryFolder } from '../../support/process/temporaryFolder';
import { integrationServers } from '../../support/servers/integrationServers';
import {
  newWorld,
  NO_RETRY,
  type RunningConsumer,
  TestHost,
  type World,
} from '../../support/engine/world';
import { eventuallyWithBackoff } from '../../support/time/until';
import { useManagementBroker } from '../../support/servers/managementBroker';

const MAXIMUM = ['--maxmemory', '64mb', '--maxmemory-policy', 'allkeys-lru'];

let world: World | undefined;
afterEach(async () => {
  await world?.end();
  world = undefined;
});

interface Given {
  readonly world: World;
  readonly redis?: RedisAddress;
  readonly env?: Record<string, string>;
  readonly flags?: readonly string[];
}

const program = ({ world: at, redis, env = {}, flags = [] }: Given) =>
  runCli(
    [
      ...['doctor', '--prefix', at.keys.prefix],
      ...redisFlags(redis ?? integrationServers().redis),
      ...flags,
    ],
    { env: { RABBITMQ_URL: at.vhostUrl, ...env } },
  );

async function examined(given: Given) {
  const { code, out } = await program({ ...given, flags: ['--json', ...(given.flags ?? [])] });
  const found = JSON.parse(out) as Finding[];
  const of = (check: string) => found.filter((one) => one.check === check);
  return { code, of, level: (check: string) => of(check).map(({ level }) => level) };
}

const GOOD_SETTINGS = {
  N8N_EXECUTIONS_QUEUE_KEEP_LAST_COMPLETED: '500',
  N8N_EXECUTIONS_QUEUE_KEEP_LAST_FAILED: '500',
  EXECUTIONS_MODE: 'queue',
  N8N_UNVERIFIED_PACKAGES_ENABLED: 'true',
};

describe('agent-swarm doctor', () => {
  let redisServer: RedisServer | undefined;
  const rabbit = useManagementBroker();
  afterEach(async () => {
    await redisServer?.stop();
    redisServer = undefined;
  });

  const ownRedis = async (...args: Parameters<typeof startRedis>): Promise<RedisAddress> => {
    redisServer = await startRedis(...args);
    return { kind: 'standalone', host: redisServer.host, port: redisServer.port };
  };

  it('reports no problems for a healthy setup, and marks checks that it could not run as unknown', async () => {
    const redis = await ownRedis({ appendOnly: true });
    world = await newWorld(redis);
    const { settled } = await world.consume({ prefetch: 10 });
    await world.plain.publish('work', { task_id: 'a', intent: 'x' });
    await settled(1);
    const flags = ['--workers', '2'];
    const { code, of, level } = await examined({ world, redis, env: GOOD_SETTINGS, flags });
    expect(code).toBe(0);
    for (const check of [
      'rabbitmq_version',
      'redis_eviction',
      'redis_persistence',
      'redis_task_bytes',
      'queue_consumers',
      'prefetch',
      'unverified_packages',
    ]) {
      expect([check, level(check)]).toEqual([check, ['ok']]);
    }
    expect(of('redis_task_bytes')[0]?.message).toMatch(
      /^A task uses [1-9]\d+ bytes \(average of 1\)\.$/,
    );
    expect(of('queue_settings')).toMatchObject([
      { level: 'unknown', hint: expect.stringContaining('--management') },
    ]);
    const { code: strict, out } = await program({
      world,
      redis,
      env: GOOD_SETTINGS,
      flags: ['--strict'],
    });
    expect(strict).toBe(0);
    expect(out).toMatch(
      /^OK {7}redis_eviction: maxmemory-policy is noeviction\. \(Redis: INFO\)$/m,
    );
    expect(out).toMatch(/^0 problems, 0 warnings, \d+ unknown, \d+ ok$/m);
  });

  it('merges a finding that applies to several queues into one line, and reports an unavailable server once', async () => {
    world = await newWorld();
    for (const queue of ['a', 'b', 'c']) await world.consume({ queue });
    const { out } = await program({ world });
    expect(out.match(/queue_consumers.*/g)).toEqual([expect.stringContaining('"a", "b", "c"')]);
    const unknown = out.match(/^UNKNOWN +\w+/gm) ?? [];
    expect(unknown).toEqual([...new Set(unknown)]);
    expect((await examined({ world })).of('consumer_timeout')).toHaveLength(3);
    const url = `amqp://127.0.0.1:${await freePort()}/${encodeURIComponent(world.broker.vhost)}`;
    const down = await program({ world, flags: ['--rabbitmq', url] });
    expect(down.out.match(/ECONNREFUSED/g)).toHaveLength(1);
  });

  it('detects a queue that is consumed by several workflows, and tasks whose message was lost', async () => {
    world = await newWorld();
    const consume = async (id: string) => {
      const workflow = { id, name: `for ${id}` };
      const running = await world?.consume(NO_RETRY, undefined, { workflow, trigger: `${id}/1` });
      return running as RunningConsumer;
    };
    const [first, same] = [await consume('one'), await consume('one')];
    await first.event('ready');
    // Two consumers of the same workflow, as in two n8n installations, do not count as a shared queue.
    expect((await examined({ world })).of('shared_queue')).toEqual([]);
    const other = await consume('two');
    expect(await other.event('queue_shared')).toEqual({
      workflows: [{ id: 'one', name: 'for one' }],
    });
    expect((await examined({ world })).of('shared_queue')).toMatchObject([
      { level: 'warning', message: expect.stringContaining('2 workflows consume queue "work"') },
    ]);
    await Promise.all([same, other].map((one) => one.close()));
    expect((await examined({ world })).level('lost_tasks')).not.toContain('problem');
    await world.plain.publish('work', { task_id: 'a', intent: 'x' });
    await first.settled(1);
    const [key = ''] = await world.keys.tasks();
    await world.keys.client.hset(key, { state: 'retrying', retry_at: Date.now() - 120_000 });
    const { code, of } = await examined({ world });
    expect(code).toBe(1);
    expect(of('lost_tasks').filter(({ level }) => level !== 'unknown')).toMatchObject([
      { level: 'problem', message: expect.stringMatching(/^1 tasks of queue "work" .* "a"\./) },
    ]);
  });

  it('says so if Redis has too many records to check all of them for lost tasks', async () => {
    const redis = await ownRedis({});
    world = await newWorld(redis);
    await world.consume(NO_RETRY);
    const { client, prefix } = world.keys;
    const [queueId = ''] = await client.hkeys(`${prefix}:1:queues`);
    const records = client.pipeline();
    for (let id = 0; id < 25_000; id += 1)
      records.hset(`${prefix}:1:{${queueId}}:task:${id}`, 'state', 'done');
    await records.exec();
    expect((await examined({ world, redis })).of('lost_tasks')).toMatchObject([
      { level: 'unknown', message: expect.stringContaining('Only 20000 task records') },
    ]);
  });

  it('detects Redis and n8n settings that can lose tasks', async () => {
    const redis = await ownRedis({ args: MAXIMUM });
    world = await newWorld(redis);
    const { close } = await world.consume({ prefetch: 50, taskTimeoutMs: 600_000 });
    await close();
    await world.plain.waitForConsumers('work', 0);
    const [queueId = ''] = await world.keys.client.hkeys(`${world.keys.prefix}:1:queues`);
    await world.keys.client.hset(`${world.keys.prefix}:1:{${queueId}}:counts`, 'end_unknown', 3);
    const folder = await temporaryFolder('env');
    const file = join(folder.path, 'n8n.env');
    // A byte order mark and CRLF line endings, as a Windows editor would save the file.
    await writeFile(file, '\ufeffEXECUTIONS_MODE=queue\r\n  \r\n# n8n\r\n');
    const flags = ['--n8n-env', file, '--workers', '2'];
    const { code, of, level } = await examined({ world, redis, flags });
    await folder.remove();
    expect(code).toBe(1);
    expect(level('redis_eviction')).toEqual(['problem']);
    expect(level('redis_persistence')).toEqual(['problem']);
    expect(of('prefetch')).toMatchObject([
      {
        level: 'warning',
        source: file,
        message: expect.stringContaining('Total worker concurrency is 20'),
      },
    ]);
    expect(level('unverified_packages')).toEqual(['warning']);
    expect(level('queue_consumers')).toEqual(['warning']);
    expect(of('unknown_ends')[0]?.message).toMatch(
      /^n8n did not report the end of 3 executions for queue "work"/,
    );
  });

  it("does not compare an automatic prefetch with the workers' concurrency", async () => {
    world = await newWorld();
    await world.consume({ prefetch: 99, isPrefetchAutomatic: true });
    const folder = await temporaryFolder('env');
    const file = join(folder.path, 'n8n.env');
    await writeFile(file, 'EXECUTIONS_MODE=queue');
    const { of } = await examined({ world, flags: ['--n8n-env', file, '--workers', '1'] });
    await folder.remove();
    expect([of('unverified_packages').length, of('prefetch')]).toEqual([1, []]);
  });

  it("without n8n's variables, suggests a command that needs no installation path", async () => {
    world = await newWorld();
    const { of } = await examined({ world });
    // test/e2e/install/compose.single.extended.test.ts runs this command.
    expect(of('n8n_settings')[0]?.hint).toContain('| agent-swarm doctor --n8n-env /dev/stdin');
  });

  it('detects a wrong Redis key prefix', async () => {
    world = await newWorld();
    const { code, level } = await examined({ world });
    expect(code).toBe(1);
    expect(level('redis_prefix')).toEqual(['problem']);
    expect(level('n8n_settings')).toEqual(['unknown']);
  });

  it('detects dead letters whose stored payload is missing or about to expire', async () => {
    world = await newWorld();
    const host = new TestHost(() => ({ kind: 'failed', error: { name: 'E', message: 'no' } }));
    const { settled } = await world.consume({ ...NO_RETRY }, host);
    const { broker, redis } = world;
    const sent = await withPublisher(broker, (publisher) =>
      dispatch({
        count: 1,
        publisher,
        withRedis: withRedisOf(redis),
        settings: { offloadAboveBytes: 1024, payload: { ttlMs: 3_600_000 } },
        request: () => ({
          to: { kind: 'queue', queue: 'work' },
          intent: 'x',
          data: { text: 'x'.repeat(2000) },
        }),
      }),
    );
    await settled(1);
    expect(sent).toMatchObject([{ ok: true, claim: expect.any(String) }]);
    await world.plain.waitForDepth('work.dead', 1);
    expect((await examined({ world })).level('claim_ttl')).toEqual(['ok']);
    const [claim] = (await world.keys.keys()).filter((key) => key.endsWith(':claim'));
    await world.keys.client.pexpire(claim as string, 3_600_000);
    expect((await examined({ world })).level('claim_ttl')).toEqual(['warning']);
    await world.keys.client.del(claim as string);
    const { of, level } = await examined({ world });
    expect(of('claim_ttl')).toMatchObject([
      { level: 'problem', message: expect.stringContaining('payload_not_found') },
    ]);
    expect(level('dead_letters')).toEqual(['warning']);
  });

  it('detects the delivery limit, length limit and TTL of a queue through the management API', async () => {
    world = await newWorld();
    const url = await rabbit.newVhost('doctor');
    await world.consume({}, undefined, {
      broker: {
        ...world.broker,
        hosts: [{ host: '127.0.0.1', port: rabbit.port }],
        vhost: 'doctor',
      },
    });
    const management = ['--management', rabbit.managementUrl, '--rabbitmq', url];
    const { level } = await examined({ world, flags: management });
    expect(level('queue_settings')).toEqual(['ok', 'ok']);
    const policy = { 'delivery-limit': 5, 'max-length': 10, 'message-ttl': 60_000 };
    await rabbit.ctl('set_policy', '-p', 'doctor', 'p', '^work$', JSON.stringify(policy));
    // Poll, because the management API takes a few seconds to show a new policy.
    const given = { world, flags: management };
    const limited = await eventuallyWithBackoff(async () => {
      const found = await examined(given);
      expect(found.of('delivery_limit')).not.toEqual([]);
      return found;
    });
    expect(limited.code).toBe(1);
    expect(limited.of('delivery_limit')).toMatchObject([
      { level: 'problem', message: expect.stringContaining('"work" has a delivery limit of 5') },
    ]);
    expect(limited.level('queue_length')).toEqual(['warning']);
    expect(limited.of('queue_ttl')[0]?.message).toContain('time to live of 1m.');
  });

  it('reports the address of an unavailable RabbitMQ server, and still checks Redis', async () => {
    world = await newWorld();
    await world.consume({});
    const address = `127.0.0.1:${await freePort()}`;
    const flags = ['--rabbitmq', `amqp://${address}`];
    const { code, of, level } = await examined({ world, env: GOOD_SETTINGS, flags });
    expect(code).toBe(1);
    expect(of('rabbitmq')).toMatchObject([
      { level: 'problem', message: expect.stringContaining(address) },
    ]);
    expect(level('redis_eviction')).toEqual(['ok']);
    expect(level('prefetch')).toEqual(['unknown']);
  });
});
