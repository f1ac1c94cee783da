import { messageOf } from '../../../../src/base/core/errors';
import { freePort } from '../../../support/process/freePort';
import { NEWEST_VERSION } from '../../../support/nodes/nodeVersions';
import { shared } from '../../../support/n8n/sharedN8n';
import { ACTION, chain, effectNode, TRIGGER, triggerNode } from '../../../support/n8n/swarmWorld';
import { publish } from '../../../support/nodes/workflowNodes';
import { useSharedN8n } from '../../../support/n8n/useSharedN8n';
import { expectNoPassword, PASSWORD } from './password';

const world = useSharedN8n();

const noOp = { name: 'End', type: 'n8n-nodes-base.noOp', typeVersion: 1, parameters: {} };

test('if a workflow cannot be published, the error names the cause and does not leak the password', async () => {
  const { api } = world.n8n;
  const port = await freePort();
  const errorOf = async (broker: object, redis: object = {}, parameters = {}): Promise<string> => {
    const credentials = {
      agentSwarmApi: await api.createCredential(world.swarmDraft(broker, redis)),
    };
    const workflow = chain('wrong', [triggerNode(credentials, 'wrong', parameters), noOp]);
    return await publish(world.n8n, workflow).then(() => 'published', messageOf);
  };
  // Publish concurrently, because n8n retries each failing trigger for about 15 s.
  const errors = await Promise.all([
    errorOf({ hosts: `127.0.0.1:${port}` }),
    errorOf({ vhost: 'nowhere' }),
    errorOf({ password: PASSWORD }),
    errorOf({}, { port }),
    errorOf({}, {}, { prefetch: 5, batchSize: 10 }),
    errorOf({}, {}, { rateLimit: { mode: 'list', value: 'missing' } }),
    errorOf({}, {}, { dataSchema: '{"summary": "A short text"}' }),
  ]);
  expect(errors).toEqual([
    expect.stringMatching(/Cannot connect to RabbitMQ/),
    expect.stringMatching(/virtual host "nowhere"/),
    expect.stringMatching(/rejected the login/),
    expect.stringMatching(/Cannot connect to Redis/),
    expect.stringMatching(/Batch Size.*Parallel Tasks/),
    expect.stringMatching(/Rate Limit ".*" does not exist/),
    expect.stringMatching(/Data Schema checks nothing.*Enter a JSON Schema/s),
  ]);
  expectNoPassword([...errors, world.n8n.logs()]);
});

test("before anything is published, a test of Dispatch gives its first item to the trigger's test in the same project", async () => {
  const { api } = world.n8n;
  const { credentials } = world;
  const run = async (nodes: Parameters<typeof chain>[1], more: object = {}) => {
    const { id } = await api.createWorkflow({ ...chain('unborn', nodes), ...more });
    const { executionId } = await api.runManually(id, String(nodes[0]?.name));
    const { error, runData } = (await api.executionEnd(String(executionId))).data?.resultData ?? {};
    const [trigger] = runData?.Trigger ?? [];
    return { error: error?.message, item: trigger?.data?.main?.[0]?.[0]?.json, ...trigger };
  };
  const start = { ...noOp, name: 'Start', type: 'n8n-nodes-base.manualTrigger' };
  const send = {
    ...{ name: 'Send', type: ACTION, typeVersion: NEWEST_VERSION, credentials },
    parameters: { operation: 'dispatch', queue: 'unborn', intent: 'greet', data: '{"to": "Ada"}' },
  };
  expect((await run([start, send])).error).toMatch(
    /^Queue "unborn" does not exist.*: its workflow is not published.*\. The first items are now available to the trigger's test\.$/,
  );
  expect(await run([triggerNode(credentials, 'unborn'), noOp])).toMatchObject({
    item: { intent: 'greet', data: { to: 'Ada' }, swarm: { test: true } },
    hints: [{ message: expect.stringMatching(/^Sample from a test of "Send" in workflow/) }],
  });

  // Team projects need a licence, but every invited user has a personal project.
  const email = 'colleague@example.com';
  await api.rest('POST', '/invitations', [{ email, role: 'global:member' }]);
  const projects = await api.rest<{ id: string; name: string }[]>('GET', '/projects');
  const inOther = { projectId: projects.find(({ name }) => name.includes(email))?.id };
  const agentSwarmApi = await api.createCredential({ ...world.swarmDraft(), ...inOther });
  expect(await run([triggerNode({ agentSwarmApi }, 'unborn'), noOp], inOther)).toMatchObject({
    item: { task_id: 'example' },
    hints: [{ message: expect.stringMatching(/^This item is only an example/) }],
  });
});

describe('a test execution', () => {
  async function prepare(
    queue: string,
    parameters: object,
    next: Parameters<typeof chain>[1][number],
  ) {
    const { n8n, credentials } = world;
    const trigger = triggerNode(credentials, queue, { ...parameters });
    const workflow = await n8n.api.createWorkflow(chain(queue, [trigger, next]));
    const run = async () => {
      const { executionId } = await n8n.api.runManually(workflow.id, 'Trigger');
      return await n8n.api.executionEnd(String(executionId));
    };
    return { workflow, run };
  }

  it('with Custom JSON leaves the queue untouched, and the published trigger keeps consuming', async () => {
    const { n8n, plain, witness } = world;
    const json = { testData: 'json', testJson: '{"task_id": "typed", "intent": "x"}' };
    const { workflow, run } = await prepare('published', json, effectNode(witness));
    await n8n.api.activate(workflow);
    expect((await run()).status).toBe('success');
    expect(witness.counts().get('typed')).toBe(1);
    expect(await plain.depth('published')).toEqual({ ready: 0, consumers: 1 });
    await plain.publish('published', { task_id: 'real', intent: 'x' });
    await witness.waitFor((seen) => seen.counts().get('real') === 1);
    await n8n.api.deactivate(workflow.id);
  });
});

test("the editor's API explains a wrong password, and lists queues and rate limits", async () => {
  const { api } = world.n8n;
  const { managementUrl } = await shared('servers');
  const wrong = world.swarmDraft({ managementUrl, password: 'no' });
  const { id, name } = await api.createCredential(wrong);
  expect(await api.testCredential(id, wrong)).toMatchObject({
    status: 'Error',
    message: expect.stringMatching(/rejected the login of user "guest"\. Check Username/),
  });
  const search = (path: string, methodName: string, more: object) =>
    api.rest('POST', '/dynamic-node-parameters/resource-locator-results', {
      path: `parameters.${path}`,
      methodName,
      currentNodeParameters: {},
      nodeTypeAndVersion: { name: TRIGGER, version: NEWEST_VERSION },
      credentials: world.credentials,
      ...more,
    });
  const queues = (agentSwarmApi: object) =>
    search('queue', 'searchQueues', {
      credentials: { ...world.credentials, agentSwarmApi },
    });
  await world.plain.declare('documents');
  const listing = await api.createCredential(world.swarmDraft({ managementUrl }));
  const url = `${managementUrl}/#/queues/${world.keys.prefix}/documents`;
  expect(await queues(listing)).toEqual({
    results: expect.arrayContaining([{ name: 'documents', value: 'documents', url }]),
  });
  await expect(queues({ id, name })).rejects.toMatchObject({
    body: { description: expect.stringContaining('Check Username and Password') },
  });
  const { rateLimits } = world;
  for (const limit of ['gpt-main', 'other']) {
    await rateLimits.create(limit, { calls: 1 }, { ifThere: 'keep', skipWarmUp: true });
  }
  const found = search('rateLimit.chosen.rateLimit', 'searchRateLimits', { filter: 'GPT' });
  expect(await found).toEqual({ results: [{ name: 'gpt-main', value: 'gpt-main' }] });
});
