import { randomBytes } from 'node:crypto';

import { readCallbackSettings } from '../../../../src/engine/callbacks/urls';
import type { DeadLetterCopy } from '../../../../src/engine/deadLetters/copy';
import { withRedisOf } from '../../../../src/base/redis/client';
import { queueIdOfQueue } from '../../../../src/engine/queues/queues';
import { getTask } from '../../../../src';
import { apiForEachTest } from '../../../support/clients/apiClients';
import { redisOf, runCli } from '../../../support/clients/cli';
import { replayed } from '../../../support/engine/deadLetters';
import { dispatchAll } from '../../../support/engine/dispatchAll';
import { failure } from '../../../support/engine/failingRuns';
import {
  CHILDREN,
  fanOutFrom,
  handOffFrom,
  hostOf,
  SUCCEEDED,
} from '../../../support/engine/groups';
import { type Receiver, signatureOf, startReceiver } from '../../../support/mocks/receiver';
import { until } from '../../../support/time/until';
import { NO_RETRY, TestHost, useServers } from '../../../support/engine/world';

const world = useServers();
const startApi = apiForEachTest(world);
const CLIENTS = { shop: {}, desk: {}, guest: {} };
const newSecret = () => `whsec_${randomBytes(32).toString('base64')}`;
const SECRETS = { shared: newSecret(), shop: newSecret(), desk: newSecret(), next: newSecret() };

let receiver: Receiver;
beforeEach(async () => {
  receiver = await startReceiver();
});
afterEach(() => receiver.stop());

const at = (path: string) => `${receiver.url}/${path}`;

/**
 * Returns callback settings in which the clients `shop` and `desk` each have their own URL path and secret. By default
 * the shared allowlist covers every path of the receiver.
 */
const settings = (shop: object = {}, shared = receiver.url) => ({
  callbacks: readCallbackSettings({
    AGENT_SWARM_CALLBACK_URLS: shared,
    AGENT_SWARM_CALLBACK_SECRET: SECRETS.shared,
    AGENT_SWARM_CALLBACK_CLIENTS: JSON.stringify({
      shop: { urls: [at('shop')], secret: SECRETS.shop, ...shop },
      desk: { urls: [at('desk')], secret: SECRETS.desk },
    }),
  }),
});

const task = (task_id: string, path: string, more: object = {}) => ({
  ...{ task_id, intent: 'a', callback_url: at(path), ...more },
});

/** Returns the callbacks received so far, sorted, as `<path> <task_id> <client> <names of the signing secrets>`. */
const received = () =>
  receiver.calls
    .map((call) => {
      const signers = String(call.headers['webhook-signature'])
        .split(' ')
        .map(
          (one) =>
            Object.entries(SECRETS).find(([, secret]) => signatureOf(call, secret) === one)?.[0],
        );
      return [call.path, call.json.task_id, call.json.client ?? '-', signers.join('+')].join(' ');
    })
    .sort();

const problemOf = (key: string) =>
  until(`the callback of ${key} has failed`, () =>
    withRedisOf(world.redis)(async (redis) => {
      const { callbacks } = await getTask(redis, {
        queueId: await queueIdOfQueue(redis, 'work'),
        key,
      });
      return callbacks?.find(({ error }) => error);
    }),
  );

async function dispatch(taskId: string, callbackUrl: string) {
  const to = { kind: 'queue', queue: 'work' } as const;
  const request = { to, intent: 'a', taskId, deduplicateBy: 'task_id', callbackUrl } as const;
  return await dispatchAll(world.broker, [request], withRedisOf(world.redis));
}

test("a callback is signed with its API client's secret, or with the shared secret if there is no client secret", async () => {
  await world.consume({}, new TestHost(), settings());
  const { post } = await startApi(CLIENTS);
  for (const client of Object.keys(CLIENTS)) await post(client, task('7', `${client}?t=1#part`));
  await dispatch('7', at('workflow'));
  await receiver.waitFor(4);
  expect(received()).toEqual([
    '/desk?t=1 7 desk desk',
    '/guest?t=1 7 guest shared',
    '/shop?t=1 7 shop shop',
    '/workflow 7 - shared',
  ]);
});

test("a client cannot use another client's callback URL, even if the shared allowlist covers it", async () => {
  const { host } = await world.consume({}, new TestHost(), settings());
  const { post } = await startApi(CLIENTS);
  for (const client of ['desk', 'guest']) {
    expect(await post(client, task('7', 'shop'))).toMatchObject({
      status: 400,
      field: 'callback_url',
    });
    const list = [task('8', client), task('9', 'shop/9')];
    expect(await post(client, list)).toMatchObject({ status: 400, field: '1.callback_url' });
  }
  expect(await post('shop', task('7', 'guest'))).toMatchObject({ status: 400 });
  expect(host.runs).toHaveLength(0);
});

test('if there is no shared allowlist, an API client needs its own allowlist to get callbacks', async () => {
  await world.consume({}, new TestHost(), settings({}, ''));
  const { post } = await startApi(CLIENTS);
  expect(await post('guest', task('7', 'shop'))).toMatchObject({ status: 400 });
  expect(await dispatch('7', at('shop'))).toMatchObject([{ ok: false }]);
  await post('shop', task('7', 'shop'));
  await receiver.waitFor(1);
  expect(received()).toEqual(['/shop 7 shop shop']);
});

test('a crafted URL, task ID or idempotency key cannot attribute a callback to another client', async () => {
  const { settled } = await world.consume({}, new TestHost(), settings());
  const { post } = await startApi(CLIENTS);
  await post('shop', task('7', 'shop'));
  await settled(1);
  await post('guest', task('#<shop> 7', 'guest#<shop>', { client: 'shop' }));
  await post('desk', task('7', 'desk', { idempotency_key: '../shop/7' }));
  await dispatch('shop/7', at('workflow#<shop>'));
  await receiver.waitFor(4);
  expect(received()).toEqual([
    '/desk 7 desk desk',
    '/guest #<shop> 7 guest shared',
    '/shop 7 shop shop',
    '/workflow shop/7 - shared',
  ]);
});

test("a callback is still signed with its API client's secret after a hand-off, fan-out, rejection or replay", async () => {
  let hasFailed = false;
  const host = hostOf(async (item) => {
    if (item.task_id === 'fan-out') await fanOutFrom(world, item, { count: 1 });
    if (item.task_id === 'hand-off') await handOffFrom(world, item, CHILDREN, 'yours');
    if (item.task_id !== 'replay' || hasFailed) return SUCCEEDED;
    hasFailed = true;
    return failure();
  });
  await world.consume({ queue: CHILDREN }, new TestHost(), settings());
  await world.consume({ ...NO_RETRY, message: { maxBytes: 1024 } }, host, settings());
  const { post } = await startApi(CLIENTS);
  await post('shop', task('replay', 'shop'));
  await world.plain.waitForDepth('work.dead', 1);
  await replayed(world, {});
  const refused = task('refused', 'shop', { ref: 'x'.repeat(2000) });
  await post('shop', [task('fan-out', 'shop'), task('hand-off', 'shop'), refused]);
  await receiver.waitFor(5);
  const ids = ['fan-out', 'hand-off', 'refused', 'replay', 'replay'];
  expect(received()).toEqual(ids.map((id) => `/shop ${id} shop shop`));
});

test('the callback for a conversation message is signed with the secret of the API client that sent the message', async () => {
  const conversation = { from: 'data.chat', maxMessages: 2, quietMs: 600_000, maxWaitMs: 600_000 };
  await world.consume({ conversation }, new TestHost(), settings());
  const { post } = await startApi(CLIENTS);
  for (const id of ['a', 'b']) {
    for (const client of ['shop', 'desk']) {
      await post(client, task(id, client, { data: { chat: 1, text: id } }));
    }
  }
  await receiver.waitFor(4);
  expect(received()).toEqual([
    '/desk a desk desk',
    '/desk b desk desk',
    '/shop a shop shop',
    '/shop b shop shop',
  ]);
});

test('the trigger rechecks the allowlist and skips a callback whose URL was reassigned to another client', async () => {
  const callbacks = readCallbackSettings({ AGENT_SWARM_CALLBACK_URLS: receiver.url });
  await (await world.consume({}, new TestHost(), { callbacks })).close();
  const { post } = await startApi(CLIENTS);
  expect(await post('guest', task('7', 'shop?token=1'))).toMatchObject({ status: 202 });
  await world.consume({}, new TestHost(), settings());
  expect(await problemOf('guest/7')).toMatchObject({ address: at('shop') });
  expect(receiver.calls).toHaveLength(0);
});

test('if one API client has a malformed secret, only its callbacks are delayed until the secret is corrected', async () => {
  const broken = await world.consume({}, new TestHost(), settings({ secret: 'too-short' }));
  const { post } = await startApi(CLIENTS);
  for (const client of ['shop', 'desk']) await post(client, task('7', client));
  expect(await problemOf('shop/7')).toMatchObject({
    state: 'pending',
    error: expect.stringContaining('AGENT_SWARM_CALLBACK_CLIENTS'),
  });
  await receiver.waitFor(1);
  await broken.close();
  expect(received()).toEqual(['/desk 7 desk desk']);
  await world.consume({}, new TestHost(), settings({ secret: [SECRETS.next, SECRETS.shop] }));
  await receiver.waitFor(2);
  expect(received()).toEqual(['/desk 7 desk desk', '/shop 7 shop next+shop']);
});

test('a token in a callback URL is hidden in the dead letter, and still sent after a replay', async () => {
  await world.consume(NO_RETRY, new TestHost(() => failure()), settings());
  const { post } = await startApi(CLIENTS);
  await post('shop', task('7', 'shop?token=abc123'));
  await world.plain.waitForDepth('work.dead', 1);
  // A user who edits the dead letter sees only the masked callback URL. Submit that URL with the replay.
  await replayed(world, { edit: { ref: 'page:2', callback_url: at('shop?***') } });
  await receiver.waitFor(2);
  expect(received()).toEqual(Array(2).fill('/shop?token=abc123 7 shop shop'));
  await world.plain.waitForDepth('work.dead', 1);
  const servers = ['--rabbitmq', world.vhostUrl, ...redisOf(world)];
  const { out } = await runCli(['dead-letters', 'discard', 'work', '--all', ...servers]);
  expect(JSON.parse(out)).toMatchObject({ body: { callback_url: at('shop?***') } });
  expect(out).not.toContain('abc123');
  const { original } = JSON.parse(out) as DeadLetterCopy;
  const [recipient] = original.headers['x-swarm-callbacks'] as [{ value: string }];
  for (const base64 of [original.body_base64, recipient.value]) {
    expect(Buffer.from(base64, 'base64').toString()).toContain(at('shop?token=abc123'));
  }
});

test('no secret is in Redis or in a message while a callback is pending', async () => {
  await receiver.stop();
  receiver = await startReceiver(() => 503);
  await world.consume(NO_RETRY, new TestHost(() => failure()), settings());
  const { post } = await startApi(CLIENTS);
  await post('shop', task('7', 'shop'));
  await problemOf('shop/7');
  const stored = await withRedisOf(world.redis)(async (redis) => {
    const { keys } = redis;
    const queueId = await queueIdOfQueue(redis, 'work');
    return await redis.ask((client) =>
      Promise.all([
        client.hgetall(keys.queues()),
        client.hgetall(keys.task(queueId, 'shop/7')),
        client.zrange(keys.callbacks(queueId), 0, -1),
      ]),
    );
  });
  const text = JSON.stringify([stored, await world.plain.take('work.dead', 1)]);
  expect(text).toContain(at('desk'));
  for (const secret of Object.values(SECRETS)) {
    const bytes = Buffer.from(secret.slice('whsec_'.length), 'base64');
    for (const form of [bytes.toString('base64'), bytes.toString('hex'), bytes.join(',')]) {
      expect(text).not.toContain(form);
    }
  }
});
