import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';

import { readStartFailures } from '../../../src/engine/queues/startFailures';
import { withRedis } from '../../../src/base/redis/client';
import { type FaultProxy, startFaultProxy } from '../../support/network/faultProxy';
import type { PublicationStatus, SavedWorkflow } from '../../support/n8n/n8nRecords';
import { atVersion } from '../../support/nodes/nodeParameters';
import { chain, effectNode, triggerNode, type Credentials } from '../../support/n8n/swarmWorld';
import { temporaryFolder, type TemporaryFolder } from '../../support/process/temporaryFolder';
import { eventuallyWithBackoff, eventually } from '../../support/time/until';
import { publish } from '../../support/nodes/workflowNodes';
import { NEWEST_VERSION } from '../../support/nodes/nodeVersions';
import { useOwnN8n } from '../../support/n8n/useOwnN8n';

// These tests restart one n8n in turn, because starting an n8n costs more than they do.

let folder: TemporaryFolder;
const switchFile = () => join(folder.path, 'prevent-loading');
const hidePackage = (isHidden: boolean) => writeFile(switchFile(), String(isHidden));

const world = useOwnN8n(async () => {
  folder = await temporaryFolder('switch');
  await hidePackage(false);
  return { env: { N8N_COMMUNITY_PACKAGES_PREVENT_LOADING_FILE: switchFile() } };
});
afterAll(() => folder?.remove());

// After a restart, n8n itself starts only the triggers that were running before.
describe('a trigger that failed to start', () => {
  let rabbit: FaultProxy;
  beforeAll(async () => {
    rabbit = await startFaultProxy({ port: world.broker.port });
  });
  afterAll(() => rabbit?.stop());

  const worker = (trigger: ReturnType<typeof triggerNode>, name: string) =>
    chain(name, [trigger, effectNode(world.witness)]);

  const statusOf = async ({ id }: SavedWorkflow) =>
    (await world.n8n.api.rest<PublicationStatus>('GET', `/workflows/${id}/publication-status`))
      .status;

  async function failToPublish(draft: ReturnType<typeof worker>): Promise<SavedWorkflow> {
    const workflow = await world.n8n.api.createWorkflow(draft);
    await expect(world.n8n.api.activate(workflow)).rejects.toThrow();
    return workflow;
  }

  async function expectTaskToRun(queue: string): Promise<void> {
    await world.plain.waitForConsumers(queue, 1);
    await world.plain.publish(queue, { task_id: queue, intent: 'x' });
    await world.witness.waitFor((seen) => seen.counts().get(queue) === 1);
  }

  test('if n8n restarts before the cause of a failed start is fixed, the trigger is reported again, and starts once it can', async () => {
    const { n8n } = world;
    await rabbit.close();
    const broker = { hosts: `127.0.0.1:${rabbit.port}` };
    const credentials = {
      ...world.credentials,
      agentSwarmApi: await n8n.api.createCredential(world.swarmDraft(broker)),
      agentSwarmRabbitMqApi: await n8n.api.createCredential(world.brokerDraft(broker)),
    };
    const [unpublished, ...published] = await Promise.all([
      failToPublish(worker(triggerNode(credentials, 'unpublished'), 'unpublished')),
      failToPublish(worker(triggerNode(credentials, 'invalid', { maxAttempts: 0 }), 'invalid')),
      failToPublish(worker(triggerNode(credentials, 'current'), 'current')),
      failToPublish(worker(atVersion(triggerNode(credentials, 'legacy'), 2.1), 'legacy')),
    ]);
    await n8n.api.deactivate(unpublished.id);
    await n8n.kill('main');
    const killedAt = new Date().toISOString();
    await n8n.restartMain();

    const untilReported = (queues: string) =>
      eventuallyWithBackoff(async () => {
        const failures = await withRedis(world.redis, readStartFailures);
        const renewed = failures.filter(({ since }) => since > killedAt).map(({ queue }) => queue);
        expect(renewed.sort().join()).toBe(queues);
      });
    await untilReported('current,invalid,legacy');
    await rabbit.open();
    await Promise.all(['current', 'legacy'].map(expectTaskToRun));
    await untilReported('invalid');
    expect(await statusOf(unpublished)).toBe('not_published');
    for (const { id } of published) await n8n.api.deactivate(id);
  });

  test('after n8n has started once without the package, the published version of a workflow starts when the package is back', async () => {
    const { n8n, credentials } = world;
    const workflow = await publish(n8n, worker(triggerNode(credentials, 'published'), 'restored'));
    const { nodes } = worker(triggerNode(credentials, 'draft'), 'restored');
    await n8n.api.updateWorkflow(workflow.id, { nodes });
    await hidePackage(true);
    await n8n.restartMain();
    await eventuallyWithBackoff(async () => expect(await statusOf(workflow)).toBe('failed'));
    await hidePackage(false);
    await n8n.restartMain();
    await expectTaskToRun('published');
  });
});

describe('the monitor', () => {
  /** Fault-injection proxies that carry all of the package's connections to RabbitMQ and Redis. */
  let proxies: FaultProxy[];
  let credentials: Credentials;
  beforeAll(async () => {
    const { n8n, broker, redisServer } = world;
    const ports = [broker.port, redisServer.port];
    proxies = await Promise.all(ports.map((port) => startFaultProxy({ port })));
    const [toBroker, toRedis] = proxies;
    const hosts = `127.0.0.1:${toBroker?.port}`;
    credentials = {
      agentSwarmApi: await n8n.api.createCredential(
        world.swarmDraft({ hosts }, { port: toRedis?.port }),
      ),
    };
  });
  afterAll(async () => {
    await Promise.all(proxies?.map((proxy) => proxy.stop()) ?? []);
  });

  const monitorNode = (parameters: object) => ({
    name: 'Monitor',
    type: 'n8n-nodes-agent-swarm.agentSwarmMonitorTrigger',
    typeVersion: NEWEST_VERSION,
    parameters: {
      ...parameters,
      options: { alertAfterSeconds: 1, resolveAfterSeconds: 1, checkIntervalSeconds: 1 },
    },
    credentials,
  });

  /** Publishes a monitor that posts each alert to the test's HTTP server, under a key such as `firing.no_consumers`. */
  async function publishMonitor(watch: string[], queues = ''): Promise<SavedWorkflow> {
    const effect = effectNode(world.witness);
    const url = `=${world.witness.url}/effects/{{ $json.status }}.{{ $json.alert }}`;
    const report = { ...effect, parameters: { ...effect.parameters, url } };
    return await publish(world.n8n, chain('monitor', [monitorNode({ watch, queues }), report]));
  }

  const publishConsumer = (queue: string) =>
    publish(world.n8n, chain(queue, [triggerNode(credentials, queue), effectNode(world.witness)]));

  const reported = (...keys: string[]) =>
    world.witness.waitFor(({ counts }) => keys.every((key) => counts().has(key)));

  const timesOf = (...keys: string[]) => keys.map((key) => world.witness.counts().get(key));

  /**
   * Waits until the monitor has no alert events left pending in Redis. A pending event would be reported again after a
   * crash.
   */
  const confirmed = ({ id }: SavedWorkflow) =>
    eventually(async () => {
      const { keys } = world;
      const hash = await keys.hash(`${keys.prefix}:1:{monitor|${id}/node-0}:alerts`);
      expect(hash).toHaveProperty('checked');
      expect(Object.keys(hash).filter((field) => field.startsWith('event:'))).toEqual([]);
    });

  test('a test execution of the monitor shows the current alerts, or that there are none', async () => {
    const { api } = world.n8n;
    const alertsOf = async (parameters: object) => {
      const end = { name: 'End', type: 'n8n-nodes-base.noOp', typeVersion: 1, parameters: {} };
      const { id } = await api.createWorkflow(chain('by hand', [monitorNode(parameters), end]));
      const { executionId } = await api.runManually(id, 'Monitor');
      const { data } = await api.executionEnd(String(executionId));
      return data?.resultData.runData.Monitor?.[0]?.data?.main?.[0]?.map(({ json }) => json);
    };
    expect(await alertsOf({ watch: ['no_consumers'], queues: 'nobody' })).toMatchObject([
      { alert: 'no_consumers', status: 'firing', name: 'nobody' },
    ]);
    expect(await alertsOf({ watch: ['redis_unavailable'] })).toMatchObject([
      { alert: 'none', text: expect.stringMatching(/^No problems/) },
    ]);
  });

  test('an alert that fired before n8n was killed does not fire again after the restart, and its resolution is reported', async () => {
    const { n8n } = world;
    const monitor = await publishMonitor(['no_consumers'], 'orphan');
    await reported('firing.no_consumers');
    await confirmed(monitor);
    await n8n.kill('main');
    await n8n.restartMain();
    await publishConsumer('orphan');
    await reported('resolved.no_consumers');
    expect(timesOf('firing.no_consumers', 'resolved.no_consumers')).toEqual([1, 1]);
    await n8n.api.deactivate(monitor.id);
  });

  test('if n8n restarts while RabbitMQ and Redis are down, it resumes consuming when they recover, and reports each outage once', async () => {
    const { n8n, plain } = world;
    await publishConsumer('patient');
    const outages = ['rabbitmq_unavailable', 'redis_unavailable'];
    const monitor = await publishMonitor(outages);
    for (const [index, outage] of outages.entries()) {
      await confirmed(monitor);
      await proxies[index]?.close();
      proxies[index]?.cut();
      await reported(`firing.${outage}`);
    }
    await n8n.restartMain();
    await plain.waitForConsumers('patient', 0);
    await Promise.all(proxies.map((proxy) => proxy.open()));
    await plain.publish('patient', { task_id: 'after', intent: 'x' });
    const events = outages.flatMap((outage) => [`firing.${outage}`, `resolved.${outage}`]);
    await reported('after', ...events);
    expect(timesOf('after', ...events)).toEqual([1, 1, 1, 1, 1]);
  });
});
