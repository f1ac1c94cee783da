import { useSharedN8n } from '../../../support/n8n/useSharedN8n';
import { inTurn, type NodeDraft } from '../../../support/nodes/workflowNodes';
import { eventually, eventuallyWithBackoff } from '../../../support/time/until';
import { type Given, ONCE, outcomeWorkflows } from './outcomeWorkflows';
import { type Service, startService } from './service';

const THROTTLED = 'throttled';

const world = useSharedN8n({
  provider: {
    faults: [{ kind: 'status', status: 429, retryAfterSeconds: 1, tasks: [THROTTLED], times: 1 }],
  },
});
const { node } = world;
const { runTask, failureIn, effectOf, taskEffect } = outcomeWorkflows(world);

let service: Service;
beforeAll(async () => {
  service = await startService();
  world.onStop(() => service.stop());
});

test('a task is retried without using an attempt if an unmetered model gets HTTP 429, even inside an LLM chain', async () => {
  await runTask(
    THROTTLED,
    [node.chain(), node.model(world.openAi), taskEffect()],
    [
      ...inTurn('Trigger', 'Chain', 'Effect'),
      { from: 'Model', to: 'Chain', as: 'ai_languageModel' },
    ],
    { parameters: { ...ONCE, meterRequests: false } },
  );
  expect(await effectOf(THROTTLED)).toMatchObject({ swarm: { attempt: 1 } });
  expect((await world.tasks.inState(THROTTLED, 'done')).snoozes).toBe('1');
});

describe('after a Wait node', () => {
  const reason = { reason: 'nobody agreed' };

  /** Runs a task until a Wait node suspends its execution, and returns a function that resumes the execution. */
  async function waiting(queue: string, after: readonly NodeDraft[], given?: Given) {
    await runTask(
      queue,
      [
        node.effect(`${queue}-url`, '={{ { "url": $execution.resumeUrl } }}'),
        ...[node.wait(), node.forget(), ...after],
      ],
      inTurn('Trigger', 'Effect', 'Wait', 'Forget', ...after.map(({ name }) => name)),
      given,
    );
    await world.tasks.inState(queue, 'waiting');
    await world.plain.waitForUnacked(queue, 0);
    const { url } = await effectOf(`${queue}-url`);
    // Retry the resume URL until it works: the task is marked as waiting shortly before n8n has saved the execution and
    // can resume it.
    return () =>
      eventuallyWithBackoff(async () => expect((await fetch(url as string)).status).toBe(200));
  }

  test.each([
    ['Dead-Letter', 'deadLetter', 'dead_lettered'],
    ['Complete', 'complete', 'done'],
  ])('the %s operation ends the task, even after two more Wait nodes', async (...given) => {
    const [queue, operation, state] = given;
    const again = (name: string) => [
      node.task(`Get ${name}`, 'get', { task: 'delivery' }),
      { ...node.effect(`${queue}-${name}`, '={{ $json }}'), name: `Effect ${name}` },
      { ...node.wait(), name: `Wait ${name}` },
    ];
    const end = node.task('End', operation, operation === 'deadLetter' ? reason : {});
    // A successful execution would also complete the task.
    const last = operation === 'complete' ? [end, node.stop()] : [end];
    const resume = await waiting(queue, [...again('second'), ...again('third'), ...last]);
    await resume();
    await effectOf(`${queue}-second`);
    await resume();
    await effectOf(`${queue}-third`);
    await resume();
    await world.tasks.inState(queue, state);
  });

  test("a workflow timeout fails the task, even though n8n's execution record has no error", async () => {
    const after = [node.http('Read', `${service.url}/hang`)];
    const given = { parameters: ONCE, settings: { executionTimeout: 5 } };
    await (
      await waiting('overtime', after, given)
    )();
    expect(await failureIn('overtime')).toMatchObject({
      reason: 'max_attempts_exceeded',
      error: 'RunTimeout',
    });
    service.release();
  });

  test('the task is not done while its execution continues', async () => {
    const queue = 'slow';
    const end = node.task('End', 'deadLetter', reason);
    const after = [node.http('Read', `${service.url}/hang`), end];
    const parameters = { leaseDurationSeconds: 1 };
    await (
      await waiting(queue, after, { parameters })
    )();
    await service.hanging();
    const { client, keys } = world.keys;
    const waits = (await keys()).find((key) => key.endsWith(`|${queue}}:waits`)) ?? '';
    const due = () => client.zscore(waits, queue);
    const before = await due();
    await eventually(async () => expect(await due()).not.toBe(before));
    service.release();
    await world.tasks.inState(queue, 'dead_lettered');
  });
});

test('a manually retried execution completes its dead-lettered task, even on the second retry', async () => {
  const queue = 'repeated';
  const nodes = [
    node.http('Read', `${service.url}/twice-gone`),
    node.task('Get', 'get', { task: 'delivery' }),
  ];
  await runTask(queue, nodes, inTurn('Trigger', 'Read', 'Get'));
  const { execution } = await failureIn(queue);
  const retry = (id: string) =>
    world.n8n.api.rest<{ id: string }>('POST', `/executions/${id}/retry`, { loadWorkflow: false });
  await retry((await retry(execution as string)).id);
  expect(await world.tasks.inState(queue, 'done')).toMatchObject({ result_source: 'automatic' });
});
