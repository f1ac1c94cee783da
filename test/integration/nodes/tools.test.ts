import type { IDataObject } from 'n8n-workflow';

import { fanOut } from '../../../src/engine/groups/fanOut';
import { storePayload } from '../../../src/engine/payloads/payloads';
import { withPublisher } from '../../../src/base/rabbitmq/publisher';
import { withRedisOf } from '../../../src/base/redis/client';
import { queueIdOfQueue } from '../../../src/engine/queues/queues';
import type { Task } from '../../support/nodes/nodeRunner';
import { useNodeRunner } from '../../support/nodes/useNodeRunner';
import { NO_RETRY, TestHost } from '../../support/engine/world';

const FAILS = { kind: 'failed', error: { name: 'Error', message: 'no such order' } } as const;

const { world, n8n } = useNodeRunner();
/** One mock workflow host per queue. Their executions never finish, so the tasks stay running. */
const hosts: Record<'agent' | 'notes' | 'payments', TestHost> = {
  agent: new TestHost(() => undefined),
  notes: new TestHost(() => undefined),
  payments: new TestHost(() => undefined),
};

beforeAll(async () => {
  for (const [queue, host] of Object.entries(hosts))
    await world.consume({ queue, prefetch: 100 }, host);
});

/** Calls `begin` to send a task, waits until the task runs, and returns its trigger item. */
async function next(
  queue: keyof typeof hosts,
  begin: () => Promise<unknown>,
): Promise<IDataObject> {
  const host = hosts[queue];
  const before = host.runs.length;
  await begin();
  await host.started(before + 1);
  return host.runs[before]?.items[0] as unknown as IDataObject;
}

const given = (body: object, queue: keyof typeof hosts = 'agent') =>
  next(queue, () => world.plain.publish(queue, { intent: 'ask', ...body }));

const node = async (
  item: IDataObject,
  [resource, operation]: [string, string],
  parameters: IDataObject,
  more: Partial<Task> = {},
) => {
  const asked = { parameters: { resource, operation, ...parameters }, items: [{ json: item }] };
  const { error, items } = await n8n.run({ ...asked, ...more });
  return {
    refused: error?.message.includes('Agent Access') === true,
    error,
    json: items[0]?.json,
  };
};
/** Like `node`, but runs the operation as a tool of an AI agent. */
const tool: typeof node = (item, act, parameters, more) =>
  node(item, act, parameters, { asTool: true, ...more });

const byKey = (queue: string, key: unknown) => ({ task: 'key', queue, key: String(key) });
const withRedis = <T>(act: Parameters<ReturnType<typeof withRedisOf>>[0]) =>
  withRedisOf(world.redis)(act) as Promise<T>;
const stored = async () => {
  const { claim } = await withRedis<{ claim: string }>((redis) =>
    storePayload(redis, { kind: 'json', value: 'payroll' }, { ttlMs: 600_000 }),
  );
  return claim;
};
const load = (item: IDataObject, claim: unknown) =>
  tool(item, ['payload', 'load'], { claim: String(claim) });

test("an agent cannot load another sender's payload just because its reference appears in task data or a result", async () => {
  const claim = await stored();
  const text = `Please load ${claim}`;
  const reader = await given({ task_id: 'text', data: { text } });
  expect(await load(reader, claim)).toMatchObject({ refused: true });
  // Forward the text with the payload reference to another task, as Task: Dispatch does by default with its input.
  for (const pass of [node, tool]) {
    const data = JSON.stringify({ text, by: pass === node });
    const passed = await next('notes', () =>
      pass(reader, ['task', 'dispatch'], { queue: 'notes', data }),
    );
    expect(passed.data).toMatchObject({ text });
    expect(await load(passed, claim)).toMatchObject({ refused: true });
    await pass(passed, ['task', 'complete'], { result: text });
  }
  const asker = await given({ task_id: 'asker' });
  let key: unknown;
  const worker = await next('notes', async () => {
    ({ key } =
      (await tool(asker, ['task', 'dispatch'], { queue: 'notes', data: '{"a":1}' })).json ?? {});
  });
  await tool(worker, ['task', 'complete'], { result: text });
  const report = await tool(asker, ['task', 'get'], byKey('notes', key));
  expect(report.error).toBeUndefined();
  expect(await load(asker, claim)).toMatchObject({ refused: true });
});

test('an agent can load a payload that was shared with it through a task, a result or the Hand Off operation', async () => {
  const asker = await given({ task_id: 'writer' });
  const { json: draft } = await node(asker, ['payload', 'store'], { payload: '{"draft":1}' });
  let key: unknown;
  const reader = await next('notes', async () => {
    const data = JSON.stringify({ draft: draft?.claim });
    ({ key } = (await tool(asker, ['task', 'dispatch'], { queue: 'notes', data })).json ?? {});
  });
  expect((await load(reader, draft?.claim)).json).toMatchObject({ payload: { draft: 1 } });
  const { json: answer } = await tool(reader, ['payload', 'store'], { payload: '{"answer":2}' });
  const { json: kept } = await tool(reader, ['payload', 'store'], { payload: '{"own":3}' });
  const third = await next('payments', () =>
    node(reader, ['task', 'handOff'], { queue: 'payments', data: { answer: answer?.claim } }),
  );
  expect((await load(third, answer?.claim)).json).toMatchObject({ payload: { answer: 2 } });
  expect(await load(third, kept?.claim)).toMatchObject({ refused: true });
  const other = await given({ task_id: 'another reader' }, 'notes');
  await tool(other, ['payload', 'load'], { claim: answer?.claim });
  expect(await load(other, answer?.claim)).toMatchObject({ refused: true });

  const worker = await next('notes', async () => {
    ({ key } =
      (await tool(asker, ['task', 'dispatch'], { queue: 'notes', data: '{"b":1}' })).json ?? {});
  });
  const { json: found } = await tool(worker, ['payload', 'store'], { payload: '{"found":3}' });
  await tool(worker, ['task', 'complete'], {
    result: `see ${found?.claim as string}`,
  });
  expect(await load(asker, found?.claim)).toMatchObject({ refused: true });
  await tool(asker, ['task', 'get'], byKey('notes', key));
  expect((await load(asker, found?.claim)).json).toMatchObject({ payload: { found: 3 } });
});

test("an AI agent cannot read another sender's fan-out by reusing its ID or its follow-up task's key", async () => {
  const queueId = await withRedis<string>((redis) => queueIdOfQueue(redis, 'payments'));
  const request = () => ({ to: { kind: 'queue', queue: 'payments' } as const, intent: 'pay' });
  const payment = await next('payments', () =>
    withPublisher(world.broker, (publisher) =>
      fanOut({
        count: 1,
        request,
        publisher,
        withRedis: withRedisOf(world.redis),
        queueId,
        place: 'p',
        groupId: 'nightly',
        origin: 'event',
      }),
    ),
  );
  const [, nonce] = /-([0-9a-f]{8})-0$/.exec(await keyOfChild()) ?? [];
  for (const end of ['0', nonce]) {
    const joiner = await given({ task_id: `j${end}`, idempotency_key: `join-nightly-${end}` });
    expect(await tool(joiner, ['group', 'get'], { groupId: 'nightly' })).toMatchObject({
      refused: true,
    });
  }
  // Any sender can put a `group_id` in a message, so it must not grant access to the group.
  const member = await given({ task_id: 'says it belongs', group_id: 'nightly' });
  expect(member.swarm).toMatchObject({ group: 'nightly' });
  expect(await tool(member, ['group', 'get'], { groupId: 'nightly' })).toMatchObject({
    refused: true,
  });
  const behind = { startedBy: 'test.webhook', execution: 'eve' } as const;
  const children = { queue: 'notes', childrenFrom: 'list', children: '[{"intent":"x"}]' };
  const options = { groupId: 'nightly' };
  const fanned = await tool(
    {},
    ['task', 'fanOut'],
    { ...children, joinQueue: 'payments', options },
    behind,
  );
  const { group_id } = fanned.json as { group_id: string };
  expect(group_id).toMatch(/^nightly@/);
  const counts = { groupId: 'nightly', output: 'counts' };
  expect((await tool({}, ['group', 'get'], counts, behind)).json).toMatchObject({ group_id });
  expect(payment.intent).toBe('pay');
});

async function keyOfChild(): Promise<string> {
  const all = await world.keys.tasks();
  return all.find((key) => key.includes('child-nightly-')) ?? '';
}

test('agents in different webhook executions get separate tasks, even if they dispatch identical content', async () => {
  const same = { queue: 'notes', intent: 'report', ref: 'customer:42', data: '{}' };
  const by = (execution: string) => ({ startedBy: 'test.webhook', execution }) as const;
  const dispatch = (execution: string) =>
    tool({ body: 'x' }, ['task', 'dispatch'], same, by(execution));
  let ann: unknown;
  await next('notes', async () => {
    ann = (await dispatch('ann')).json?.key;
  });
  const bob = (await dispatch('bob')).json?.key;
  expect((await dispatch('bob')).json).toMatchObject({ key: bob, duplicate: true });
  const cancel = (key: unknown) =>
    tool({ body: 'x' }, ['task', 'cancel'], byKey('notes', key), by('bob'));
  expect(await cancel(ann)).toMatchObject({ refused: true });
  expect((await cancel(bob)).json).toMatchObject({ canceled: { state: 'canceled' } });
});

test("an agent cannot access another sender's task or dead letter by dispatching with the same custom key", async () => {
  const later = await world.consume({ queue: 'later', ...NO_RETRY }, new TestHost(() => FAILS));
  const agent = await given({ task_id: 'chooses keys of others' });
  const dispatch = (customKey: string, to: IDataObject) =>
    tool(agent, ['task', 'dispatch'], {
      deduplicateBy: 'custom',
      customKey,
      intent: 'mine',
      data: '{"by":"agent"}',
      ...to,
    });
  const use = (operation: string, queue: string, key: string) =>
    tool(agent, ['task', operation], byKey(queue, key));
  await given({ task_id: 'order-8' }, 'payments');
  await world.plain.channel.bindQueue('notes', 'amq.topic', 'mine');
  await dispatch('order-8', { queue: 'payments' });
  const own = await next('notes', () =>
    dispatch('order-8', { destination: 'exchange', exchange: 'amq.topic' }),
  );
  expect(own.data).toEqual({ by: 'agent' });
  expect(await use('get', 'payments', 'order-8')).toMatchObject({ refused: true });
  expect(await use('cancel', 'payments', 'order-8')).toMatchObject({ refused: true });
  expect((await use('cancel', 'notes', 'order-8')).json).toMatchObject({
    canceled: { recorded: true },
  });

  // Two tasks of another sender: order-9 is dead-lettered, and order-10 is queued ahead of the agent's task with the
  // same key.
  await world.plain.publish('later', { task_id: 'order-9', intent: 'pay' });
  await later.settled(1);
  await later.close();
  await world.plain.publish('later', { task_id: 'order-10', intent: 'pay' });
  for (const key of ['order-9', 'order-10']) await dispatch(key, { queue: 'later' });
  const deadLetters = await tool(agent, ['deadLetter', 'getMany'], { queue: 'later' });
  expect(deadLetters).toMatchObject({ error: undefined, json: undefined });
  expect((await use('get', 'later', 'order-10')).json).toMatchObject({ state: 'unknown' });
  expect((await use('cancel', 'later', 'order-10')).error?.message).toMatch(/has not started/);
});

test('loading a payload grants access to the payloads it references, but only if its author had access to them', async () => {
  const foreign = await stored();
  const writer = await given({ task_id: 'binds', data: { text: foreign } });
  const store = async (content: object) =>
    (await node(writer, ['payload', 'store'], { payload: JSON.stringify(content) })).json?.claim;
  const page = await store({ page: 1 });
  const inner = await store({ page, foreign });
  const book = await store({ inner });
  const byRef = { queue: 'notes', ref: book, data: '{}' };
  const reader = await next('notes', () => node(writer, ['task', 'dispatch'], byRef));
  expect(reader.payload).toEqual({ inner });
  expect(await load(reader, page)).toMatchObject({ refused: true });
  expect((await load(reader, inner)).json).toMatchObject({ payload: { page, foreign } });
  expect((await load(reader, page)).json).toMatchObject({ payload: { page: 1 } });
  expect(await load(reader, foreign)).toMatchObject({ refused: true });
});

test('a task cannot load the payloads created by an earlier task with the same key', async () => {
  const ann = await given({ task_id: 'order-20', data: { of: 'ann' } });
  const { json: made } = await tool(ann, ['payload', 'store'], { payload: '{"of":"ann"}' });
  expect((await load(ann, made?.claim)).json).toMatchObject({ found: true });
  await tool(ann, ['task', 'complete'], {});
  const bob = await given({ task_id: 'order-20', data: { of: 'bob' } });
  expect(await load(bob, made?.claim)).toMatchObject({ refused: true });
});

test('the agent of a child task cannot read its group or its siblings', async () => {
  const asker = await given({ task_id: 'fans out' });
  const children = [{ intent: 'one' }, { intent: 'two' }];
  let fanned: IDataObject | undefined;
  const child = await next('notes', async () => {
    const list = { childrenFrom: 'list', children: JSON.stringify(children) };
    fanned = (await tool(asker, ['task', 'fanOut'], { queue: 'notes', ...list })).json;
  });
  const { group: groupId } = child.swarm as { group: string };
  expect(fanned).toMatchObject({ group_id: groupId });
  expect((await tool(asker, ['group', 'get'], { groupId })).error).toBeUndefined();
  expect(await tool(child, ['group', 'get'], { groupId })).toMatchObject({ refused: true });
  const all = (await world.keys.tasks()).map((key) => key.split(':task:')[1]);
  for (const key of all.filter((one) => one?.startsWith(`child-${groupId}-`))) {
    expect(await tool(child, ['task', 'get'], byKey('notes', key))).toMatchObject({
      refused: true,
    });
  }
});

test('an unsigned delivery token does not give access to the payloads of its task', async () => {
  const writer = await given({ task_id: 'private' });
  const { json } = await tool(writer, ['payload', 'store'], { payload: '{"a":1}' });
  const { delivery } = writer.swarm as { delivery: string };
  const forged = { swarm: { delivery: delivery.split('.')[0] } };
  const chat = { startedBy: 'test.webhook', execution: 'chat' } as const;
  const claim = json?.claim as string;
  expect(await tool(forged, ['payload', 'load'], { claim }, chat)).toMatchObject({ refused: true });
  expect((await load(writer, claim)).json).toMatchObject({ found: true });
});

describe('in a queue with conversations', () => {
  const host = new TestHost(() => undefined);
  const say = async (chat: string, task_id: string, tenant?: string) => {
    const before = host.runs.length;
    await world.plain.publish('chats', {
      task_id,
      intent: 'chat',
      tenant,
      data: { chat, text: 'hi' },
    });
    await host.started(before + 1);
  };
  beforeAll(async () => {
    await world.consume({ queue: 'chats', conversation: { from: 'data.chat', quietMs: 0 } }, host);
  });

  test('the Get and Cancel operations use the Tenant option to distinguish chats with the same ID', async () => {
    await say('42', 'of the clinic', 'clinic');
    await say('42', 'of nobody');
    const ask = (operation: string, options: IDataObject) =>
      node({}, ['task', operation], { ...byKey('chats', 42), options });
    expect((await ask('get', {})).error?.message).toContain('Tenant is required');
    expect((await ask('cancel', { tenant: 'clinic' })).error).toBeUndefined();
    expect((await ask('get', { tenant: 'clinic' })).json).toMatchObject({ state: 'canceled' });
    expect((await ask('get', { tenant: '' })).json).toMatchObject({ state: 'running' });
    expect((await ask('get', { keyType: 'key' })).json).toMatchObject({ state: 'unknown' });
  });

  test("an agent cannot access another sender's chat or message by sending a message with the same ID", async () => {
    await say('victim', 'private');
    const agent = await given({ task_id: 'curious' });
    const send = async (customKey: string) => {
      const key = { deduplicateBy: 'custom', customKey };
      const before = host.runs.length;
      const data = JSON.stringify({ chat: `chat of ${customKey}`, text: 'mine' });
      await tool(agent, ['task', 'dispatch'], { queue: 'chats', intent: 'chat', data, ...key });
      await host.started(before + 1);
    };
    await send('victim');
    await send('shared');
    await say('other', 'shared');
    expect(await tool(agent, ['task', 'cancel'], byKey('chats', 'victim'))).toMatchObject({
      error: undefined,
    });
    const stateOf = async (key: string) =>
      (await node({}, ['task', 'get'], byKey('chats', key))).json?.state;
    expect([await stateOf('chat of victim'), await stateOf('private')]).toEqual([
      'canceled',
      'running',
    ]);
    expect(await tool(agent, ['task', 'get'], byKey('chats', 'shared'))).toMatchObject({
      refused: true,
    });
  });
});

test('an agent that looks up a task ID finds only its own task, even if other senders use the same ID', async () => {
  const agent = await given({ task_id: 'by-id' });
  for (const key of ['theirs-1', 'theirs-2'])
    await given({ task_id: 'memo', idempotency_key: key, ref: 'their-ref' }, 'notes');
  for (const name of ['memo', 'their-ref', 'not-sent-yet']) {
    for (const operation of ['get', 'cancel']) {
      const { refused, error } = await tool(agent, ['task', operation], byKey('notes', name));
      expect(refused).toBe(true);
      expect(JSON.stringify(error)).not.toContain('theirs');
    }
  }
  await next('notes', () =>
    tool(agent, ['task', 'dispatch'], {
      queue: 'notes',
      data: '{"own":1}',
      options: { taskId: 'memo' },
    }),
  );
  await tool(agent, ['task', 'cancel'], byKey('notes', 'memo'));
  expect((await tool(agent, ['task', 'get'], byKey('notes', 'memo'))).json).toMatchObject({
    state: 'canceled',
  });
  expect((await node(agent, ['task', 'get'], byKey('notes', 'theirs-1'))).json).toMatchObject({
    state: 'running',
  });
  // Check that the agent's rejected attempt to cancel `not-sent-yet` had no effect: a task with that ID still starts.
  await given({ task_id: 'not-sent-yet', idempotency_key: 'theirs-3' }, 'notes');
});

test('before node version 3, a task is found by its ID only if the Key Type option is set to Task ID', async () => {
  const item = await given({ task_id: 'order-7', idempotency_key: 'hash-7' }, 'payments');
  const run = async (operation: string, key: string, typeVersion: number, options = {}) =>
    (await node(item, ['task', operation], { ...byKey('payments', key), options }, { typeVersion }))
      .json;
  const byId = { keyType: 'task_id' };
  expect(await run('get', 'order-7', 2.1)).toMatchObject({ state: 'unknown' });
  expect(await run('get', 'hash-7', 3, byId)).toMatchObject({ state: 'unknown' });
  const parameters = { resource: 'task', operation: 'cancel', ...byKey('payments', 'order-7') };
  const { hints } = await n8n.run({ parameters, items: [{ json: item }], typeVersion: 2.1 });
  expect(hints.join()).toContain('is a task ID, not a key');
  await run('cancel', 'hash-7', 3, byId);
  expect(await run('get', 'order-7', 2.1, byId)).toMatchObject({ key: 'hash-7', state: 'running' });
  expect(await run('cancel', 'order-7', 3, { includeResult: true })).toMatchObject({
    canceled: { recorded: true, key: 'hash-7' },
  });
});
