import { eventually } from '../../../support/time/until';
import { editAndPublish } from '../../../support/workflows/shapes/publishedShape';
import { BUDGET, failedAtOnce, heldRows, messagesIn } from './heldRows';

const { world, callers, spentWorker, rows, publishCaller, line, send } = heldRows();

const reportOf = (effect: string) =>
  eventually(async () => messagesIn(world.witness.bodies(effect)[0]));
const effect = (name: string) => world.node.effect(name, '={{ JSON.stringify($json) }}');

test.concurrent(
  'a chat hears of the hold at once, and its rows do not run after a raise',
  async () => {
    const { chat, ask } = callers();
    const start = chat();
    const worker = await spentWorker('chat');
    await publishCaller([start, rows('chat')]);
    expect(messagesIn(await ask(start))).toEqual(failedAtOnce);
    await editAndPublish(world, worker.id, 'Trigger', { budget: { maxCostPerDay: 5 } });
    expect(await worker.run()).toMatchObject({ state: 'done', paid: 1 });
  },
);

test.concurrent('a webhook hears of the hold through a sub-workflow', async () => {
  const { webhook, ask, node } = callers();
  const start = webhook('lastNode');
  await spentWorker('called');
  const sub = await publishCaller([node.called(), rows('called')]);
  await line('calls', [start, node.call(sub.id)]);
  expect(messagesIn(await ask(start))).toEqual(failedAtOnce);
});

test.concurrent('a chat hears of a held grandchild', async () => {
  const { chat, ask, node } = callers();
  const start = chat();
  await spentWorker('leaves');
  await line('middle', [node.trigger('middle'), rows('leaves')]);
  await publishCaller([start, rows('middle')]);
  expect(messagesIn(await ask(start))).toEqual(
    Array(2).fill(expect.stringContaining(`A subtask was held: ${BUDGET}`)),
  );
});

test.concurrent('a chat hears of rows that would wait until the next day', async () => {
  const { chat, ask } = callers();
  const start = chat();
  await spentWorker('tomorrow', { ifUsedUp: 'next_day' });
  await publishCaller([start, rows('tomorrow')]);
  expect(messagesIn(await ask(start))).toEqual(
    Array(2).fill(expect.stringMatching(/^budget_exceeded: .*Max Cost per Day/)),
  );
});

test.concurrent("a conversation's task hears of the hold at once", async () => {
  const conversation = { conversationFrom: 'data.chat', silenceSeconds: 0.1 };
  await spentWorker('talk-rows');
  await publishCaller(
    [world.node.trigger('talk', conversation), rows('talk-rows')],
    [effect('talk')],
  );
  await send('talk', 'hello', { data: { chat: 'c1', text: 'Hello' } });
  expect(await reportOf('talk')).toEqual(failedAtOnce);
});

test.concurrent.each([
  ['a webhook that has responded', 'answered', 'onReceived', 5],
  ['a waiting webhook with node version 4', 'older', 'lastNode', 4],
])(
  'the rows of %s wait until the deadline, and name the budget',
  async (_name, queue, mode, typeVersion) => {
    const { webhook, ask } = callers();
    const start = webhook(mode);
    await spentWorker(queue);
    const parallel = rows(queue, { typeVersion, options: { deadlineMinutes: 1 } });
    await publishCaller([start, parallel], [effect(queue)]);
    const askedAt = Date.now();
    await ask(start);
    expect(await reportOf(queue)).toEqual(Array(2).fill(expect.stringContaining(BUDGET)));
    expect(Date.now() - askedAt).toBeGreaterThan(59_000);
  },
);
