import type { FoundTask } from '../../../../src/cli/task';
import { watchForStop } from '../../../../src';
import { redisOf, runCli } from '../../../support/clients/cli';
import { failure } from '../../../support/engine/failingRuns';
import { liveToken, report, SUCCEEDED } from '../../../support/engine/groups';
import { useServers } from '../../../support/engine/world';
import { callsOf, chatsIn, collected, endless, inRunsOf, itemOf, textsOf } from './chats';

const world = useServers();
const chats = chatsIn(world);
const inPairs = { conversation: inRunsOf(2) };
const CANCELED = { canceled: true, state: 'canceled' };

test("a chat message's status URL reports queued, then running, then the result of its run", async () => {
  const trigger = await world.consume(inPairs, endless());
  const { host } = trigger;
  const post = await chats.server();
  const status = await post('shop', { task_id: 'one', data: { chat: 'a', text: 'one' } });
  await collected(1, trigger);
  expect(await status()).toMatchObject({ state: 'queued' });
  expect(await chats.get('shop/one')).toMatchObject({
    state: 'queued',
    conversation: { chat_id: 'a', client: 'shop', waiting_messages: 1 },
  });
  await post('shop', { data: { chat: 'a', text: 'two' } });
  await host.started(1);
  expect(await status()).toMatchObject({ state: 'running', attempt: 1 });
  await report(world, itemOf(host, 0), { kind: 'complete', result: 'first answer' });
  host.runs[0]?.end(SUCCEEDED);
  for (const text of ['three', 'four']) await post('shop', { data: { chat: 'a', text } });
  await host.started(2);
  expect(await status()).toMatchObject({ state: 'done', result: 'first answer' });
  const run = liveToken(itemOf(host, 1)).key;
  expect(await chats.get('a')).toMatchObject({ key: 'a', state: 'running', conversation: { run } });
});

test('looking up a chat returns its last result until a new message arrives', async () => {
  const trigger = await world.consume(inPairs, chats.echo());
  await chats.publish('a', 'one', 'two');
  await trigger.settled(1);
  expect(await chats.get('a')).toMatchObject({ state: 'done', result: 'one\ntwo' });
  await chats.publish('a', 'three');
  await collected(3, trigger);
  expect(await chats.get('a')).toMatchObject({ state: 'queued', result: undefined });
});

test('when several tenants use the same chat ID, Get and Cancel must name the tenant', async () => {
  const trigger = await world.consume(inPairs);
  for (const tenant of ['clinic', 'pizzeria', undefined])
    await chats.dispatch('42', `of ${tenant}`, { tenant });
  await collected(3, trigger);
  await expect(chats.get('42')).rejects.toMatchObject({ field: 'Tenant' });
  await expect(chats.cancel('42')).rejects.toMatchObject({ field: 'Tenant' });
  expect(await chats.cancel('42', { tenant: 'clinic' })).toEqual(CANCELED);
  const states = ['clinic', 'pizzeria', '', 'other'].map((tenant) => chats.get('42', { tenant }));
  expect((await Promise.all(states)).map(({ state }) => state)).toEqual([
    'canceled',
    'queued',
    'queued',
    'unknown',
  ]);

  const cli = (...args: string[]) => runCli(['task', '42', ...args, ...redisOf(world)]);
  expect(await cli()).toMatchObject({ error: expect.stringContaining('--tenant') });
  const [found] = JSON.parse((await cli('--tenant', 'pizzeria', '--json')).out) as FoundTask[];
  expect(found).toMatchObject({ state: 'queued', conversation: { tenant: 'pizzeria' } });
});

test("a lookup is rejected as ambiguous if its value is both a message key and another chat's ID", async () => {
  const { settled } = await world.consume({ conversation: inRunsOf(1) }, chats.echo());
  await chats.dispatch('7', 'in chat 7');
  await chats.dispatch('8', 'message 7', { taskId: '7' });
  await settled(2);
  await expect(chats.get('7')).rejects.toMatchObject({ field: 'Key' });
  expect(await chats.get('7', { match: 'chat' })).toMatchObject({ result: 'in chat 7' });
  expect(await chats.get('7', { match: 'key' })).toMatchObject({ result: 'message 7' });
});

describe('Task: Cancel', () => {
  test("removes a waiting message and sends its callback, while the chat's other messages are answered", async () => {
    const { receiver, callbacks } = await chats.receiver();
    const trigger = await world.consume(inPairs, chats.echo(), { callbacks });
    await chats.dispatch('a', 'oops', { callbackUrl: receiver.url });
    await collected(1, trigger);
    expect(await chats.cancel('oops')).toEqual(CANCELED);
    expect(await chats.cancel('oops')).toEqual({ canceled: false, state: 'canceled' });
    for (const text of ['one', 'two'])
      await chats.dispatch('a', text, { callbackUrl: receiver.url });
    await receiver.waitFor(3);
    expect(callsOf(receiver)).toEqual([
      'one: done one\ntwo',
      'oops: canceled',
      'two: done one\ntwo',
    ]);
    expect(await chats.get('oops')).toMatchObject({ state: 'canceled' });
    expect(await chats.cancel('one')).toEqual({ canceled: false, state: 'done' });
  });

  test('keeps a delayed message from running', async () => {
    const { host, settled } = await world.consume({ conversation: inRunsOf(1) });
    await chats.dispatch('a', 'reminder', { delayMs: 1600 });
    expect(await chats.cancel('reminder')).toEqual(CANCELED);
    expect((await settled(1))[0]?.result).toEqual({ kind: 'dropped', state: 'canceled' });
    expect(host.runs).toHaveLength(0);
  });

  test('stops the run that is answering the cancelled message, and later messages are still answered', async () => {
    const { host } = await world.consume({ conversation: inRunsOf(1) }, endless());
    await chats.publish('a', 'one', 'two');
    await host.started(1);
    const stopped = new Promise<void>((resolve) => {
      const end = watchForStop(chats.withRedis, liveToken(itemOf(host, 0)), () => {
        end();
        resolve();
      });
    });
    expect(await chats.stop('one')).toEqual(CANCELED);
    await stopped;
    host.runs[0]?.end(failure());
    await host.started(2);
    expect(textsOf(host)).toEqual(['one', 'two']);
    expect(await chats.get('one')).toMatchObject({ state: 'canceled' });
  });

  test.each(['in the mailbox', 'still in the queue'])(
    'cancelling a chat drops a message that is %s, but does not affect later messages',
    async (where) => {
      const first = await world.consume(inPairs);
      if (where !== 'in the mailbox') await first.close();
      await chats.dispatch('a', 'never mind');
      if (where === 'in the mailbox') await collected(1, first).then(() => first.close());
      expect(await chats.cancel('a')).toEqual(CANCELED);
      const { host } = await world.consume(inPairs);
      await chats.dispatch('a', 'a new question');
      await chats.publish('a', 'hello?');
      await host.started(1);
      expect(textsOf(host)).toEqual(['a new question\nhello?']);
      expect(await chats.get('never mind')).toMatchObject({ state: 'canceled' });
    },
  );
});
