import { join } from 'node:path';

import { connectPlainRedis } from '../../support/clients/plainRedis';
import { useOwnN8n } from '../../support/n8n/useOwnN8n';
import {
  builtIn,
  draft,
  inTurn,
  type NodeDraft,
  nodesOf,
  publish,
} from '../../support/nodes/workflowNodes';
import { type RedisServer, startRedis } from '../../support/servers/redis';
import { eventuallyWithBackoff } from '../../support/time/until';

const NEVER = new Promise<number>(() => undefined);
/** The next responses for each side effect. `start` is the start of the error workflow. */
const answers: Record<string, (number | Promise<number>)[]> = {};

let redisServer: RedisServer;
const world = useOwnN8n(async () => ({
  workers: 1,
  redisServer: (redisServer = await startRedis()),
  env: {
    EXTERNAL_HOOK_FILES: join(__dirname, 'askBeforeStart.cjs'),
    QUEUE_WORKER_STALLED_INTERVAL: '5000',
  },
  witness: { answer: (key) => answers[key]?.shift() ?? 200 },
}));
afterAll(() => redisServer?.stop());

const node = () => nodesOf(world.credentials, world.witness.url);
const line = (name: string, nodes: NodeDraft[], settings = {}) =>
  publish(world.n8n, draft(name, nodes, inTurn(...nodes.map((one) => one.name)), settings));
const runs = (key: string) => world.witness.bodies(key).length;

let errorWorkflow: string;
beforeAll(async () => {
  const report = node().effect('error', '={{ [$json.workflow.name, $json.task?.reason] }}');
  errorWorkflow = (await line('errors', [builtIn('Error', 'errorTrigger', 1), report])).id;
});

async function start(queue: string, nodes: NodeDraft[], maxAttempts = 1) {
  const fields = { maxAttempts, initialBackoffSeconds: 0.1, leaseDurationSeconds: 5 };
  await line(queue, [node().trigger(queue, fields), ...nodes], { errorWorkflow });
  await world.plain.publish(queue, { task_id: 'a', intent: 'work' });
}

/** Expects that the error workflow has run once for a queue, and for its dead letter. */
async function expectOneRun(queue: string) {
  const own = () => world.witness.bodies('error').filter((body) => body.includes(queue));
  const expected = JSON.stringify([queue, 'max_attempts_exceeded']);
  await world.witness.waitFor(() => own().includes(expected));
  await world.plain.waitForUnacked(queue, 0);
  expect(own()).toEqual([expected]);
}

test('if n8n fails to start the error workflow, the trigger tries again', async () => {
  answers.start = [500, 500];
  await start('rejected', [node().stop()]);
  await expectOneRun('rejected');
  expect(runs('start')).toBe(3);
});

test('if the main process is killed between the dead letter and the error workflow, that runs after the restart', async () => {
  answers.start = [NEVER];
  const before = runs('start');
  await start('killed', [node().stop()]);
  await world.witness.waitFor(() => runs('start') > before);
  await world.plain.waitForDepth('killed.dead', 1);
  await world.n8n.kill('main');
  await world.n8n.restart('main');
  await expectOneRun('killed');
});

test('neither a killed worker nor a failure after a Wait node on a new worker starts the error workflow', async () => {
  answers.work = [NEVER];
  const work = node().effect('work', '={{ { url: $execution.resumeUrl } }}');
  await start('moved', [work, node().wait(), node().stop()], 2);
  await world.witness.waitFor(() => runs('work') === 1);
  await world.n8n.kill('worker0');
  // The killed worker's lock would take a minute to expire.
  const bull = await connectPlainRedis(redisServer.url, 'bull');
  const jobs = await bull.client.lrange('bull:jobs:active', 0, -1);
  await bull.client.del(jobs.map((job) => `bull:jobs:${job}:lock`));
  await bull.close();
  await world.n8n.restart('worker0');

  await world.tasks.inState('moved', 'waiting');
  await world.n8n.restart('worker0');
  const { url } = JSON.parse(world.witness.bodies('work')[1] ?? '') as { url: string };
  await eventuallyWithBackoff(async () => expect((await fetch(url)).ok).toBe(true));
  await expectOneRun('moved');
});
