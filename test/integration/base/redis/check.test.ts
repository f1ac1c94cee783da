import { execFile } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { promisify } from 'node:util';

import type { Redis } from 'ioredis';
import type { ICredentialTestFunctions } from 'n8n-workflow';

import { testRedisCredential } from '../../../../nodes/lib/forms/credentialTest';
import { redisSchema } from '../../../../src/base/domain/settings';
import { checkRedis } from '../../../../src/base/redis/check';
import { newAuthority, type Authority } from '../../../support/network/authority';
import type { Child } from '../../../support/process/childProcess';
import { freePort } from '../../../support/process/freePort';
import { connectPlainRedis, type PlainRedis } from '../../../support/clients/plainRedis';
import { openssl } from '../../../support/process/programs';
import { startRedis, type RedisServer } from '../../../support/servers/redis';
import { startRedisCluster, type RedisCluster } from '../../../support/servers/redisCluster';
import {
  startSentinel,
  startSentinelSet,
  type SentinelSet,
} from '../../../support/servers/redisSentinel';
import { temporaryFolder, type TemporaryFolder } from '../../../support/process/temporaryFolder';
import { eventually } from '../../../support/time/until';

const HOST = '127.0.0.1';
const CLOSED = { host: HOST, port: 1 };

type Given = Readonly<Record<string, unknown>>;

const check = (given: Given) =>
  checkRedis(
    redisSchema.parse({ kind: 'standalone', host: HOST, connectTimeoutMs: 1000, ...given }),
  );

/**
 * Asserts that the connection check fails with `code`, and that the error's message plus hint matches `text`. Returns
 * that combined string.
 */
async function expectError(given: Given, code: string, text: RegExp): Promise<string> {
  const error: unknown = await check(given).catch((cause: unknown) => cause);
  const { message, hint } = error as { message: string; hint: string };
  const told = `${message} ${hint}`;
  expect({ ...(error as object), told }).toMatchObject({
    code,
    told: expect.stringMatching(text) as string,
  });
  return told;
}

let redisServer: RedisServer;
let plain: PlainRedis;
let set: SentinelSet;
let cluster: RedisCluster;
beforeAll(async () => {
  [redisServer, set, cluster] = await Promise.all([
    startRedis(),
    startSentinelSet({ password: 'secret', sentinelPassword: 'hidden' }),
    startRedisCluster(),
  ]);
  plain = await connectPlainRedis(redisServer.url);
});
afterAll(async () => {
  await plain?.close();
  await Promise.all([redisServer?.stop(), set?.stop(), cluster?.stop()]);
});

const own = () => ({ port: redisServer.port, prefix: plain.prefix.slice(0, -1) });
const watched = (given: Given = {}): Given => ({
  ...{ kind: 'sentinel', sentinels: set.sentinels },
  ...{ password: 'secret', sentinelPassword: 'hidden', ...given },
});
const nodes = (given: Given = {}): Given => ({ kind: 'cluster', nodes: cluster.nodes, ...given });

test('the Redis connection check returns server details for valid settings, and leaves no keys behind', async () => {
  const found = await check(own());
  expect(found).toMatchObject({ kind: expect.stringMatching(/Redis|Valkey/), warnings: [] });
  expect(found.version).toMatch(/^\d+\.\d+/);
  expect(await plain.keys()).toEqual([]);
  const sentinel = { connection: 'sentinel', primaries: 1, warnings: [] };
  expect(await check(watched())).toMatchObject(sentinel);
  const whole = { connection: 'cluster', primaries: 3, warnings: [] };
  expect(await check(nodes({ nodes: cluster.nodes.slice(0, 1) }))).toMatchObject(whole);
});

test('the credential test describes the Redis deployment it reached, or says which Connection type to select', async () => {
  const list = (all: readonly { host: string; port: number }[]) =>
    all.map(({ host, port }) => `${host}:${port}`).join(', ');
  const press = (data: Record<string, string | number>) =>
    testRedisCredential.call({} as ICredentialTestFunctions, {
      ...{ id: '1', name: 'own', type: 'own' },
      data,
    });
  const connected = (what: string) => ({
    status: 'OK',
    message: expect.stringMatching(
      new RegExp(`^Connected to (Redis|Valkey) \\d\\S+ \\(${what}\\), with write access\\.$`),
    ) as string,
  });
  const passwords = { password: 'secret', sentinelPassword: 'hidden' };
  const sentinel = { type: 'sentinel', sentinels: list(set.sentinels), ...passwords };
  expect(await press(sentinel)).toEqual(connected('the primary that the Sentinels report'));
  const all = { type: 'cluster', nodes: list(cluster.nodes) };
  expect(await press(all)).toEqual(connected('a Cluster of 3 primaries'));
  expect(await press({ ...(cluster.nodes[0] ?? CLOSED) })).toEqual({
    status: 'Error',
    message: 'This Redis server is a Cluster node. Set Connection to Cluster.',
  });
});

const at = ({ port }: { port: number }) => ({ host: HOST, port });

test.each<[string, () => Given, RegExp]>([
  ['a closed port', () => CLOSED, /Cannot connect to Redis at .*ECONNREFUSED.*Inside a container/],
  ['an unknown host', () => ({ host: 'a.invalid' }), /a\.invalid:6379.*Check Host/],
  [
    'unreachable Sentinels',
    () => watched({ sentinels: [CLOSED] }),
    /ECONNREFUSED.*Check Sentinels/,
  ],
  ['unreachable Cluster nodes', () => nodes({ nodes: [CLOSED] }), /ECONNREFUSED.*Check Nodes/],
])('the connection check reports %s with a hint at what to check', async (_what, given, text) => {
  await expectError(given(), 'unreachable', text);
});

test.each<[string, () => Given, RegExp]>([
  ['database', () => ({ ...own(), database: 99 }), /has no database 99/],
  ['database behind Sentinels', () => watched({ database: 99 }), /has no database 99/],
  ['master name', () => watched({ name: 'other' }), /named "other".*Correct Master Name/],
])('the connection check rejects a nonexistent %s', async (_what, given, text) => {
  await expectError(given(), 'not_found', text);
});

test.each<[string, () => Given, RegExp]>([
  ['wrong for the Sentinels', () => watched({ sentinelPassword: 'x' }), /Check Sentinel User/],
  ['wrong behind Sentinels', () => watched({ password: 'x' }), /^Redis at .* Check Username and/],
  ['missing for Sentinels', () => watched({ sentinelPassword: '' }), /Fill in Sentinel Password/],
  ['missing behind Sentinels', () => watched({ password: '' }), /Fill in Password/],
  ['wrong for a Cluster', () => nodes({ username: 'me', password: 'x' }), /password of user "me"/],
])('if the password is %s, the error names the field to correct', async (_what, given, text) => {
  await expectError(given(), 'authentication_failed', text);
});

test.each<[string, () => Given, RegExp]>([
  [
    'Standalone for a Cluster',
    () => ({ ...cluster.nodes[0] }),
    /Cluster node.*Set Connection to Cluster/,
  ],
  [
    'Standalone for a Sentinel',
    () => ({ ...set.sentinels[0], password: 'hidden' }),
    /may be a Sentinel.*Set Connection to Sentinel/,
  ],
  [
    'Sentinel for a Cluster',
    () => watched({ sentinels: cluster.nodes, sentinelPassword: '' }),
    /is not a Sentinel/,
  ],
  [
    'Sentinel for a plain Redis server',
    () => watched({ sentinels: set.servers.map(at), sentinelPassword: 'secret' }),
    /is not a Sentinel/,
  ],
  [
    'Cluster for a Sentinel',
    () => nodes({ nodes: set.sentinels, password: 'hidden' }),
    /may be a Sentinel.*Set Connection to Sentinel/,
  ],
  [
    'Cluster for a single Redis',
    () => nodes({ nodes: set.servers.map(at), password: 'secret' }),
    /is not a Cluster node.*Set Connection to Standalone/,
  ],
])(
  'the credential check reports the mismatch with the actual server type if Connection is set to %s',
  async (_what, given, text) => {
    await expectError(given(), 'unsupported', text);
  },
);

test('an unreachable Sentinel or Cluster seed node is only a warning if others respond', async () => {
  const refused = expect.stringMatching(
    /Cannot connect to Redis at 127\.0\.0\.1:1 .*ECONNREFUSED/,
  ) as string;
  const sentinels = await check(watched({ sentinels: [CLOSED, ...set.sentinels] }));
  expect(sentinels.warnings).toEqual([refused]);
  const unknown = { host: 'no-such-host.invalid', port: 6379 };
  const { warnings } = await check(nodes({ nodes: [CLOSED, unknown, ...cluster.nodes] }));
  expect(warnings).toEqual([refused, expect.stringMatching(/no-such-host\.invalid/)]);
});

test('the connection check fails if a Cluster node announces an unreachable address', async () => {
  const far = cluster.plain[2];
  const port = String(await freePort());
  const isAnnouncedBy = async (node?: Redis) => String(await node?.cluster('SLOTS')).includes(port);
  await far?.config('SET', 'cluster-announce-port', port);
  await eventually(async () => expect(await isAnnouncedBy(cluster.plain[0])).toBe(true));
  const text = new RegExp(`127\\.0\\.0\\.1:${port}.*cluster-announce-ip`);
  await expectError(nodes({ nodes: cluster.nodes.slice(0, 1) }), 'unreachable', text);
  await far?.config('SET', 'cluster-announce-port', '0');
  // Wait until every node knows the restored port, because later tests query all of them.
  await eventually(async () =>
    expect(await Promise.all(cluster.plain.map(isAnnouncedBy))).not.toContain(true),
  );
});

describe('a Redis user', () => {
  /** Creates a user with these ACL rules, and returns its connection settings. */
  async function user(...rules: string[]): Promise<Given> {
    const username = `user-${randomUUID()}`;
    await plain.client.call('ACL', 'SETUSER', username, 'on', '>pw', ...rules);
    return { ...own(), username, password: 'pw' };
  }

  test('passes the check on a Cluster once the suggested ACL is applied to all nodes', async () => {
    const onAll = (...rules: string[]) =>
      Promise.all(cluster.plain.map((node) => node.call('ACL', 'SETUSER', ...rules)));
    const given = nodes({ username: 'poor', password: 'pw', prefix: 'mine' });
    await onAll('poor', 'on', '>pw', '+@all', '~other:*');
    const told = await expectError(given, 'permission_denied', /ACL SETUSER/);
    const [, rules = ''] = /ACL SETUSER (.*)\.$/.exec(told) ?? [];
    await onAll(...rules.split(' '));
    await expect(check(given)).resolves.toMatchObject({ warnings: [] });
  });

  test('does not need permission to run INFO', async () => {
    const given = await user('~*', '&*', '+@all', '-info');
    await expect(check(given)).resolves.toMatchObject({ version: '' });
    const rules = ['on', '>pw', '~*', '&*', '+@all', '-info'];
    await cluster.plain[0]?.call('ACL', 'SETUSER', 'shy', ...rules);
    const shy = { ...cluster.nodes[0], username: 'shy', password: 'pw' };
    await expectError(shy, 'unsupported', /Set Connection to Cluster/);
  });

  test('gets a warning for supplying a password to a server that requires none', async () => {
    const { warnings } = await check({ ...own(), password: 'believed' });
    expect(warnings).toEqual([
      expect.stringContaining('has no password configured, but one was provided'),
    ]);
  });
});

test.each<[string, () => Promise<string[]>, RegExp]>([
  [
    'is a replica',
    async () => ['--replicaof', HOST, String(await freePort())],
    /is a replica.*host and port of the primary/,
  ],
  [
    'has no memory left',
    () => Promise.resolve(['--maxmemory', '1']),
    /cannot run commands at the moment: OOM/,
  ],
])('the connection check fails for a Redis server that %s', async (_what, args, text) => {
  const server = await startRedis({ args: await args() });
  const { port, stop } = server;
  await expectError({ port }, expect.any(String) as string, text).finally(stop);
});

describe('with a password and TLS', () => {
  let certificate: Authority;
  let folder: TemporaryFolder;
  let locked: RedisServer;
  let node: RedisServer;
  let sentinel: Child;
  let ports: Record<'redis' | 'node' | 'sentinel', number>;
  /** The certificate's private key, encrypted with a passphrase. */
  let key: string;

  beforeAll(async () => {
    certificate = await newAuthority('localhost');
    folder = await temporaryFolder('tls-sentinel');
    ports = { redis: await freePort(), node: await freePort(), sentinel: await freePort() };
    const { certPath, keyPath } = certificate;
    const files = [
      ['tls-cert-file', certPath],
      ['tls-key-file', keyPath],
      ['tls-ca-cert-file', certPath],
    ] as const;
    const withTls = (port: number, ...more: string[]) =>
      startRedis({
        args: [
          '--tls-port',
          String(port),
          ...files.flatMap(([name, path]) => [`--${name}`, path]),
          ...more,
        ],
      });
    const policy = ['--maxmemory', '50mb', '--maxmemory-policy', 'allkeys-lru'];
    locked = await withTls(ports.redis, '--requirepass', 'secret', ...policy);
    const bus = ['--cluster-port', String(await freePort()), '--cluster-announce-ip', HOST];
    node = await withTls(ports.node, '--cluster-enabled', 'yes', '--tls-cluster', 'yes', ...bus);
    const plainNode = await connectPlainRedis(node.url);
    await plainNode.client.call('CLUSTER', 'ADDSLOTSRANGE', '0', '16383');
    await eventually(async () =>
      expect(await plainNode.client.cluster('INFO')).toContain('state:ok'),
    );
    plainNode.client.disconnect();
    sentinel = await startSentinel(folder, [
      ...['port 0', `tls-port ${ports.sentinel}`, 'tls-replication yes'],
      ...files.map((file) => file.join(' ')),
      `sentinel monitor mymaster ${HOST} ${ports.redis} 1`,
      'sentinel auth-pass mymaster secret',
    ]);
    await sentinel.waitForLine(/monitor master mymaster/);
    const encrypt = ['pkey', '-in', keyPath, '-aes256', '-passout', 'pass:hush'];
    key = (await promisify(execFile)(openssl(), encrypt)).stdout;
  });
  afterAll(async () => {
    await Promise.all([sentinel?.stop(), locked?.stop(), node?.stop()]);
    await folder?.remove();
    await certificate?.remove();
  });

  const password = 'secret';

  test.each(['standalone', 'sentinel', 'cluster'] as const)(
    'a %s connection uses a client certificate and verifies the server certificate',
    async (kind) => {
      const servers = {
        standalone: { port: ports.redis, password },
        sentinel: { sentinels: [at({ port: ports.sentinel })], password },
        cluster: { nodes: [at({ port: ports.node })] },
      };
      const client = { ca: certificate.cert, cert: certificate.cert, key, passphrase: 'hush' };
      const over = (tls: Given) => ({ kind, ...servers[kind], tls: { ...client, ...tls } });
      expect(await check(over({}))).toMatchObject({ connection: kind });
      expect(await check(over({ serverName: 'localhost' }))).toMatchObject({ primaries: 1 });
      for (const [tls, text] of [
        [{ serverName: 'elsewhere' }, /for a different host name/],
        [{ ca: '' }, /CA that n8n does not trust.*CA Certificate/],
        [{ passphrase: 'wrong' }, /could not be decrypted/],
      ] as const) {
        await expectError(over(tls), 'tls', text);
      }
    },
  );

  test('a missing or wrong password is an error, and an eviction policy that could delete leases is a warning', async () => {
    const { port } = locked;
    await expectError({ port }, 'authentication_failed', /requires a password.*Fill in Password/);
    const wrong = /rejected the password.*Check Username and Password/;
    await expectError({ port, password: 'wrong' }, 'authentication_failed', wrong);
    const { warnings } = await check({ port, password });
    expect(warnings).toEqual([expect.stringMatching(/allkeys-lru.*Set it to noeviction/)]);
  });
});
