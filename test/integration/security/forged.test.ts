import type { GroupOptions } from '../../../src/base/domain/groups';
import { DAY_MS, HOUR_MS } from '../../../src/base/core/time';
import type { RunEnd } from '../../../src/base/domain/outcome';
import { browse } from '../../../src/engine/deadLetters/browse';
import { fanOut } from '../../../src/engine/groups/fanOut';
import { getGroup } from '../../../src/engine/groups/get';
import { encodeToken } from '../../../src/base/messages/signature';
import { fingerprint } from '../../../src/base/domain/taskBody';
import { checkToken } from '../../../src/base/redis/deliveryToken';
import { loadPayload, storePayload } from '../../../src/engine/payloads/payloads';
import { withPublisher } from '../../../src/base/rabbitmq/publisher';
import { RateLimits } from '../../../src/llm/rateLimiter/rateLimits';
import { RedisClient, withRedis, type WithRedis } from '../../../src/base/redis/client';
import { signerOf, type Signer } from '../../../src/base/redis/signingKeys';
import { queueIdOfQueue } from '../../../src/engine/queues/queues';
import { redisOf, runCli } from '../../support/clients/cli';
import { eventually } from '../../support/time/until';
import { NO_RETRY, TestHost, useServers } from '../../support/engine/world';
import { queueOf, replayed } from '../../support/engine/deadLetters';

const world = useServers();
const signingKeys = () => `${world.keys.prefix}:1:signing-keys`;
beforeEach(async () => {
  // Backdate the signing keys. For 15 s after the first key is created, a consumer waits for an unknown key instead of
  // rejecting the signature, in case Redis has lost that key.
  await world.keys.client.hset(signingKeys(), 'made', '1');
});

const PAYLOAD_NOT_FOUND = { kind: 'dead_lettered', reason: 'payload_not_found' };
const endless = () => new TestHost(() => undefined);
/** Returns a mock workflow host whose first `count` runs fail. */
function failing(count: number): TestHost {
  let left = count;
  const failed: RunEnd = { kind: 'failed', error: { name: 'Error', message: 'once more' } };
  return new TestHost(() => (left-- > 0 ? failed : { kind: 'succeeded' }));
}

const inRedis: WithRedis = (act) => withRedis(world.redis, act);
const store = (value: string, ttlMs: number) =>
  inRedis((redis) => storePayload(redis, { kind: 'json', value }, { ttlMs }));

/** Fans out `count` children to `queue`, with the group ID "nightly". */
async function fanOutTo(queue: string, count: number, ref?: string, settings: GroupOptions = {}) {
  const queueId = await inRedis((redis) => queueIdOfQueue(redis, queue));
  await withPublisher(world.broker, (publisher) =>
    fanOut({
      count,
      request: () => ({ to: { kind: 'queue', queue }, intent: 'research', ref }),
      publisher,
      withRedis: inRedis,
      queueId,
      place: 'p',
      groupId: 'nightly',
      settings,
    }),
  );
}

const groupHash = async () =>
  await world.keys.hash(
    await inRedis(({ keys }) => Promise.resolve(keys.group('nightly')[0] ?? '')),
  );

test("a forged fingerprint header cannot get another sender's task dropped as a duplicate", async () => {
  const { host, settled } = await world.consume({});
  const real = { task_id: 'invoice', intent: 'pay', data: { amount: 10 } };
  const headers = { 'x-swarm-fingerprint': fingerprint(real) };
  await world.plain.publish('work', { task_id: 'invoice', intent: 'nothing' }, { headers });
  await settled(1);
  await world.plain.publish('work', real);
  expect((await settled(2))[1]?.result).toEqual({ kind: 'done' });
  expect(host.runs.map(({ items }) => items[0]?.intent)).toEqual(['nothing', 'pay']);
});

test('a forged group header cannot mark a child of that group as finished', async () => {
  const { settled } = await world.consume({});
  const others = endless();
  await world.consume({ queue: 'others' }, others);
  await fanOutTo('others', 3, undefined, { joinWhen: 'first_success' });
  await others.started(3);
  const before = await inRedis((redis) => getGroup(redis, 'nightly'));
  const { writer = '' } = await groupHash();
  for (const [at, body] of ['no json', { task_id: 'a', intent: 'x' }].entries()) {
    const place = `${at}:1:${writer.slice(0, 8)}:nightly`;
    const headers = { 'x-swarm-group': place, 'x-swarm-signature': 'made.up' };
    await world.plain.publish('work', body, { headers });
  }
  await settled(2);
  expect(await inRedis((redis) => getGroup(redis, 'nightly'))).toEqual(before);
});

test("a message with a forged idempotency key cannot mark a group's join task as finished", async () => {
  const others = endless();
  await world.consume({ queue: 'others' }, others);
  const retry = { attempts: 2, baseMs: 1, capMs: 100 };
  const { settled } = await world.consume({ retry }, failing(2));
  await fanOutTo('others', 1);
  await others.started(1);
  const { writer = '' } = await groupHash();
  for (const nonce of [writer.slice(0, 1), writer.slice(0, 8)]) {
    const key = `join-nightly-${nonce}`;
    await world.plain.publish('work', { task_id: nonce, idempotency_key: key, intent: 'x' });
  }
  await settled(4);
  expect(await groupHash()).not.toHaveProperty('join_ended');
  others.runs[0]?.end({ kind: 'succeeded' });
  await others.started(2);
  expect(others.runs[1]?.items[0]?.intent).toBe('join');
  others.runs[1]?.end({ kind: 'succeeded' });
  await eventually(async () => expect(await groupHash()).toHaveProperty('join_ended'));
});

test('an unsigned message cannot load a stored payload or extend its TTL, even after a replay', async () => {
  const { host, settled } = await world.consume({});
  const { claim } = await store('secret', 60_000);
  const headers = { 'x-swarm-claims': claim };
  for (const [at, more] of [{ ref: claim }, { data_claim: claim }].entries()) {
    await world.plain.publish('work', { task_id: `t${at}`, intent: 'x', ...more }, { headers });
  }
  for (const { result } of await settled(2)) expect(result).toEqual(PAYLOAD_NOT_FOUND);
  expect(await replayed(world, {})).toMatchObject({ replayed: 2 });
  await settled(4);
  expect(host.runs).toEqual([]);
  const payload = await inRedis((redis) => loadPayload(redis, claim));
  expect(payload?.leftMs).toBeLessThan(60_000);
});

test('a dead letter that is moved to a queue by hand loses access to its payload and group, but a replay keeps both', async () => {
  const topology = { queue: 'work', deadQueue: 'review' };
  // Fail two runs: the child, and the join task of its group.
  const host = failing(2);
  const own = await world.consume({ topology, ...NO_RETRY }, host);
  const other = await world.consume({ queue: 'payments', ...NO_RETRY });
  const { claim } = await store('payroll', 600_000);
  await fanOutTo('work', 1, claim, { joinIntent: 'sum' });
  await own.settled(2);
  const deadLetters = await world.plain.take('review', 2);
  const child = deadLetters.find(({ properties }) => properties.type === 'research');
  const { headers, content, properties } = child ?? {};
  const move = (queue: string) =>
    world.plain.publish(queue, content, { headers, messageId: properties?.messageId as string });

  await move('payments');
  expect((await other.settled(1))[0]?.result).toEqual(PAYLOAD_NOT_FOUND);
  await replayed(world, {}, queueOf(world, 'payments.dead'));
  expect((await other.settled(2))[1]?.result).toEqual(PAYLOAD_NOT_FOUND);

  await move('work');
  expect((await own.settled(3))[2]?.result).toEqual(PAYLOAD_NOT_FOUND);
  const [again] = (await browse(queueOf(world, 'review'), { filter: {}, limit: 1 })).deadLetters;
  expect(again?.message).toContain('Replay it');
  await replayed(world, {}, queueOf(world, 'review'));
  expect((await own.settled(4))[3]?.result).toEqual({ kind: 'done' });
  const opened = { payload: 'payroll', swarm: { group: 'nightly' } };
  expect(host.runs.at(-1)?.items[0]).toMatchObject(opened);

  // A dead letter keeps access to its payload when a trigger consumes it straight from a dead-letter queue.
  await world.plain.declare('work.dead');
  for (const queue of ['review', 'work.dead']) {
    const dead = await world.consume({ topology: { queue, mode: 'use_existing' } });
    await move(queue);
    await dead.settled(1);
    expect(dead.host.runs[0]?.items[0]).toMatchObject({ payload: 'payroll' });
  }
});

test('a signature is invalid for a different body, idempotency key or Redis key prefix', async () => {
  const { host, settled } = await world.consume({});
  const staging = { ...world.redis, prefix: `${world.redis.prefix}-staging` };
  const key = { 'x-idempotency-key': 'a' };
  const sign = (signer: Signer) =>
    signer.sign({
      exchange: '',
      routingKey: 'work',
      messageId: 'm',
      properties: {},
      body: Buffer.from(JSON.stringify({ task_id: 'a', intent: 'a' })),
      headers: { ...key, 'x-swarm-parent': 'parent' },
    });
  const own = sign(await world.signer());
  const other = sign(await withRedis(staging, (redis) => signerOf(redis).ready()));
  const sent: [body: object | Buffer, headers: object][] = [
    [own.body, own.headers],
    [{ task_id: 'b', intent: 'b' }, own.headers],
    [own.body, { ...own.headers, 'x-idempotency-key': 'c' }],
    [own.body, other.headers],
  ];
  for (const [at, [body, headers]] of sent.entries()) {
    await world.plain.publish('work', body, { headers, messageId: `m${at}` });
    await settled(at + 1);
  }
  const parents = host.runs.map(({ items }) => items[0]?.swarm.parent);
  expect(parents).toEqual(['parent', undefined, undefined, undefined]);
});

test('a forged or altered delivery token is rejected', async () => {
  const { host } = await world.consume({ queue: 'victim' }, endless());
  await world.plain.publish('victim', { task_id: 'v', intent: 'pay' });
  await host.started(1);
  const queueId = await inRedis((redis) => queueIdOfQueue(redis, 'victim'));
  const forged = encodeToken([1, queueId, 'v', 0, '']);
  const genuine = host.runs[0]?.items[0]?.swarm.delivery ?? '';
  const [written = '', ...signature] = genuine.split('.');
  const changed = `${written.startsWith('A') ? 'B' : 'A'}${written.slice(1)}`;
  for (const token of [
    forged,
    [forged, ...signature].join('.'),
    [changed, ...signature].join('.'),
  ]) {
    await expect(checkToken(inRedis, token)).rejects.toThrow(/Delivery/);
  }
  await checkToken(inRedis, genuine);
});

test('a replay sends a dead letter to the queue it came from, not to the queue in a forged failure header', async () => {
  const host = endless();
  const { consumer } = await world.consume({ prefetch: 1 }, host);
  await world.plain.declare('payments');
  await world.plain.publish('work', { task_id: 'first', intent: 'x' });
  await host.started(1);
  // Let the message expire in the queue, so that RabbitMQ dead-letters it with the forged header intact.
  const failure = { reason: 'max_attempts_exceeded', message: 'HTTP 503', queue: 'payments' };
  const headers = { 'x-swarm-failure': JSON.stringify(failure) };
  const body = { task_id: 'p', intent: 'transfer' };
  await world.plain.publish('work', body, { expiration: '1', headers });
  await world.plain.waitForDepth('work.dead', 1);
  await consumer.close();
  const done = await replayed(world, { filter: { reasons: ['expired'] } });
  expect(done).toMatchObject({ matched: 1, replayed: 1 });
  expect(await world.plain.take('work', 2)).toHaveLength(2);
  expect(await world.plain.depth('payments')).toMatchObject({ ready: 0 });
  expect(await world.plain.depth('work.dead')).toMatchObject({ ready: 0 });
});

test('a task with a huge usage estimate is dead-lettered instead of exhausting a shared rate limit', async () => {
  const limits = { minute: { requests: 100, input: 100_000 }, adaptive: null };
  const rateLimit = { name: 'shared', use: 'reserve', estimate: { input: 1000 } } as const;
  await inRedis((redis) =>
    new RateLimits(redis).create('shared', limits, { ifThere: 'keep', skipWarmUp: true }),
  );
  const greedy = await world.consume({ queue: 'greedy', rateLimit }, endless());
  const victim = await world.consume({ queue: 'victim', rateLimit });
  const estimates = [{ input_tokens: 99_999 }, { input_tokens: 2 ** 53 }, { requests: 5000 }];
  for (const [at, estimate] of estimates.entries()) {
    await world.plain.publish('greedy', { task_id: `${at}`, intent: 'x', estimate });
  }
  const results = (await greedy.settled(3)).map(({ result }) => result);
  expect(results.map(({ kind }) => kind)).toEqual(Array(3).fill('dead_lettered'));
  expect(results).toContainEqual({ kind: 'dead_lettered', reason: 'exceeds_rate_limit' });
  await world.plain.publish('victim', { task_id: 'v', intent: 'x' });
  expect((await victim.settled(1))[0]?.result).toEqual({ kind: 'done' });
});

test('with Tenant Source: Routing Key, the routing key overrides the tenant in the body, also on a retry', async () => {
  const exchange = { name: 'tasks', bindings: [{ routingKey: 'customer.*' }] };
  const { host, settled } = await world.consume(
    {
      topology: { queue: 'work', exchange },
      tenantFrom: 'routing_key',
      retry: { attempts: 2, baseMs: 1, capMs: 100 },
    },
    failing(1),
  );
  const task = { task_id: 'a', intent: 'x', tenant: 'vip' };
  await world.plain.publishTo('tasks', 'customer.7', task);
  await settled(2);
  expect(host.runs.map(({ items }) => items[0]?.tenant)).toEqual(['customer.7', 'customer.7']);
});

describe('rotating the signing key', () => {
  async function newSigner() {
    const redis = await RedisClient.open(world.redis, 'fail_fast');
    return { signer: await signerOf(redis).ready(), close: () => redis.close() };
  }

  test('makes other processes accept the new key, and the old key until it expires', async () => {
    const [one, other] = await Promise.all([newSigner(), newSigner()]);
    const keys = await world.keys.hash(signingKeys());
    expect(Object.keys(keys)).toHaveLength(2);
    const message = {
      exchange: '',
      routingKey: 'work',
      messageId: 'm',
      properties: {},
      body: Buffer.from('{}'),
      headers: { 'x-swarm-attempt': 2 },
    };
    const delivery = { ...message, redelivered: false, tag: { epoch: 0, number: 0 } };
    const old = one.signer.sign(message).headers;
    const seen = async (headers: typeof old) =>
      (await other.signer.verified({ ...delivery, headers })).headers['x-swarm-attempt'];
    expect(await seen(old)).toBe(2);
    await one.signer.rotate(0);
    const fresh = one.signer.sign(message).headers;
    expect(fresh['x-swarm-signature']).not.toBe(old['x-swarm-signature']);
    // A made-up key ID makes the other process reload its signing keys. Immediately afterwards, that process must
    // accept both the new key and the old key.
    expect(await seen({ ...old, 'x-swarm-signature': 'made.up' })).toBeUndefined();
    expect([await seen(fresh), await seen(old)]).toEqual([2, 2]);
    for (const [id, key] of Object.entries(await world.keys.hash(signingKeys()))) {
      await world.keys.client.hset(signingKeys(), id, key.replace(/ \d+$/, ' 1'));
    }
    await other.signer.read();
    expect([await seen(fresh), await seen(old)]).toEqual([2, undefined]);
    one.close();
    other.close();
  });

  test('soon takes effect in a process that only signs messages', async () => {
    const signer = await world.signer();
    const other = await newSigner();
    await other.signer.rotate(0);
    const signed = other.signer.signText('a');
    expect(signer.signText('a')).not.toBe(signed);
    await eventually(() => expect(signer.signText('a')).toBe(signed));
    other.close();
  });

  /** Runs `agent-swarm signing-key rotate`. */
  async function rotate(given: readonly string[], terminal: object = {}) {
    const command = ['signing-key', 'rotate', ...given, ...redisOf(world)];
    const { code, out, error } = await runCli(command, terminal);
    const keys = Object.values(await world.keys.hash(signingKeys()));
    const validUntil = Math.max(...keys.map((key) => Number(key.split(' ')[1] ?? 0)));
    return { code, output: out + error, keys: keys.length, validMs: validUntil - Date.now() };
  }

  test('with the CLI keeps the old key valid for the duration given in --accept', async () => {
    await world.signer();
    const refused = { code: 2, output: expect.stringContaining('--accept') as string };
    expect(await rotate(['--accept', 'soon'])).toMatchObject(refused);
    const created = {
      code: 0,
      output: expect.stringContaining('New signing key created') as string,
    };
    const { validMs, ...result } = await rotate(['--accept', '2d']);
    expect(result).toEqual({ ...created, keys: 3 });
    expect(validMs).toBeGreaterThan(47 * HOUR_MS);
  });

  test('with an explicit --accept also shortens the validity of keys that earlier rotations replaced', async () => {
    await world.signer();
    await rotate(['--accept', '200d']);
    expect((await rotate([])).validMs).toBeGreaterThan(199 * DAY_MS);
    const { validMs } = await rotate(['--accept', '2m']);
    expect(validMs).toBeGreaterThan(0);
    expect(validMs).toBeLessThan(HOUR_MS);
  });

  test('asks for confirmation if the --accept period is too short for the pending tasks', async () => {
    const deadLetterPayloadMs = 100 * DAY_MS;
    const { host, settled } = await world.consume({ prefetch: 1, deadLetterPayloadMs }, endless());
    await world.plain.publish('work', 'no task');
    await settled(1);
    await world.plain.publish('work', { task_id: 'runs', intent: 'x' });
    await host.started(1);
    await fanOutTo('work', 2);
    const short = ['--accept', '2m', '--rabbitmq', world.vhostUrl];
    // The columns are: queued tasks, running tasks, retrying or waiting tasks, groups, and dead letters.
    const counts = expect.stringMatching(/^work +2 +1 +0 +1 +1$/m) as string;
    const asked = await rotate(short, { draw: () => undefined });
    expect(asked).toMatchObject({ code: 1, output: counts, keys: 2 });
    const { code, validMs } = await rotate([]);
    expect(code).toBe(0);
    expect(validMs).toBeGreaterThan(99 * DAY_MS);
    const created = expect.stringMatching(/^work +2 [^]+New signing key created/m) as string;
    expect(await rotate(short)).toMatchObject({ code: 0, output: created });
  });
});

test('a running process restores signing keys that Redis has lost, so existing tokens stay valid', async () => {
  const { host } = await world.consume({}, endless());
  await world.plain.publish('work', { task_id: 'a', intent: 'x' });
  await host.started(1);
  const delivery = host.runs[0]?.items[0]?.swarm.delivery ?? '';
  await world.keys.client.del(signingKeys());
  // A new client simulates a process that has no cached signing keys.
  const redis = await RedisClient.open(world.redis, 'fail_fast');
  await checkToken((act) => act(redis), delivery);
  redis.close();
});
