import { messageOf } from '../../../../src/base/core/errors';
import { readStartFailures } from '../../../../src/engine/queues/startFailures';
import { withRedis } from '../../../../src/base/redis/client';
import { type FaultProxy, startFaultProxy } from '../../../support/network/faultProxy';
import type {
  CredentialReference,
  PublicationStatus,
  SavedWorkflow,
} from '../../../support/n8n/n8nRecords';
import { NEWEST_VERSION } from '../../../support/nodes/nodeVersions';
import { ACTION, chain, effectNode, placed, triggerNode } from '../../../support/n8n/swarmWorld';
import { atVersion } from '../../../support/nodes/nodeParameters';
import { eventuallyWithBackoff, untilWithBackoff } from '../../../support/time/until';
import { useSharedN8n } from '../../../support/n8n/useSharedN8n';

// These tests run concurrently, because n8n retries each failing trigger for about 15 s.

type Node = Parameters<typeof chain>[1][number];

const NO_RABBITMQ = /RabbitMQ .*\(ECONNREFUSED\)/;
const START = {
  name: 'Start',
  type: 'n8n-nodes-base.manualTrigger',
  typeVersion: 1,
  parameters: {},
};

const world = useSharedN8n();
const proxies: FaultProxy[] = [];
afterAll(() => Promise.all(proxies.map((proxy) => proxy.stop())));

/** Returns a closed proxy to a server, so that the server appears down until `open` is called. */
async function down({ port }: { port: number } = world.broker): Promise<FaultProxy> {
  const proxy = await startFaultProxy({ port });
  proxies.push(proxy);
  await proxy.close();
  return proxy;
}

const through = ({ port }: FaultProxy) => ({ hosts: `127.0.0.1:${port}` });

const credentialsWith = async (broker: object, redis?: object) => ({
  agentSwarmApi: await world.n8n.api.createCredential(world.swarmDraft(broker, redis)),
});

const correct = ({ id }: CredentialReference) =>
  world.n8n.api.rest('PATCH', `/credentials/${id}`, world.swarmDraft());

/**
 * Returns a workflow's publication status, or `undefined` on n8n versions that simply leave a workflow unpublished when
 * its trigger fails.
 */
const statusOf = ({ id }: SavedWorkflow) =>
  world.n8n.api.rest<PublicationStatus>('GET', `/workflows/${id}/publication-status`).then(
    ({ status }) => status,
    () => undefined,
  );

async function failToPublish(name: string, trigger: Node, ...otherTriggers: Node[]) {
  const nodes = [trigger, effectNode(world.witness)];
  const draft = { ...chain(name, nodes), nodes: placed([...nodes, ...otherTriggers]) };
  const workflow = await world.n8n.api.createWorkflow(draft);
  const error = await world.n8n.api.activate(workflow).then(() => 'published', messageOf);
  return { workflow, error, status: await statusOf(workflow) };
}

const failureOf = async ({ id }: SavedWorkflow) =>
  (await withRedis(world.redis, readStartFailures)).find(({ workflow }) => workflow.id === id);

const untilForgotten = (workflow: SavedWorkflow) =>
  eventuallyWithBackoff(async () => expect(await failureOf(workflow)).toBeUndefined());

async function untilStarted(workflow: SavedWorkflow): Promise<void> {
  if ((await statusOf(workflow)) === undefined) {
    await world.n8n.api.activate(workflow);
  } else {
    await eventuallyWithBackoff(async () => expect(await statusOf(workflow)).toBe('published'));
  }
  await untilForgotten(workflow);
}

async function expectTaskToRun(queue: string): Promise<void> {
  await world.plain.publish(queue, { task_id: queue, intent: 'x' });
  await world.witness.waitFor((seen) => seen.counts().get(queue) === 1);
  expect((await world.plain.depth(queue)).consumers).toBe(1);
}

async function testInEditor(first: Node, ...others: Node[]) {
  const { api } = world.n8n;
  const { id } = await api.createWorkflow(chain('test', [first, ...others]));
  const { executionId } = await api.runManually(id, first.name);
  return (await api.executionEnd(String(executionId))).data?.resultData;
}

test.concurrent(
  'a trigger that is published while RabbitMQ is down reports the outage, and starts when RabbitMQ is back',
  async () => {
    const rabbit = await down();
    const trigger = triggerNode(await credentialsWith(through(rabbit)), 'partial');
    const { workflow, error, status } = await failToPublish('Worker', trigger, START);
    expect(error).toMatch(NO_RABBITMQ);
    expect(error).toContain(status ? 'starts automatically' : 'publish the workflow again');
    await eventuallyWithBackoff(async () => expect(await failureOf(workflow)).toBeDefined());

    const { credentials } = world;
    const sender = (type: string, more = {}) => ({
      ...{ name: 'Send', type, typeVersion: NEWEST_VERSION, credentials },
      parameters: { queue: 'partial', ...more },
    });
    const reason = /in workflow "Worker" failed to start.*ECONNREFUSED/;
    const tested = await testInEditor(triggerNode(credentials, 'partial'));
    expect(tested?.runData.Trigger?.[0]?.hints?.[0]?.message).toMatch(reason);
    const dispatched = await testInEditor(START, sender(ACTION, { operation: 'dispatch' }));
    expect(dispatched?.error?.message).toMatch(reason);
    const parallel = await testInEditor(START, sender('n8n-nodes-agent-swarm.runInParallel'));
    expect(parallel?.error).toMatchObject({ description: expect.stringMatching(reason) });

    await rabbit.open();
    await untilStarted(workflow);
    await expectTaskToRun('partial');
    const failed = await world.n8n.api.executions({ workflowId: workflow.id, status: 'error' });
    const errors = failed.map(({ data }) => data?.resultData.error?.message);
    expect(errors).toEqual(status ? [expect.stringMatching(NO_RABBITMQ)] : []);
  },
);

test.concurrent(
  'if a trigger can reach neither Redis nor RabbitMQ, its recorded error names RabbitMQ once Redis is back',
  async () => {
    const [rabbit, redis] = [await down(), await down(world.redisServer)];
    const credentials = await credentialsWith(through(rabbit), { port: redis.port });
    const { workflow, error, status } = await failToPublish(
      'both',
      triggerNode(credentials, 'both'),
    );
    expect(error).toMatch(/Redis .*\(ECONNREFUSED\)/);
    await redis.open();
    const reason = status ? NO_RABBITMQ : /Redis/;
    await eventuallyWithBackoff(async () =>
      expect((await failureOf(workflow))?.reason).toMatch(reason),
    );
    await rabbit.open();
    await untilStarted(workflow);
    await expectTaskToRun('both');
  },
);

test.concurrent(
  'a trigger with a wrong password fails to start, and raises an alert, until the password is corrected',
  async () => {
    const { api } = world.n8n;
    const options = { checkIntervalSeconds: 1, alertAfterSeconds: 0, resolveAfterSeconds: 0 };
    const monitor = {
      ...triggerNode(world.credentials, ''),
      type: 'n8n-nodes-agent-swarm.agentSwarmMonitorTrigger',
      parameters: { queues: 'login', options },
    };
    const watching = await api.createWorkflow(chain('alerts', [monitor]));
    await api.activate(watching);
    const alert = (status: string) =>
      untilWithBackoff(`The ${status} alert`, async () =>
        (await api.executions({ workflowId: watching.id }))
          .map(({ data }) => data?.resultData.runData.Trigger?.[0]?.data?.main?.[0]?.[0]?.json)
          .find(
            (one) =>
              one?.alert === 'trigger_failed' && one.name === 'login' && one.status === status,
          ),
      );

    const credentials = await credentialsWith({ password: 'wrong' });
    const { workflow, error } = await failToPublish('login', triggerNode(credentials, 'login'));
    expect(error).toContain('rejected the login');
    await expect(world.n8n.api.activate(workflow)).rejects.toThrow('rejected the login');
    expect(await alert('firing')).toMatchObject({
      of: 'queue',
      text: expect.stringMatching(/in workflow "login" failed to start\. .*rejected the login/),
      hint: expect.stringContaining('the cause is fixed'),
    });
    await correct(credentials.agentSwarmApi);
    await untilStarted(workflow);
    await expectTaskToRun('login');
    expect((await alert('resolved'))?.text).toContain('no longer reports a failed start');
    await api.deactivate(watching.id);
  },
);

test.concurrent(
  'when RabbitMQ recovers, triggers that failed to start are restarted, unless they are unpublished or use version 2.1',
  async () => {
    const { api } = world.n8n;
    const rabbit = await down();
    const credentials = {
      ...world.credentials,
      ...(await credentialsWith(through(rabbit))),
      agentSwarmRabbitMqApi: await api.createCredential(world.brokerDraft(through(rabbit))),
    };
    const [monitor, unpublished, legacy] = await Promise.all([
      failToPublish('monitor', {
        ...triggerNode(credentials, ''),
        type: 'n8n-nodes-agent-swarm.agentSwarmMonitorTrigger',
        parameters: {},
      }),
      failToPublish('unpublished', triggerNode(credentials, 'unpublished')),
      failToPublish('legacy', atVersion(triggerNode(credentials, 'legacy'), 2.1)),
    ]);
    expect(monitor.error).toMatch(NO_RABBITMQ);
    expect(legacy.error).toMatch(/ECONNREFUSED.*publish the workflow again/);
    await eventuallyWithBackoff(async () =>
      expect(await failureOf(unpublished.workflow)).toBeDefined(),
    );
    if (unpublished.status) {
      await api.deactivate(unpublished.workflow.id);
      await untilForgotten(unpublished.workflow);
    }
    await rabbit.open();
    await untilStarted(monitor.workflow);
    expect(await statusOf(unpublished.workflow)).toBe(unpublished.status && 'not_published');
    expect((await failureOf(legacy.workflow))?.reason).toMatch(NO_RABBITMQ);
    await api.activate(legacy.workflow);
    await untilForgotten(legacy.workflow);
  },
);

test.concurrent(
  'if a workflow is republished with a wrong RabbitMQ address, its trigger fails until the credential is fixed',
  async () => {
    const { api } = world.n8n;
    const draftWith = (trigger: Node) => chain('moved', [trigger, effectNode(world.witness)]);
    const workflow = await api.createWorkflow(draftWith(triggerNode(world.credentials, 'moved')));
    await api.activate(workflow);
    const credentials = await credentialsWith(through(await down()));
    const { nodes, connections } = draftWith(triggerNode(credentials, 'moved'));
    await api.activate(await api.updateWorkflow(workflow.id, { nodes, connections }));
    expect(await untilWithBackoff('The record', () => failureOf(workflow))).toMatchObject({
      queue: 'moved',
      reason: expect.stringMatching(NO_RABBITMQ),
    });
    await correct(credentials.agentSwarmApi);
    await untilForgotten(workflow);
    await expectTaskToRun('moved');
  },
);
