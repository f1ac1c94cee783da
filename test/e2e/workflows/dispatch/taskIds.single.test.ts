import { queueIdOfQueue, withRedis } from '../../../../src';
import { readTaskInput } from '../../../../src/engine/tasks/lists/inputs';
import { chain } from '../../../support/n8n/swarmWorld';
import { until, untilWithBackoff } from '../../../support/time/until';
import { draft, inTurn, publish } from '../../../support/nodes/workflowNodes';
import { useSharedN8n } from '../../../support/n8n/useSharedN8n';

const world = useSharedN8n();

const pathOf = (operation: string) => `by-id-${operation}`;

/** Calls the webhook that runs an operation, and returns the operation's output. */
const call = (operation: string, body: object) =>
  until('The webhook is registered', async () => {
    const response = await fetch(`${world.n8n.url}/webhook/${pathOf(operation)}`, {
      method: 'POST',
      headers: { 'content-type': 'application/json' },
      body: JSON.stringify(body),
    });
    return response.status !== 404 && ((await response.json()) as Record<string, unknown>);
  });

test('a task can be looked up or cancelled by the task ID that Dispatch returned', async () => {
  const { n8n, node, witness, plain } = world;
  const queue = 'by-id';
  const worker = await publish(n8n, chain(queue, [node.trigger(queue), node.effect()]));
  const byName = { task: 'key', queue, key: '={{ $json.body.name }}' };
  const operations = [
    node.task('dispatch', 'dispatch', {
      queue,
      ref: '={{ $json.body.ref }}',
      data: '{"title": "Contract"}',
    }),
    node.task('get', 'get', byName),
    node.task('cancel', 'cancel', { ...byName, options: { includeResult: true } }),
  ];
  const webhooks = operations.map(({ name }) => ({
    ...node.webhook(pathOf(name)),
    name: pathOf(name),
  }));
  const links = operations.flatMap(({ name }) => inTurn(pathOf(name), name));
  await publish(n8n, draft('operations', [...webhooks, ...operations], links));
  const ended = (name: unknown) =>
    untilWithBackoff('The task has ended', async () => {
      const report = await call('get', { name });
      return report.key !== name && report.ended_at !== undefined && report;
    });

  await plain.waitForConsumers(queue, 1);
  await n8n.api.deactivate(worker.id);
  await plain.waitForConsumers(queue, 0);
  const unwanted = await call('dispatch', { ref: 'pg:documents/41' });
  const wanted = await call('dispatch', { ref: 'pg:documents/42' });
  expect(await call('cancel', { name: unwanted.task_id })).toMatchObject({
    canceled: { recorded: true },
  });
  await n8n.api.activate(worker);

  expect(await ended(unwanted.task_id)).toMatchObject({ key: unwanted.key, state: 'canceled' });
  expect(await ended(wanted.task_id)).toMatchObject({ key: wanted.key, state: 'done' });
  expect(await call('cancel', { name: wanted.task_id })).toMatchObject({
    canceled: { recorded: false, state: 'done', key: wanted.key },
  });
  expect([...witness.counts().keys()]).toEqual([wanted.task_id]);
  const input = await withRedis(world.redis, async (redis) => {
    const task = { queueId: await queueIdOfQueue(redis, queue), key: String(wanted.key) };
    return await until('The input is stored', () => readTaskInput(redis, task));
  });
  expect(input.value).toEqual({ title: 'Contract' });
});
