import { HEADER } from '../../../../src/base/domain/names';
import { handOffFrom, hostOf, liveToken, report, SUCCEEDED } from '../../../support/engine/groups';
import { eventually } from '../../../support/time/until';
import { useServers } from '../../../support/engine/world';
import { callsOf, chatsIn, inRunsOf, itemOf, textsOf } from './chats';

const world = useServers();
const chats = chatsIn(world);
const inPairs = { conversation: inRunsOf(2) };

test('two tenants with the same chat ID have two conversations', async () => {
  const { host } = await world.consume(inPairs);
  for (const text of ['1', '2']) {
    for (const tenant of ['clinic', 'pizzeria'])
      await chats.dispatch('42', tenant + text, { tenant });
  }
  await host.started(2);
  expect(
    Object.fromEntries(host.runs.map(({ items }, at) => [items[0]?.tenant, textsOf(host)[at]])),
  ).toEqual({
    clinic: 'clinic1\nclinic2',
    pizzeria: 'pizzeria1\npizzeria2',
  });
});

test.each(['in their queue', 'after a Hand Off'])(
  'messages from two API clients stay separate %s, even with the same chat ID and tenant',
  async (where) => {
    const { receiver, callbacks } = await chats.receiver();
    const queue = where === 'in their queue' ? 'work' : 'experts';
    await world.consume({ queue, ...inPairs }, chats.echo(), { callbacks });
    const triage = hostOf(async (item) => {
      await handOffFrom(world, item, queue, 'yours', { data: item.data as { text: string } });
      return SUCCEEDED;
    });
    if (queue !== 'work') await world.consume({}, triage, { callbacks });
    const post = await chats.server();
    for (const id of ['1', '2']) {
      for (const client of ['shop', 'bank'] as const) {
        const task = { task_id: `${client} ${id}`, tenant: 'same', callback_url: receiver.url };
        await post(client, { ...task, data: { chat: 1, text: client } });
      }
    }
    await receiver.waitFor(4);
    expect(callsOf(receiver)).toEqual([
      ...['bank 1: done bank\nbank', 'bank 2: done bank\nbank'],
      ...['shop 1: done shop\nshop', 'shop 2: done shop\nshop'],
    ]);
  },
);

test('if a message has a forged client header, its API client is taken from the prefix of its idempotency key', async () => {
  const { host } = await world.consume(inPairs);
  const post = await chats.server();
  for (const id of ['1', '2']) {
    await post('shop', { data: { chat: 'a', text: 'signed' } });
    for (const client of ['shop', 'bank']) {
      const headers = { [HEADER.idempotencyKey]: `${client}/${id}`, [HEADER.client]: ['shop'] };
      const body = { task_id: id, intent: 'chat', data: { chat: 'a', text: client } };
      await world.plain.publish('work', body, { headers });
    }
  }
  await host.started(3);
  expect(textsOf(host).sort()).toEqual(['bank\nbank', 'shop\nshop', 'signed\nsigned']);
});

test("a Custom Key that resembles an API client's key prefix does not split a conversation", async () => {
  const { host } = await world.consume(inPairs);
  for (const user of ['ada', 'bob']) {
    await chats.dispatch('group', user, { deduplicateBy: 'custom', customKey: `${user}/${user}` });
  }
  await host.started(1);
  expect(textsOf(host)).toEqual(['ada\nbob']);
});

test("a chat whose ID equals the key of another client's task does not affect that task", async () => {
  await world.consume({ conversation: inRunsOf(1) }, chats.echo());
  const post = await chats.server();
  const order = await post('shop', { task_id: 'order-7', data: { text: 'of the shop' } });
  await eventually(async () => expect((await order()).state).toBe('done'));
  const chat = await post('bank', { data: { chat: 'shop/order-7', text: 'of the bank' } });
  await eventually(async () => expect((await chat()).state).toBe('done'));
  expect([(await order()).result, (await chat()).result]).toEqual(['of the shop', 'of the bank']);
});

test("a task that reuses the key of a conversation's task is dead-lettered, and the conversation's task keeps its result", async () => {
  const host = hostOf(async (item) => {
    await report(world, item, { kind: 'complete', result: item.intent });
    return SUCCEEDED;
  });
  const { settled } = await world.consume({ conversation: inRunsOf(1) }, host);
  await chats.dispatch('a', 'one');
  await settled(1);
  await chats.dispatch('', liveToken(itemOf(host, 0)).key, { intent: 'intrude' });
  expect((await settled(2))[1]?.result).toMatchObject({ reason: 'idempotency_key_conflict' });
  expect(await chats.get('one')).toMatchObject({ state: 'done', result: 'chat' });
});
