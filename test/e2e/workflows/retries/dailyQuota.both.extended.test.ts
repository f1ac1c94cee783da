import { listenOnLoopback, sendJson } from '../../../support/process/loopback';
import { eventually } from '../../../support/time/until';
import { post, retrySteps } from '../../../support/workflows/retrySteps';
import { type Flow, readTask } from '../../../support/workflows/shapes';
import { editAndPublish } from '../../../support/workflows/shapes/publishedShape';
import { chain } from '../../../support/workflows/shapes/steps';

const { world, worker, reaches } = retrySteps();

const untilHeld = (queue: string, key: string) =>
  eventually(async () => {
    const task = await readTask(world, queue, key);
    expect(task).toMatchObject({ waits_for: 'quota' });
    return task;
  });

/** Starts a service that answers like a Google API without quota, and returns nodes that send a mail and then call it. */
async function startService() {
  const service = { requests: 0, isSpent: true };
  const message = 'Daily Limit Exceeded';
  const errors = [{ domain: 'usageLimits', reason: 'dailyLimitExceeded', message }];
  const server = await listenOnLoopback(async (_request, response) => {
    service.requests += 1;
    if (service.isSpent) sendJson(response, 403, { error: { code: 403, message, errors } });
    else sendJson(response, 200, {});
  });
  world.onStop(() => server.stop());
  const build = (flow: Flow) => {
    const upload = post(flow, 'Upload');
    flow.append(post(flow, 'Mail'));
    flow.append({ ...upload, parameters: { ...upload.parameters, url: server.url } });
  };
  return { service, build };
}

test.concurrent(
  'a daily quota holds the queue, and after a trial its tasks continue at the failed node',
  async () => {
    const { service, build } = await startService();
    const { id, send, ended } = await worker('uploads', build);
    await send('a');
    expect((await untilHeld('uploads', 'a')).hold).toContain('in node "Upload" is exhausted until');
    await send('b');
    await untilHeld('uploads', 'b');
    expect(service.requests).toBe(1);
    service.isSpent = false;
    await editAndPublish(world, id, 'Trigger', { budget: { maxCostPerDay: 5 } });
    await ended('b');
    expect(await ended('a')).toMatchObject({
      state: 'done',
      failed_attempts: 0,
      snoozes: 0,
      starts: ['Upload'],
      effects: { Mail: 2 },
    });
  },
);

test.concurrent('with node version 4, a daily quota snoozes each task', async () => {
  const { build } = await startService();
  const { send } = await worker('snoozed', build, { version: 4 });
  await send('a');
  const task = await reaches('snoozed', 'a', 'retrying');
  expect(task.snoozes).toBeGreaterThan(0);
});

test.concurrent(
  "a metered LLM request holds the queue at the provider's daily limit, without being resent",
  async () => {
    const message = 'Rate limit reached for gpt-4o on requests per day (RPD): Limit 200, Used 200.';
    const { provider, send } = await worker('model', chain);
    provider.configure({ faults: [{ kind: 'status', status: 429, message }] });
    await send('a');
    await untilHeld('model', 'a');
    expect(provider.calls).toHaveLength(1);
  },
);
