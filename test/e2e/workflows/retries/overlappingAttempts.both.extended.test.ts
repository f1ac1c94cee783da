import { eventually } from '../../../support/time/until';
import { post } from '../../../support/workflows/retrySteps';
import { readTask } from '../../../support/workflows/shapes';
import { core } from '../../../support/workflows/shapes/flow';
import { appendAll, stepServices } from './stepServices';

/* An execution that has exceeded Task Timeout goes on beside the next attempt. */

const { world, worker, service } = stepServices();

const trigger = { taskTimeoutMinutes: 0.15 };

/** Starts a service whose nth request is answered when the test releases it. */
async function slowService(held: number) {
  const releases: (() => void)[] = [];
  const started = await service(async (_path, count) => {
    if (count <= held) await new Promise<void>((resolve) => releases.push(resolve));
    return [200];
  });
  return {
    ...started,
    releases,
    holds: (count: number) => eventually(async () => expect(releases).toHaveLength(count)),
  };
}

const executionsEnd = (workflowId: string, count: number) =>
  eventually(async () => {
    const ended = await Promise.all(
      (['success', 'error'] as const).map((status) =>
        world.n8n.api.executions({ workflowId, status }),
      ),
    );
    expect(ended.flat()).toHaveLength(count);
  });

test.concurrent.each(['GET', 'POST'])(
  'the mail after a slow %s is sent once if the retry is faster',
  async (method) => {
    const { ask, releases } = await slowService(1);
    const flow = await worker(
      `faster-${method}`,
      (made) => appendAll(made, ask('Research', method, 'work'), post(made, 'Mail')),
      { trigger },
    );
    const { history } = await flow.run();
    const attempts = history.filter(({ event }) => event === 'delivered').length;
    releases[0]?.();
    await executionsEnd(flow.id, attempts);
    expect(await flow.ended()).toMatchObject({ state: 'done', effects: { Mail: 1 } });
  },
);

test.concurrent.each(['GET', 'POST'])(
  'a slow %s that ends first still finishes the task, and the retry stops',
  async (method) => {
    const { ask, releases, holds } = await slowService(2);
    const flow = await worker(
      `slower-${method}`,
      (made) =>
        appendAll(made, post(made, 'Log'), ask('Research', method, 'work'), post(made, 'Mail')),
      { trigger },
    );
    await flow.send();
    await holds(2);
    releases[0]?.();
    const { history } = await flow.ended();
    releases[1]?.();
    await executionsEnd(flow.id, history.filter(({ event }) => event === 'delivered').length);
    expect(await flow.ended()).toMatchObject({ state: 'done', effects: { Log: 1, Mail: 1 } });
  },
);

test.concurrent('a write that has started shortly before the timeout is waited for', async () => {
  const { ask, releases, holds, counts } = await slowService(1);
  const pause = core('Pause', 'wait', 1.1, { amount: 6, unit: 'seconds' });
  const flow = await worker(
    'in-flight',
    (made) => appendAll(made, pause, ask('Charge', 'POST', 'charge'), post(made, 'Mail')),
    { trigger },
  );
  await flow.send();
  await holds(1);
  await eventually(async () =>
    expect(JSON.stringify(await readTask(world, 'in-flight', 'a'))).toContain('Another attempt'),
  );
  releases[0]?.();
  expect(await flow.ended()).toMatchObject({ state: 'done', effects: { Mail: 1 } });
  expect(counts).toEqual({ charge: 1 });
});
