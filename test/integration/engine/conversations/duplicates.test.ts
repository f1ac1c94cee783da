import { withPublisher } from '../../../../src/base/rabbitmq/publisher';
import { dispatch } from '../../../../src/engine/dispatch/dispatch';
import { KnownTasks } from '../../../../src/engine/tasks/lookup/knownTasks';
import { dispatchAll } from '../../../support/engine/dispatchAll';
import { SUCCEEDED } from '../../../support/engine/groups';
import { useServers } from '../../../support/engine/world';
import { callsOf, chatsIn, collected, endless, inRunsOf, textsOf } from './chats';

const world = useServers();
const chats = chatsIn(world);

test.each([
  ['Task ID', { taskId: 'Ev1' }],
  ['Custom Key', { taskId: undefined, deduplicateBy: 'custom', customKey: 'C1/Ev1' }],
] as const)(
  'a chat message with a repeated %s is dropped whether the original is waiting, running or finished',
  async (_name, key) => {
    const { host, settled } = await world.consume({ conversation: inRunsOf(2) }, endless());
    const repeat = async (count: number) => {
      await chats.dispatch('a', 'refund', key);
      return (await settled(count)).at(-1)?.result.kind;
    };
    await chats.dispatch('a', 'refund', key);
    expect(await repeat(1)).toBe('dropped');
    await chats.dispatch('a', 'please');
    await host.started(1);
    expect(await repeat(2)).toBe('dropped');
    host.runs[0]?.end(SUCCEEDED);
    await settled(3);
    expect(await repeat(4)).toBe('dropped');
    await chats.dispatch('a', 'thanks');
    await chats.dispatch('a', 'bye');
    await host.started(2);
    expect(textsOf(host)).toEqual(['refund\nplease', 'thanks\nbye']);
  },
);

test('two requests with the same Idempotency-Key share one run, whose result goes to both callback URLs', async () => {
  const { receiver, callbacks } = await chats.receiver();
  const { host } = await world.consume({ conversation: inRunsOf(1) }, chats.echo(), { callbacks });
  const post = await chats.server();
  for (const count of [1, 2]) {
    const task = { data: { chat: 'a', text: 'refund' }, callback_url: `${receiver.url}/${count}` };
    await post('shop', task, { 'idempotency-key': 'm-7' });
    await receiver.waitFor(count);
  }
  expect(textsOf(host)).toEqual(['refund']);
  expect(callsOf(receiver)).toEqual(['m-7: done refund', 'm-7: done refund']);
});

test('Dispatch detects duplicate chat messages by their key, not by their content', async () => {
  const trigger = await world.consume({ conversation: inRunsOf(3) });
  await chats.dispatch('a', 'one');
  await collected(1, trigger);
  const yes = chats.request('a', 'yes', { taskId: undefined, deduplicateBy: 'content' });
  const requests = [chats.request('a', 'one'), yes, yes];
  const results = await withPublisher(world.broker, (publisher) =>
    dispatch({
      ...{ count: 3, request: (index) => requests[index] ?? yes, publisher, mergeEqual: true },
      origin: () => Promise.resolve('event'),
      withRedis: chats.withRedis,
      isKnown: new KnownTasks(chats.withRedis, world.broker.vhost).isKnown,
    }),
  );
  expect(results.map((result) => 'duplicate' in result)).toEqual([true, false, false]);
  await trigger.host.started(1);
  expect(textsOf(trigger.host)).toEqual(['one\nyes\nyes']);
});

describe('a user\'s repeated "yes"', () => {
  const yes = { chat: 'a', text: 'yes' };
  const to = { kind: 'queue', queue: 'work' } as const;
  test.each([
    [
      'the key is made from the content',
      {},
      () => dispatchAll(world.broker, [{ to, intent: 'chat', data: yes }], chats.withRedis),
    ],
    [
      'the task ID is the chat ID',
      {},
      () => world.plain.publish('work', { task_id: 'a', intent: 'chat', data: yes }),
    ],
    [
      'a free-form message has no ID',
      { message: { format: 'any' } },
      () => world.plain.publish('work', yes),
    ],
  ] as const)('is not dropped as a duplicate when %s', async (_name, options, send) => {
    const { host } = await world.consume({ conversation: inRunsOf(2), ...options });
    for (let sent = 0; sent < 4; sent += 1) await send();
    await host.started(2);
    expect(textsOf(host)).toEqual(['yes\nyes', 'yes\nyes']);
  });
});

test('an edited chat message, with the same key but different content, is not dropped as a duplicate', async () => {
  const { host } = await world.consume({ conversation: inRunsOf(2) });
  for (const text of ['on Monday', 'on Tuesday']) await chats.dispatch('a', text, { taskId: '7' });
  await host.started(1);
  expect(textsOf(host)).toEqual(['on Monday\non Tuesday']);
});
