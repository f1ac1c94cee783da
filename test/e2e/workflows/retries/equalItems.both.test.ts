import { equalItems, PAIRED, pairs, ROW, ROWS, useShop } from './equalItems';
import { appendAll } from './stepServices';

const { run, shop } = useShop();

test.concurrent('a retry sends only the failed one of three equal items', async () => {
  const { post, charged } = await shop({ a: [503] });
  const task = await run('body', (made) => appendAll(made, ...equalItems(), post('pay'), pairs()), {
    trigger: { quickRetries: undefined },
  });
  expect([task.state, charged(), task.result]).toEqual(['done', ROWS, PAIRED]);
});

test.concurrent('a task whose finished write now has another path sends nothing', async () => {
  const { post, charged } = await shop({ a: [503] });
  const task = await run('path', (made) =>
    appendAll(made, ...equalItems(), post(`pay/{{ $execution.id }}/{{ ${ROW} }}`)),
  );
  expect([task.state, task.reason, charged()]).toEqual([
    'dead_lettered',
    'cannot_continue',
    ['b', 'c'],
  ]);
  expect(task.message).toContain(
    'without repeating "Charge", because the request for a finished item now has another method, host or path',
  );
});
