import { failingSteps } from './failingSteps';

const { worker, agent, request } = failingSteps();

test('a done task names the tool whose last call failed, and the error that On Error went past', async () => {
  const { run } = await worker('tickets', (made) => [made.append(request(404)), agent(made)]);
  const [failed, recovered] = await Promise.all([
    run('a', { text: '503' }),
    run('b', { text: '503,200' }),
  ]);
  const store = { kind: 'continued', node: 'Store', http_status: 404, count: 1 };
  const message = expect.stringContaining('Service unavailable') as string;
  expect(failed).toMatchObject({
    state: 'done',
    failed_steps: [store, { kind: 'tool', node: 'Helpdesk', message, http_status: 503, count: 1 }],
  });
  expect(recovered).toMatchObject({ state: 'done', failed_steps: [store] });
});
