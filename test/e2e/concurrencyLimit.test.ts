import type { N8nHost } from '../support/n8n';
import { KEEP_COMPLETED_JOBS } from '../support/sharedN8n';
import { startN8nWorld } from '../support/sharedWorld';
import type { SwarmWorld } from '../support/swarmWorld';
import { callerSteps, Gates } from './callerWorld';

jest.setTimeout(400_000);

const gates = new Gates();
let world: SwarmWorld & { readonly n8n: N8nHost };
let steps: ReturnType<typeof callerSteps>;

function inN8n(options: Pick<Parameters<typeof startN8nWorld>[0], 'mode' | 'workers'>): void {
  beforeAll(async () => {
    const env = { N8N_CONCURRENCY_PRODUCTION_LIMIT: '1', EXECUTIONS_DATA_SAVE_ON_SUCCESS: 'all' };
    world = await startN8nWorld({
      ...options,
      headless: true,
      env: { ...env, ...KEEP_COMPLETED_JOBS },
      witness: { answer: gates.answer },
    });
    steps = callerSteps(world);
  });
  afterAll(async () => {
    gates.openAll();
    await world?.stop();
  });
}

async function errorOfChat(ref: string): Promise<string | undefined> {
  const chat = steps.chat();
  const { id } = await steps.line([chat, steps.parallel([ref]), steps.report]);
  expect(await steps.ask(chat)).toBe('{"message":"Error in workflow"}');
  return (await steps.execution(id, 'error')).data?.resultData.error?.message;
}

describe('in regular mode with a concurrency limit of 1', () => {
  inN8n({ mode: 'single' });
  beforeAll(() => steps.agents('agents'));

  test('Run in Parallel version 3 fails in a chat before sending tasks, and suggests a higher limit or another Response Mode', async () => {
    expect(await errorOfChat('never')).toMatch(
      /Raise N8N_CONCURRENCY_PRODUCTION_LIMIT \(now 1\).*Response Mode.* in "Chat"/,
    );
    expect(await world.keys.client.keys(`${world.keys.prefix}*{group|*`)).toEqual([]);
  });

  test('Run in Parallel version 2.1 completes its tasks, but warns that a webhook caller will not receive the results', async () => {
    const hook = steps.webhook('lastNode');
    const parallel = steps.parallel(['old'], { typeVersion: 2.1 });
    const { id } = await steps.line([hook, parallel, steps.report]);
    await steps.ask(hook);
    const { runData = {} } = (await steps.execution(id, 'success')).data?.resultData ?? {};
    const warning = /"Webhook" does not get the results.*N8N_CONCURRENCY_PRODUCTION_LIMIT/;
    expect(runData.Parallel?.[0]?.hints?.[0]?.message).toMatch(warning);
    expect(world.n8n.logs()).toMatch(warning);
  });
});

describe('with two workers of concurrency 1', () => {
  inN8n({ mode: 'queue', workers: 2 });

  test('while one chat waits in Run in Parallel, a second chat fails rather than block the last free worker', async () => {
    await world.n8n.api.deactivate((await steps.agents('agents')).id);
    const chat = steps.chat();
    await steps.line([chat, steps.parallel(['a', 'b']), steps.report]);
    const answer = steps.ask(chat);
    await world.plain.waitForDepth('agents', 2);
    expect(await errorOfChat('never')).toMatch(/no slot for the tasks on any worker.*Add a worker/);
    await steps.agents('agents');
    const report = '{"output":"Report: read a, read b"}';
    expect(await answer).toBe(report);
    expect(await steps.ask(chat)).toBe(report);
    expect(world.witness.counts().has('never')).toBe(false);
  });
});
