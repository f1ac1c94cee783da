import { mailAndStore, post, toolOf } from '../../../support/workflows/retrySteps';
import { editAndPublish } from '../../../support/workflows/shapes/publishedShape';
import { bareAgent, call, chain, chatModel } from '../../../support/workflows/shapes/steps';
import { appendAll, rows, stepServices } from './stepServices';

/* With the defaults of the newest version, a finished write is never repeated. */

const { world, worker, run, replay, journalOf } = stepServices();

test.concurrent('after any other error, a task continues after its last write', async () => {
  const flow = await worker('other', (made) => [
    made.append(post(made, 'Mail')),
    chain(made),
    made.append(post(made, 'Store', [409])),
  ]);
  expect(await flow.run()).toMatchObject({
    state: 'done',
    starts: ['Chain'],
    effects: { Mail: 1, Store: 2 },
    paid: 1,
    usage: { calls: 1 },
  });
  expect(await journalOf('other')).toBeUndefined();
});

test.concurrent('the finished steps and items of a sub-workflow are kept', async () => {
  const flow = await worker('inner', (made) =>
    call(made, (inner) =>
      appendAll(
        inner,
        post(inner, 'Mail'),
        ...rows('a', 'b', 'c'),
        post(inner, 'Store', [200, 503, 200, 429], '={{ [$json.row] }}'),
      ),
    ),
  );
  expect(await flow.run()).toMatchObject({ state: 'done', effects: { Mail: 1, Store: 5 } });
  const [first = '', second, third] = flow.bodies('Store');
  expect(flow.bodies('Store')).toEqual([first, second, third, second, second]);
});

test.concurrent('a replay after a repair neither sends the mail nor pays again', async () => {
  const flow = await worker('repaired', (made) => [
    made.append(post(made, 'Mail')),
    chain(made),
    made.append(post(made, 'Typo', [404])),
  ]);
  expect(await flow.run()).toMatchObject({ state: 'dead_lettered' });
  await editAndPublish(world, flow.id, 'Typo', {
    url: `${world.witness.url}/effects/repaired.Log`,
  });
  await replay('repaired');
  expect(await flow.ended()).toMatchObject({
    state: 'done',
    effects: { Mail: 1, Typo: 1, Log: 1 },
    paid: 1,
    usage: { calls: 1 },
  });
});

test.concurrent(
  'an agent whose tool is rate limited waits, and continues at that call',
  async () => {
    const task = await run('limited', (made) => {
      const agent = bareAgent(made);
      chatModel(made, agent, { answer: ({ toolResults }) => toolResults.join() });
      made.attach(toolOf(post(made, 'Tool', [429])), agent, 'ai_tool');
      mailAndStore()(made);
    });
    expect(task).toMatchObject({
      state: 'done',
      starts: ['Tool'],
      snoozes: 1,
      failed_attempts: 0,
      paid: 2,
    });
    expect(task.effects).toEqual({ Tool: 2, Mail: 1, Store: 1 });
    expect(task.failed_steps).toBeUndefined();
  },
);

test.concurrent('a refused write is retried at once, without using an attempt', async () => {
  const trigger = { quickRetries: undefined, initialBackoffSeconds: 600 };
  expect(await run('quick', mailAndStore(500, 503), { trigger })).toMatchObject({
    state: 'done',
    starts: ['Store', 'Store'],
    failed_attempts: 0,
    effects: { Mail: 1, Store: 3 },
  });
});
