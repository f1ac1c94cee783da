import type { IExecuteFunctions, IGetNodeParameterOptions } from 'n8n-workflow';

import { readTestItems } from '../../../nodes/AgentSwarmTrigger/testItems';
import { keepSamples } from '../../../nodes/lib/executions/samples';
import { atPath } from '../../../nodes/lib/forms/parameters';
import { DAY_MS } from '../../../src/base/core/time';
import { dispatch } from '../../../src/engine/dispatch/dispatch';
import type { DispatchRequest } from '../../../src/engine/dispatch/request';
import { storePayload } from '../../../src/engine/payloads/payloads';
import { withPublisher } from '../../../src/base/rabbitmq/publisher';
import { withRedisOf } from '../../../src/base/redis/client';
import { credentialForms } from '../../support/nodes/credentials';
import { freePort } from '../../support/process/freePort';
import { triggerParameters } from '../../support/nodes/nodeParameters';
import { NEWEST_VERSION } from '../../support/nodes/nodeVersions';
import { redisForm } from '../../support/servers/redisAddress';
import { useServers } from '../../support/engine/world';

const world = useServers({ per: 'file' });

interface Where {
  readonly project?: string | undefined;
  readonly workflow?: string;
  readonly instance?: string;
  readonly mode?: string;
  readonly rootMode?: string;
  readonly version?: number;
  readonly broker?: object;
  readonly redis?: object;
}

function contextOf(where: Where, parameters: object = {}, hints: string[] = []) {
  const { workflow = 'Leads', version: typeVersion = NEWEST_VERSION } = where;
  const hosts = world.broker.hosts.map(({ host, port }) => `${host}:${port}`).join(', ');
  const { agentSwarmApi } = credentialForms(
    { ...redisForm(world.redis), ...where.redis },
    { hosts, vhost: world.broker.vhost, ...where.broker },
  );
  return {
    additionalData: {
      projectId: 'project' in where ? where.project : 'sales',
      rootExecutionMode: where.rootMode,
    },
    getMode: () => where.mode ?? 'manual',
    getInstanceId: () => where.instance ?? 'n8n',
    getWorkflow: () => ({ id: workflow, name: workflow }),
    getNode: () => ({ name: 'Send', typeVersion, parameters, credentials: { agentSwarmApi: {} } }),
    getCredentials: () => Promise.resolve(agentSwarmApi),
    getNodeParameter: (
      path: string,
      _item: 0,
      otherwise: unknown,
      _how: IGetNodeParameterOptions,
    ) => atPath(parameters, path.split('.')) ?? otherwise,
    getExecutionCancelSignal: () => undefined,
    addExecutionHints: ({ message }: { message: string }) => hints.push(message),
  } as unknown as IExecuteFunctions;
}

const rows = (queue: string, count = 1, more: Partial<DispatchRequest> = {}): DispatchRequest[] =>
  Array.from({ length: count }, (_, row) => ({
    ...{ to: { kind: 'queue', queue }, intent: 'summarise', data: { row } },
    ...more,
  }));

const keep = (requests: DispatchRequest[], where: Where = {}) =>
  keepSamples(contextOf(where), requests, { sends: 'tasks' });

async function testTrigger(queue: string, form: object = {}, where: Where = {}) {
  const hints: string[] = [];
  const items = await readTestItems(
    contextOf(where, triggerParameters({ queue, itemShape: 'task', ...form }), hints),
  );
  return { items: items.map(({ json }) => json), data: items.map(({ json }) => json.data), hints };
}

const EXAMPLE = [{ text: 'This is an example task.' }];

describe('by default, the test of a trigger outputs the item itself', () => {
  const BY_DEFAULT = { itemShape: undefined };

  it('for a sample', async () => {
    await keep(rows('plain'));
    expect((await testTrigger('plain', BY_DEFAULT)).items).toEqual([{ row: 0 }]);
  });

  it.each([
    [
      { intent: 'buy', data: 1 },
      { intent: 'buy', data: 1 },
    ],
    [{ task_id: 'a', intent: 'b', data: { text: 'Hi' } }, { text: 'Hi' }],
    [{ task_id: 'a', intent: 'b', ref: 'c' }, { swarm: expect.objectContaining({ ref: 'c' }) }],
  ])('for the Test JSON %j', async (json, item) => {
    const form = { ...BY_DEFAULT, testData: 'json', testJson: JSON.stringify(json) };
    expect((await testTrigger('typed', form)).items).toEqual([item]);
  });
});

describe('a sample', () => {
  it.each([
    ['a task', {}],
    ['a conversation', { options: { conversationFrom: 'data.chat' } }],
    ['another message format', { messageFormat: 'any' }],
  ])('gives the same item as the dispatched message, for %s', async (queue, form) => {
    const withRedis = withRedisOf(world.redis);
    const { claim } = await withRedis((redis) => storePayload(redis, { kind: 'json', value: [1] }));
    const [request] = rows(queue, 1, {
      ...{ taskId: 'lead-1', ref: claim, tenant: 'acme', groupId: 'june', priority: 5 },
      ...{ headers: { kind: 'lead' }, data: { chat: 'ada', text: 'é'.repeat(100_000) } },
    }) as [DispatchRequest];
    await world.plain.declare(queue);
    await keep([request]);
    await withPublisher(world.broker, (publisher) =>
      dispatch({ count: 1, request: () => request, publisher, withRedis }),
    );
    const timeless = ({ items }: { items: object[] }) =>
      JSON.parse(JSON.stringify(items).replace(/"\d{4}-\d\d-\d\dT[^"]*"/g, '0')) as unknown;
    const sample = await testTrigger(queue, form);
    const message = await testTrigger(queue, { ...form, testData: 'message' });
    expect(sample.hints).toEqual([
      'Sample from a test of "Send" in workflow "Leads", just now. Test that node again to replace it.',
    ]);
    expect(message.hints).toEqual([]);
    expect(timeless(sample)).toEqual(timeless(message));
  });

  it("of a child has a group, its parent's tenant and the data that the sender's schema cleaned", async () => {
    const schema = { type: 'object', properties: { row: { type: 'string' } } };
    const work = { tenant: 'acme', dispatch: { dataSchema: { schema, clean: true } } };
    await keepSamples(contextOf({}), rows('children'), work);
    expect((await testTrigger('children')).items).toMatchObject([
      { task_id: 'test.0', tenant: 'acme', data: { row: '0' }, swarm: { group: 'test' } },
    ]);
  });

  it("fails the test if it does not match the trigger's schema", async () => {
    await keep(rows('strict'));
    const options = { dataSchema: '{"type": "object", "required": ["name"]}' };
    await expect(testTrigger('strict', { options })).rejects.toThrow(/^Sample cannot be run.*name/);
  });

  it('is shown without a connection to RabbitMQ, and expires after a day', async () => {
    await keep(rows('offline'));
    const broker = { hosts: `127.0.0.1:${await freePort()}` };
    expect((await testTrigger('offline', {}, { broker })).data).toEqual([{ row: 0 }]);
    const stored = (await world.keys.keys()).filter((key) => key.endsWith(':samples'));
    const ttls = await Promise.all(stored.map((key) => world.keys.client.pttl(key)));
    expect(new Set(ttls.map((ms) => Math.ceil(ms / DAY_MS)))).toEqual(new Set([1]));
  });

  it('is visible only to its queue, virtual host, project and n8n instance', async () => {
    await keep(rows('private'));
    await keep(rows('moved'), { broker: { vhost: 'another' } });
    expect((await testTrigger('private', {}, { workflow: 'Worker' })).data).toEqual([{ row: 0 }]);
    expect((await testTrigger('moved')).data).toEqual(EXAMPLE);
    for (const where of [{ project: 'support' }, { project: undefined }, { instance: 'other' }]) {
      expect((await testTrigger('private', {}, where)).data).toEqual(EXAMPLE);
    }
  });

  it('is visible only to its workflow if n8n does not name the project', async () => {
    const project = undefined;
    await keep(rows('unowned'), { project });
    expect((await testTrigger('unowned', {}, { project })).data).toEqual([{ row: 0 }]);
    expect((await testTrigger('unowned', {}, { project, workflow: 'B' })).data).toEqual(EXAMPLE);
  });

  it("for an exchange reaches only a trigger whose bindings match, and the latest test's wins", async () => {
    const to = { kind: 'exchange', exchange: 'events' } as const;
    await keep([...rows('', 20, { to }), { to, intent: 'mail.send', data: { mail: true } }]);
    const bound = (routingKeys: string) => ({ options: { exchange: 'events', routingKeys } });
    expect((await testTrigger('mails', bound('mail.*'))).data).toEqual([{ mail: true }]);
    expect((await testTrigger('mails', bound('sms.*'))).data).toEqual(EXAMPLE);
    await keep(rows('mails'));
    expect((await testTrigger('mails', bound('mail.*'))).data).toEqual([{ row: 0 }]);
  });
});

describe("a sender's test", () => {
  const batch = { prefetch: 50, options: { batchSize: 50 } };

  it('keeps ten valid items, of which the trigger returns one batch, until the next test', async () => {
    expect(await keep([...rows('list', 1, { intent: '' }), ...rows('list', 300)])).toContain(
      'list',
    );
    expect((await testTrigger('list')).data).toEqual([{ row: 0 }]);
    expect((await testTrigger('list', batch)).data).toEqual(rows('', 10).map(({ data }) => data));
    await keep(rows('list', 1, { data: { isNew: true } }));
    expect((await testTrigger('list', batch)).data).toEqual([{ isNew: true }]);
  });

  it("returns only the samples of the first sample's tenant as a batch", async () => {
    await keep(
      ['a', 'b', 'a'].flatMap((tenant, row) => rows('mixed', 1, { tenant, data: { row } })),
    );
    expect((await testTrigger('mixed', batch)).data).toEqual([{ row: 0 }, { row: 2 }]);
  });

  it('keeps at most 1 MiB for a queue', async () => {
    await keep(rows('large', 5, { data: { text: 'x'.repeat(400_000) } }));
    expect((await testTrigger('large', batch)).items).toHaveLength(2);
  });

  it('keeps samples in a sub-workflow, which a production execution does not', async () => {
    expect(await keep(rows('called'), { mode: 'integrated', rootMode: 'webhook' })).toEqual([]);
    expect((await testTrigger('called')).data).toEqual(EXAMPLE);
    await keep(rows('called'), { mode: 'integrated', rootMode: 'manual' });
    expect((await testTrigger('called')).data).toEqual([{ row: 0 }]);
  });

  it('does not fail while Redis is unavailable', async () => {
    const redis = { type: 'standalone', host: '127.0.0.1', port: await freePort() };
    expect(await keep(rows('down'), { redis })).toEqual([]);
  });
});

describe("a trigger's test without a sample", () => {
  it('returns an example and a warning if the queue does not exist, whatever the settings', async () => {
    const options = { dataSchema: '{"required": ["name"]}', conversationFrom: 'data.chat' };
    const { items, hints } = await testTrigger('unborn', { messageFormat: 'any', options });
    expect(items).toMatchObject([{ data: EXAMPLE[0], swarm: { test: true } }]);
    expect(hints).toEqual([expect.stringMatching(/^This item is only an example.*"unborn"/)]);
  });

  it('returns the next message if the queue exists', async () => {
    await world.plain.declare('filled');
    await world.plain.publish('filled', { task_id: 'real', intent: 'x' });
    expect((await testTrigger('filled')).items).toMatchObject([{ task_id: 'real' }]);
  });
});

test.each([
  ['node version 3', {}, { version: 3 }],
  ['Next Queue Message', { testData: 'message' }, {}],
])('a test with %s ignores samples, and fails for a missing queue', async (queue, form, where) => {
  await keep(rows(queue));
  await expect(testTrigger(queue, form, where)).rejects.toThrow(
    `Queue "${queue}" does not exist until the published trigger has started. To test without it, set Test Data to Custom JSON.`,
  );
});
