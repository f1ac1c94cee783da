import { listenOnLoopback, readBody, sendJson } from '../../../support/process/loopback';
import { eventually } from '../../../support/time/until';
import {
  CONTINUES,
  HAS_ERROR_OUTPUT,
  post,
  retrySteps,
} from '../../../support/workflows/retrySteps';
import { type Flow, readTask } from '../../../support/workflows/shapes';
import { core, type Part } from '../../../support/workflows/shapes/flow';
import { agent, call, chain, resumeKey, suspend } from '../../../support/workflows/shapes/steps';

/* An error keeps its facts on every way from its node to the trigger. These tests need n8n 2.30. */

const { world, worker, run } = retrySteps();

const WAIT_SECONDS = 7200;
let url = '';
beforeAll(async () => {
  // Only the header tells this response from a missing permission, which would be dead-lettered.
  const server = await listenOnLoopback(async (request, response) => {
    await readBody(request);
    sendJson(response, 403, { message: 'No' }, { 'retry-after': String(WAIT_SECONDS) });
  });
  world.onStop(() => server.stop());
  url = server.url;
});

const request = (more: Partial<Part> = {}): Part => ({
  ...core('Ask', 'httpRequest', 4.2, { url }),
  ...more,
});
const code = (jsCode: string) => core('Code', 'code', 2, { jsCode });
const LIMITED = {
  fault: { kind: 'status', status: 429, retryAfterSeconds: WAIT_SECONDS },
} as const;
const ask = (flow: Flow) => flow.append(request());

const WAYS: Record<string, (flow: Flow) => unknown> = {
  'a node that stops the workflow': ask,
  'a node after a Wait node': (flow) => [suspend(flow), ask(flow)],
  'a sub-workflow of a sub-workflow': (flow) => call(flow, (inner) => call(inner, ask)),
  'a sub-workflow whose caller continues': (flow) => call(flow, ask, CONTINUES),
  'a sub-workflow that fails after a Wait node': (flow) =>
    call(flow, (inner) => [suspend(inner), ask(inner)]),
  'such a sub-workflow whose caller continues': (flow) =>
    call(flow, (inner) => [suspend(inner), ask(inner)], CONTINUES),
  'an error output that leads to Task: Fail': (flow) =>
    flow.branch(flow.append(request(HAS_ERROR_OUTPUT)), 1, flow.node.task('Fail', 'fail', {})),
  'a request of a Code node': (flow) =>
    flow.append(code(`return await this.helpers.httpRequest({ url: '${url}' })`)),
  'the model of a chain': (flow) => chain(flow, LIMITED),
  'the model of an agent': (flow) => agent(flow, 3.1, { ...LIMITED, vendor: 'anthropic' }),
};

async function expectSnooze(queue: string, flow: Awaited<ReturnType<typeof worker>>) {
  await flow.send();
  await eventually(async () => {
    const { state } = await readTask(world, queue, 'a');
    const [resumeUrl] = /http[^"]*/.exec(world.witness.bodies(resumeKey(queue))[0] ?? '') ?? [];
    if (state === 'waiting' && resumeUrl) await fetch(resumeUrl);
    expect(['retrying', 'dead_lettered']).toContain(state);
  });
  const {
    event,
    at = '',
    due_at: due = '',
  } = (await readTask(world, queue, 'a')).history.at(-1) ?? {};
  expect(event).toBe('retry_scheduled');
  expect(Date.parse(due) - Date.parse(at)).toBeGreaterThanOrEqual(WAIT_SECONDS * 1000);
}

test.concurrent.each(Object.keys(WAYS).map((way, at) => [way, `way-${at}`]))(
  'without metering, the task obeys the Retry-After of %s',
  async (way, queue) => {
    const build = WAYS[way] ?? ask;
    await expectSnooze(queue, await worker(queue, build, { trigger: { meterRequests: false } }));
  },
);

test.concurrent('with metering, the task obeys the Retry-After of a sub-workflow', async () => {
  await expectSnooze('metered', await worker('metered', (flow) => call(flow, ask)));
});

test.concurrent(
  "a failed batch waits for the service's Retry-After before its tasks rerun",
  async () => {
    let [opensAt, refused] = [Infinity, 0];
    const server = await listenOnLoopback(async (incoming, response) => {
      await readBody(incoming);
      opensAt = Math.min(opensAt, Date.now() + 10_000);
      if (Date.now() >= opensAt) return sendJson(response, 200, {});
      refused += 1;
      sendJson(response, 429, {}, { 'retry-after': '10' });
    });
    world.onStop(() => server.stop());
    const flow = await worker(
      'batch',
      (made) => made.append(request({ parameters: { url: server.url } })),
      {
        trigger: { batchSize: 2, batchWaitMs: 60_000 },
      },
    );
    const done = { state: 'done', starts: [] };
    expect(await Promise.all([flow.run('a'), flow.run('b')])).toMatchObject([done, done]);
    expect(refused).toBe(2);
  },
);

test.concurrent.each([true, false])(
  "a model's rejected key never repeats a mail (metering: %s)",
  async (meterRequests) => {
    const task = await run(
      `key-${meterRequests}`,
      (made) => [
        made.append(post(made, 'Mail')),
        agent(made, 3.1, { fault: { kind: 'status', status: 401 } }),
      ],
      { trigger: { meterRequests, maxAttempts: 4 } },
    );
    expect(task).toMatchObject({ state: 'dead_lettered', effects: { Mail: 1 } });
    expect(task.starts).toEqual(['Agent', 'Agent', 'Agent']);
  },
);

test.concurrent("JavaScript's error quotes the ticket, and the author's error counts", async () => {
  const script = `const { text, own } = $json.data; if (own) throw new Error(text); return JSON.parse(text)`;
  const flow = await worker('tickets', (made) => made.append(code(script)), {
    trigger: { maxAttempts: 2 },
  });
  const text = 'HTTP 404';
  const tasks = await Promise.all([flow.run('a', { text }), flow.run('b', { text, own: true })]);
  expect(tasks.map(({ history }) => history.at(-1)?.reason)).toEqual([
    'max_attempts_exceeded',
    'execution_failed',
  ]);
});
