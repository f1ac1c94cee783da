import { byName } from '../../../../scripts/demo/workflows';
import { startFaultProxy } from '../../../support/network/faultProxy';
import type { SavedWorkflow } from '../../../support/n8n/n8nRecords';
import { eventuallyWithBackoff } from '../../../support/time/until';
import { useSharedN8n } from '../../../support/n8n/useSharedN8n';
import { exampleRunner, optionsOf } from './exampleRunner';

// Runs the example workflows that have no agent, unchanged except for credentials, URLs and shorter delays.
const world = useSharedN8n({
  provider: { currentModels: true },
  witness: { answer: (key, count) => statuses.get(key)?.(count) ?? 200 },
});
const examples = exampleRunner(world);
/** For each side effect that is to fail, the HTTP status of its nth request. */
const statuses = new Map<string, (count: number) => number>();

const bodiesOf = (key: string) =>
  world.witness.bodies(key).map((body) => JSON.parse(body) as Record<string, unknown>);

test('webhook-to-queue.json returns 202 once queued, 400 for invalid input, and 503 if the queue is full or unavailable', async () => {
  const { n8n, plain, broker } = world;
  const LIMIT = 5;
  await plain.declare('incoming');
  const proxy = await startFaultProxy({ port: broker.port });
  const through = world.swarmDraft({ hosts: `127.0.0.1:${proxy.port}` });
  const agentSwarmApi = await n8n.api.createCredential(through);
  const workflow = await examples.publish(
    'webhook-to-queue.json',
    {
      Dispatch: await optionsOf('webhook-to-queue.json', 'Dispatch', { maxQueueLength: LIMIT }),
      // Point the example's trigger node (Worker) at another queue, so that the dispatched tasks are not consumed.
      Worker: { queue: byName('elsewhere') },
    },
    { agentSwarmApi },
  );
  const task = { intent: 'summarise', ref: 'pg:documents/1', data: { page: 1 } };

  const { status, json } = await examples.post('tasks', task);
  expect([status, json]).toEqual([202, { task_id: expect.any(String) }]);
  const [message] = await plain.take('incoming', 1);
  expect(message?.body).toMatchObject({ ...task, task_id: json.task_id });

  expect(await examples.post('tasks', { ref: 'pg:documents/2' })).toMatchObject({
    status: 400,
    json: { code: 'invalid_input', error: expect.stringMatching(/^Intent/) },
  });

  await plain.waitForDepth('incoming', 0);
  for (let sent = 0; sent < LIMIT; sent += 1) {
    expect((await examples.post('tasks', { ...task, ref: `pg:many/${sent}` })).status).toBe(202);
  }
  const full = await examples.post('tasks', task);
  expect(full).toMatchObject({ status: 503, json: { code: 'queue_full' } });
  expect(full.headers.get('retry-after')).toBe('30');
  await plain.drain('incoming');
  expect((await examples.post('tasks', task)).status).toBe(202);

  expect(await examples.send(workflow, 'Dispatch')).toHaveLength(1);

  await proxy.stop();
  expect(await examples.post('tasks', task)).toMatchObject({
    status: 503,
    json: { error: expect.stringMatching(/RabbitMQ/) },
  });
});

test('signup.json sends a signup to three systems, and retries only the one that is unavailable', async () => {
  const { witness } = world;
  const systems = { billing: 'Billing', provisioning: 'Provisioning', crm: 'CRM' };
  const calls = { billing: 'Open Account', provisioning: 'Set Up Workspace', crm: 'Add Contact' };
  const signup = { email: 'ada@example.com', plan: 'team' };
  statuses.set('crm', (count) => (count <= 2 ? 503 : 200));
  const changes: Record<string, Record<string, unknown>> = {};
  for (const name of Object.values(systems)) {
    changes[name] = { initialBackoffSeconds: 0.1 };
  }
  for (const [system, name] of Object.entries(calls)) {
    changes[name] = { url: `${witness.url}/effects/${system}` };
  }
  const workflow = await examples.publish('signup.json', changes);
  const { status, json } = await examples.post('signup', signup);
  expect([status, json]).toEqual([202, { task_id: expect.any(String) }]);
  const names = Object.keys(systems);
  const ends = await Promise.all(
    names.map((name) => world.tasks.inState(`signup.${name}`, 'done')),
  );
  expect(ends.map(({ attempts }) => Number(attempts))).toEqual([0, 0, 2]);
  expect(names.map(bodiesOf)).toEqual([[signup], [signup], [signup, signup, signup]]);
  expect(await examples.send(workflow, 'Dispatch')).toHaveLength(1);
  await witness.waitFor(() => names.every((name) => bodiesOf(name).length >= 2));
});

describe('approval.json', () => {
  const BROWSER = 'Mozilla/5.0 (X11; Linux x86_64; rv:140.0) Gecko/20100101 Firefox/140.0';
  let workflow: SavedWorkflow;
  beforeAll(async () => {
    const { witness, provider } = world;
    provider.configure({ answer: ({ taskId }) => `Draft of ${taskId}` });
    const id = "{{ $('Drafts').first().json.swarm.task_id }}";
    workflow = await examples.publish('approval.json', {
      Drafts: { prefetch: 1 },
      'Request Approval': { url: `=${witness.url}/effects/ask-${id}` },
      Send: { url: `=${witness.url}/effects/send-${id}` },
    });
  });

  async function draft(id: string): Promise<void> {
    const data = { to: `${id}@example.com`, message: 'Where is my order?' };
    await world.plain.publish('drafts', { task_id: id, intent: 'answer', data });
  }

  /** Waits until the task is suspended for approval, and returns the approval request with its links. */
  async function questionAbout(
    id: string,
    key = `:task:${id}`,
  ): Promise<{ yes: string; no: string }> {
    await world.tasks.named(key, 'waiting');
    const [question = {}] = bodiesOf(`ask-${id}`);
    const executionId = new URL(String(question.yes)).pathname.split('/').at(-1);
    // Redis shows the task as waiting before n8n is able to resume its execution, so poll n8n's execution status too.
    await eventuallyWithBackoff(async () => {
      const waiting = await world.n8n.api.executions({
        workflowId: workflow.id,
        status: 'waiting',
      });
      expect(waiting.map((execution) => execution.id)).toContain(executionId);
    });
    return question as { yes: string; no: string };
  }

  /** Opens a link and returns the HTTP status. */
  async function open(link: string, agent = BROWSER): Promise<number> {
    const headers = { 'user-agent': agent };
    return (await fetch(link, { headers })).status;
  }

  test('sends only approved drafts, and lets several drafts await approval at once', async () => {
    await draft('d1');
    await draft('d2');
    // With Prefetch 1, the second task can start only if the suspended first task has freed its slot.
    const [first, second] = await Promise.all([questionAbout('d1'), questionAbout('d2')]);
    expect([first, second]).toMatchObject([
      { to: 'd1@example.com', draft: 'Draft of d1' },
      { to: 'd2@example.com', draft: 'Draft of d2' },
    ]);
    expect(await open(first.yes, 'Slackbot-LinkExpanding 1.0')).toBe(403);
    expect(await open(first.yes)).toBe(200);
    expect(await examples.resultOf(':task:d1')).toEqual({ sent: 'Draft of d1' });
    expect(await open(second.no)).toBe(200);
    expect(await examples.failureIn('drafts')).toMatchObject({
      reason: 'dead_lettered_by_workflow',
      message: 'rejected by the approver',
    });
    expect(bodiesOf('send-d1')).toEqual([{ to: 'd1@example.com', text: 'Draft of d1' }]);
    expect(bodiesOf('send-d2')).toEqual([]);
    expect(await open(second.yes)).toBe(409);
  });

  test('requests approval for the task that the Manual Trigger dispatches', async () => {
    const [sent] = await examples.send(workflow, 'Dispatch');
    const { no } = await questionAbout(String(sent?.task_id), sent?.key);
    expect(await open(no)).toBe(200);
    expect(await examples.failureIn('drafts')).toMatchObject({
      message: 'rejected by the approver',
    });
  });

  test('retries a failed send without asking for approval again', async () => {
    statuses.set('send-d3', (count) => (count === 1 ? 503 : 200));
    await draft('d3');
    const { yes } = await questionAbout('d3');
    expect(await open(yes)).toBe(200);
    expect(await examples.resultOf(':task:d3')).toEqual({ sent: 'Draft of d3' });
    expect(bodiesOf('send-d3')).toHaveLength(2);
    expect(bodiesOf('ask-d3')).toHaveLength(1);
  });
});
