import { errorWorkflows } from './errorWorkflows';

const { world, node, worker, send, reaches, reports } = errorWorkflows();

test('tasks that succeed after a 429 and a 503 start no error workflow, and a dead letter starts it once', async () => {
  const store = node.effect('{{ $json.task_id }}.{{ $json.data.statuses }}');
  const { id } = await worker('sheet', [store], { maxAttempts: 3 });
  for (const key of 'abcde') await send('sheet', key, { data: { statuses: '429.503' } });
  for (const key of 'abcde') await reaches('sheet', key, 'done');
  expect(await reports(0)).toEqual([]);

  await send('sheet', 'f', { tenant: 'acme', data: { statuses: '429.500.500.500' } });
  const { execution } = await reaches('sheet', 'f', 'dead_lettered');
  expect(await reports(1)).toEqual([
    {
      execution: {
        id: execution,
        url: expect.stringMatching(`^http://[^/]+/workflow/${id}/executions/${execution}$`),
        error: expect.objectContaining({
          message: expect.stringMatching(/^Task "f" in queue "sheet" failed: .*attempt 3 of 3/),
          name: 'NodeApiError',
          httpCode: '500',
          node: expect.objectContaining({ name: 'Effect', type: 'n8n-nodes-base.httpRequest' }),
          stack: expect.any(String),
        }),
        lastNodeExecuted: 'Effect',
        mode: 'trigger',
        executionContext: expect.objectContaining({ source: 'trigger' }),
      },
      workflow: { id, name: 'sheet' },
      task: {
        ...{ task_id: 'f', key: 'f', queue: 'sheet', intent: 'work', ref: null, tenant: 'acme' },
        ...{ attempts: 3, reason: 'max_attempts_exceeded', dead_letter_id: expect.any(String) },
      },
    },
  ]);
});

test('a task past its deadline and an invalid message start the error workflow without an execution', async () => {
  const { id } = await worker('late', [node.effect()]);
  await send('late', 'a', { deadline: '2020-01-01T00:00:00Z' });
  expect(await reports(1)).toMatchObject([
    {
      execution: {
        url: expect.stringContaining(`/workflow/${id}/executions`),
        error: { message: expect.stringMatching(/^Task "a" in queue "late" failed: .*deadline/) },
        lastNodeExecuted: 'Trigger',
      },
      task: { task_id: 'a', attempts: 0, reason: 'deadline_exceeded' },
    },
  ]);
  await world.plain.publish('late', { text: 'no task' });
  expect(await reports(1)).toMatchObject([
    {
      execution: { error: { message: expect.stringMatching(/^A message in queue "late" failed/) } },
      task: { task_id: null, attempts: 0, reason: 'invalid_message' },
    },
  ]);
});
