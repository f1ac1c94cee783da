import { conversationSchema } from '../../../../src/base/domain/settings';
import { newWaitLimitId } from '../../../../src/base/messages/waitLimit';
import { delayRoute } from '../../../../src/base/rabbitmq/delayQueues';
import { queueIdOfQueue } from '../../../../src/engine/queues/queues';
import { readWholeTask } from '../../../../src/base/redis/taskRecord';
import {
  reportExecutionEnd,
  reportOutcome,
} from '../../../../src/engine/tasks/outcomes/reportOutcome';
import { tokenOf } from '../../../../src/base/redis/deliveryToken';
import { failure } from '../../../support/engine/failingRuns';
import { startFaultProxy } from '../../../support/network/faultProxy';
import { report, SUCCEEDED } from '../../../support/engine/groups';
import { integrationServers } from '../../../support/servers/integrationServers';
import { startRedis } from '../../../support/servers/redis';
import { eventually } from '../../../support/time/until';
import { newWorld, NO_RETRY, settingsOf, useServers } from '../../../support/engine/world';
import { useKillableProcesses } from '../consumer/crashes/killableProcess';
import { expireLeases, LONG_LEASE } from '../../../support/engine/leases';
import {
  callsOf,
  chatsIn,
  collected,
  conversation,
  endless,
  inRunsOf,
  itemOf,
  textsOf,
} from './chats';

const startKillableProcess = useKillableProcesses();
const world = useServers();
const chats = chatsIn(world);

async function behindProxy() {
  const proxy = await startFaultProxy(integrationServers().broker);
  return { proxy, broker: { ...world.broker, hosts: [{ host: '127.0.0.1', port: proxy.port }] } };
}

test('after a lost connection, each message is answered once, even identical messages without IDs', async () => {
  const { proxy, broker } = await behindProxy();
  const ok = () =>
    world.plain.publish('work', { task_id: 'a', intent: 'chat', data: { chat: 'a', text: 'ok' } });
  try {
    const trigger = await world.consume({ conversation }, endless(), { broker });
    const { host, event } = trigger;
    const { epoch } = await event('ready');
    await ok();
    await host.started(1);
    await ok();
    await collected(2, trigger);
    await world.plain.waitForUnacked('work', 0);
    proxy.cut();
    await event('ready', (again) => again.epoch > epoch);
    host.runs[0]?.end(SUCCEEDED);
    await host.started(2);
    host.runs[1]?.end(SUCCEEDED);
    await chats.publish('a', 'bye');
    await host.started(3);
    expect(textsOf(host)).toEqual(['ok', 'ok', 'bye']);
  } finally {
    await proxy.stop();
  }
});

test('republishing the workflow during a run does not answer any message twice', async () => {
  const host = endless();
  const options = { conversation: inRunsOf(2), drainMs: 0 };
  const first = await world.consume(options, host);
  await chats.publish('a', 'one', 'two');
  await host.started(1);
  await first.close();
  await world.consume(options, host);
  host.runs[0]?.end(SUCCEEDED);
  await chats.publish('a', 'three', 'four');
  await host.started(2);
  expect(textsOf(host)).toEqual(['one\ntwo', 'three\nfour']);
});

test('the run of a killed process is repeated after its lease expires, before later messages are answered', async () => {
  const killed = startKillableProcess();
  const { broker, redis } = world;
  const settings = settingsOf({ topology: { queue: 'work' }, ...LONG_LEASE });
  const options = { conversation: conversationSchema.parse(inRunsOf(2)) };
  await killed.start({ id: 'killed', hangs: true, settings, ...options, broker, redis });
  await chats.publish('a', 'one', 'two');
  await killed.running('killed');
  const host = chats.echo();
  await Promise.all([1, 2].map(() => world.consume({ ...options, prefetch: 1 }, host)));
  await chats.publish('a', 'three', 'four');
  await eventually(async () =>
    expect((await chats.get('a')).conversation?.waiting_messages).toBe(2),
  );
  await expireLeases(world);
  await killed.kill();
  await eventually(() => expect(host.runs).toHaveLength(2));
  expect(textsOf(host)).toEqual(['one\ntwo', 'three\nfour']);
});

test.each(['its result', 'an error after Complete'])(
  'a chat continues as soon as a worker ends the current task with %s, even if the trigger was killed',
  async (output) => {
    const killed = startKillableProcess();
    const { broker, redis } = world;
    const options = { conversation: conversationSchema.parse(inRunsOf(1)), leaseMs: 600_000 };
    const settings = settingsOf({ topology: { queue: 'work' }, leaseMs: options.leaseMs });
    await killed.start({
      id: 'killed',
      hangs: true,
      settings,
      conversation: options.conversation,
      broker,
      redis,
    });
    await chats.publish('a', 'one');
    await killed.running('killed');
    await killed.kill();
    const { host } = await world.consume(options);
    await chats.publish('a', 'two');
    const key = (await chats.get('one')).conversation?.run ?? '';
    await chats.withRedis(async (client) => {
      const queueId = await queueIdOfQueue(client, 'work');
      const { fence = 0, fingerprint = '' } = await readWholeTask(client, { queueId, key });
      const token = tokenOf(queueId, { key, fence }, fingerprint);
      if (output === 'its result') return await reportExecutionEnd(client, token, SUCCEEDED);
      await reportOutcome(client, token, { kind: 'complete' });
      const failed = { kind: 'failed', error: { name: 'Error', message: 'Not found' } } as const;
      await reportExecutionEnd(client, token, { ...SUCCEEDED, outputs: new Map([[key, failed]]) });
    });
    await eventually(() => expect(host.runs).not.toHaveLength(0));
    expect(textsOf(host)).toEqual(['two']);
  },
);

test('if a trigger loses its connection before it can publish a dead letter, another trigger publishes the dead letter', async () => {
  const { proxy, broker } = await behindProxy();
  const options = { conversation: inRunsOf(3), ...NO_RETRY };
  const first = await world.consume(options, endless(), { broker });
  await chats.publish('a', '1', '2', '3');
  await first.host.started(1);
  const other = await world.consume(options);
  proxy.halfOpen();
  first.host.runs[0]?.end(failure());
  await eventually(async () => expect((await chats.get('1')).state).toBe('dead_lettered'));
  await proxy.stop();
  expect((await world.plain.take('work.dead', 1))[0]?.body).toMatchObject({
    data: { text: '1\n2\n3' },
  });
  expect(other.host.runs).toEqual([]);
});

test('after Redis is emptied, waiting messages are recovered from RabbitMQ, in order and with their callbacks', async () => {
  const { receiver, callbacks } = await chats.receiver();
  const trigger = await world.consume({ conversation: inRunsOf(3) }, chats.echo(), { callbacks });
  const say = (text: string) => chats.dispatch('a', text, { callbackUrl: receiver.url });
  await say('one');
  await say('two');
  await collected(2, trigger);
  const [key] = (await world.keys.keys()).filter((name) => name.endsWith(':queues'));
  const queues = await world.keys.hash(key ?? '');
  await world.keys.clear();
  // Restore the queue's registration, which Dispatch needs to accept a callback URL. The trigger would take a few
  // seconds to do so itself.
  await world.keys.client.hset(key ?? '', queues);
  await say('three');
  await receiver.waitFor(3);
  expect(callsOf(receiver)).toEqual(
    ['one', 'three', 'two'].map((id) => `${id}: done one\ntwo\nthree`),
  );
});

test('if Redis loses a chat message and the message is sent again, both copies get a callback', async () => {
  const { receiver, callbacks } = await chats.receiver();
  const trigger = await world.consume({ conversation: inRunsOf(2) }, chats.echo(), { callbacks });
  await chats.dispatch('a', 'refund', { callbackUrl: `${receiver.url}/first` });
  await collected(1, trigger);
  // Delete only the conversation's keys, because Dispatch still needs the registered callback allowlist.
  for (const key of await world.keys.keys()) {
    if (/:(conversation|message|chat)/.test(key)) await world.keys.client.del(key);
  }
  await chats.dispatch('a', 'refund', { callbackUrl: `${receiver.url}/second` });
  await chats.dispatch('a', 'please');
  await eventually(() => expect(receiver.calls.length).toBeGreaterThanOrEqual(2));
  expect(receiver.calls.map(({ path, json }) => `${path} ${String(json.result)}`).sort()).toEqual([
    '/first refund\nplease',
    '/second refund\nplease',
  ]);
  expect(trigger.host.runs).toHaveLength(1);
});

test('later chat messages are still processed if Redis is emptied just before a task is completed', async () => {
  const options = { conversation: inRunsOf(1), leaseMs: 300_000 };
  const { host, settled } = await world.consume(options, endless());
  await chats.publish('a', 'one');
  await host.started(1);
  await world.keys.clear();
  await report(world, itemOf(host, 0), { kind: 'complete' });
  host.runs[0]?.end(SUCCEEDED);
  await settled(1);
  await chats.publish('a', 'two');
  await host.started(2);
  expect(textsOf(host)).toEqual(['one', 'two']);
});

test('an unsigned timeout message for a Wait node is dead-lettered, not treated as a chat message', async () => {
  const { host, settled } = await world.consume({ conversation: inRunsOf(1) });
  const child = { task_id: 'child', intent: 'research', data: { chat: 'a', text: 'hi' } };
  await world.plain.publish('work', child, { messageId: newWaitLimitId() });
  expect((await settled(1))[0]?.result).toMatchObject({ reason: 'wait_timeout' });
  expect(host.runs).toEqual([]);
});

test('unsigned messages from the delay queues are not merged into one conversation by their shared routing key', async () => {
  const { host } = await world.consume({ conversation: { from: 'routing_key', quietMs: 1000 } });
  for (const text of ['of ada', 'of bob']) {
    const { exchange, routingKey } = delayRoute(100, 'work');
    const body = { task_id: text, intent: 'chat', data: { text } };
    world.plain.channel.publish(exchange, routingKey, Buffer.from(JSON.stringify(body)), {
      messageId: text,
    });
  }
  await host.started(1);
  expect(textsOf(host)[0]).toMatch(/^of (ada|bob)$/);
  await host.started(2);
});

test('while Redis is nearly full, messages wait in RabbitMQ and a warning says why', async () => {
  const server = await startRedis();
  const own = await newWorld({ kind: 'standalone', host: server.host, port: server.port });
  try {
    const { client } = own.keys;
    const { host, event } = await own.consume({ conversation });
    // Do not send a large value: its input buffer would count as used memory, until Redis frees it seconds later.
    await client.setrange('ballast', 20_000_000, 'x');
    const used = Number(/used_memory:(\d+)/.exec(await client.info('memory'))?.[1]);
    await client.config('SET', 'maxmemory', Math.round(used / 0.9));
    await own.plain.publish('work', {
      task_id: 'm',
      intent: 'chat',
      data: { chat: 'a', text: 'hi' },
    });
    expect((await event('unavailable')).error).toContain('Raise maxmemory');
    expect(await client.keys('*:message:*')).toEqual([]);
    await client.del('ballast');
    await host.started(1);
    expect(textsOf(host)).toEqual(['hi']);
  } finally {
    await own.end();
    await server.stop();
  }
});

test('a finished conversation leaves no message bodies in Redis, and its keys expire after two days', async () => {
  const trigger = await world.consume({ conversation: inRunsOf(2) });
  await chats.publish('a', 'secret one', 'secret two');
  await trigger.settled(1);
  const { client } = world.keys;
  const named = async (part: RegExp) => (await world.keys.keys()).filter((key) => part.test(key));
  await eventually(async () => expect(await named(/:(conversations|mailbox)$/)).toHaveLength(0));
  const messages = await named(/:message:/);
  const hashes = () => Promise.all(messages.map((key) => world.keys.hash(key)));
  await eventually(async () =>
    expect((await hashes()).filter((hash) => hash.has_copy)).toEqual([]),
  );
  expect(JSON.stringify((await hashes()).map(({ index: _key, ...hash }) => hash))).not.toContain(
    'secret',
  );
  const keys = await named(/:(conversation|message|message-key|chat):/);
  const days = await Promise.all(
    keys.map(async (key) => Math.round((await client.pttl(key)) / 86_400_000)),
  );
  expect(days).toEqual(Array(6).fill(2));
});
