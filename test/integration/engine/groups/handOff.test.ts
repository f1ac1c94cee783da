import { useServers } from '../../../support/engine/world';
import {
  CHILDREN,
  childrenOf,
  consumeWith,
  declareQueue,
  fanOutFrom,
  handOffFrom,
  hostOf,
  PARENTS,
  report,
  SUCCEEDED,
} from '../../../support/engine/groups';

const world = useServers();

test('a task passed back and forth between two queues by Hand Off runs once per hop and lists its hops', async () => {
  const notes = ['no number', 'asked', 'answered'];
  const hostOfQueue = (queue: string) =>
    hostOf(async (item) => {
      const note = notes[item.swarm.hops?.length ?? 0];
      if (note !== undefined) {
        await handOffFrom(world, item, queue, note);
        // Repeat the Hand Off operation, as a rerun after a crash would. The second message must be dropped as a
        // duplicate.
        await handOffFrom(world, item, queue, note);
      }
      await report(world, item, { kind: 'complete' });
      return SUCCEEDED;
    });
  await declareQueue(world, 'invoices');
  const [invoices, questions] = [hostOfQueue('questions'), hostOfQueue('invoices')];
  const asking = await world.consume({ queue: 'questions' }, questions);
  await world.consume({ queue: 'invoices' }, invoices);
  await world.plain.publish('invoices', {
    task_id: 'invoice',
    intent: 'book',
    ref: 'pg:invoices/7',
  });
  await questions.started(2);
  await asking.settled(4);
  const last = questions.runs[1]?.items[0];
  expect(last).toMatchObject({ task_id: 'invoice', intent: 'book', ref: 'pg:invoices/7' });
  expect(last?.swarm.hops).toEqual([
    { queue: 'invoices', intent: 'book', note: 'no number', at: expect.any(String) },
    { queue: 'questions', intent: 'book', note: 'asked', at: expect.any(String) },
    { queue: 'invoices', intent: 'book', note: 'answered', at: expect.any(String) },
  ]);
  expect([invoices.runs.length, questions.runs.length]).toEqual([2, 2]);
});

test("when a child task is handed off, its group waits for the new task and uses that task's result", async () => {
  await declareQueue(world, CHILDREN);
  await declareQueue(world, 'experts');
  let group = '';
  const parents = await consumeWith(world, PARENTS, async (item) => {
    if (item.intent !== 'join') group = (await fanOutFrom(world, item, { count: 2 })).group_id;
    return SUCCEEDED;
  });
  await world.plain.publish(PARENTS, { task_id: 'master', intent: 'research' });
  const children = await consumeWith(world, CHILDREN, async (item) => {
    if (item.ref === 'pg:documents/0') await handOffFrom(world, item, 'experts', 'too hard');
    await report(world, item, { kind: 'complete', result: 'mine' });
    return SUCCEEDED;
  });
  await children.settled(2);
  expect((await childrenOf(world, group)).map(({ state }) => state)).toEqual(['open', 'done']);
  await consumeWith(world, 'experts', async (item) => {
    await report(world, item, { kind: 'complete', result: 'theirs' });
    return SUCCEEDED;
  });
  await parents.event('group_joined');
  expect((await childrenOf(world, group)).map(({ result }) => result)).toEqual(['theirs', 'mine']);
});

test('a task that is handed off twice runs only once, with the data and custom fields of the first hand-off', async () => {
  await declareQueue(world, 'experts');
  const experts = await consumeWith(world, 'experts', async () => SUCCEEDED);
  const first = await world.consume(
    {},
    hostOf(async (item) => {
      const unknown = { invoice_no: 7 };
      await handOffFrom(world, item, 'experts', '', { data: { found: 'a' }, unknown });
      await handOffFrom(world, item, 'experts', '', { data: { found: 'b' }, unknown });
      return SUCCEEDED;
    }),
  );
  await world.plain.publish('work', { task_id: 'invoice', intent: 'book' });
  await first.settled(1);
  const kinds = (await experts.settled(2)).map(({ result }) => result.kind);
  expect(kinds.sort()).toEqual(['done', 'dropped']);
  expect(experts.host.runs).toHaveLength(1);
  expect(experts.host.runs[0]?.items[0]).toMatchObject({ data: { found: 'a' }, invoice_no: 7 });
});

test('tasks with the same key in two queues both run when they are handed off to the same queue', async () => {
  await declareQueue(world, 'experts');
  const experts = await consumeWith(world, 'experts', async () => SUCCEEDED);
  for (const queue of ['billing', 'crm']) {
    await declareQueue(world, queue);
    await consumeWith(world, queue, async (item) => {
      await handOffFrom(world, item, 'experts', '');
      return SUCCEEDED;
    });
    await world.plain.publish(queue, { task_id: 'signup', intent: 'signup' });
  }
  await experts.settled(2);
  const queues = experts.host.runs.map(({ items }) => items[0]?.swarm.hops?.[0]?.queue);
  expect(queues.sort()).toEqual(['billing', 'crm']);
});

test("a Hand Off to a missing queue fails cleanly, and the task's group still completes", async () => {
  await declareQueue(world, CHILDREN);
  let group = '';
  const parents = await consumeWith(world, PARENTS, async (item) => {
    if (item.intent !== 'join') group = (await fanOutFrom(world, item, { count: 1 })).group_id;
    return SUCCEEDED;
  });
  await world.plain.publish(PARENTS, { task_id: 'master', intent: 'research' });
  const errors: unknown[] = [];
  await consumeWith(world, CHILDREN, async (item) => {
    const data = { text: 'x'.repeat(200_000) };
    await handOffFrom(world, item, 'nobody', '', { data }).catch((error: unknown) =>
      errors.push(error),
    );
    return SUCCEEDED;
  });
  await parents.event('group_joined');
  expect(errors).toEqual([expect.objectContaining({ code: 'unroutable' })]);
  expect((await world.keys.keys()).filter((key) => key.endsWith(':claim'))).toEqual([]);
  expect((await childrenOf(world, group)).map(({ state }) => state)).toEqual(['done']);
});
