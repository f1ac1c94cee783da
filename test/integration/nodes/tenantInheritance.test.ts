import type { IDataObject } from 'n8n-workflow';

import { type DeliveryItem, sha256, takeGroup, withRedis } from '../../../src';
import { HEADER } from '../../../src/base/domain/names';
import { tokenOf, writeToken } from '../../../src/base/redis/deliveryToken';
import type { Task } from '../../support/nodes/nodeRunner';
import { itemsOf } from '../../support/engine/engineClient';
import { useNodeRunner } from '../../support/nodes/useNodeRunner';
import { consumeWith, fanOutFrom, liveToken, SUCCEEDED } from '../../support/engine/groups';
import { until } from '../../support/time/until';

const { world, n8n } = useNodeRunner();

const FAN_OUT = { resource: 'task', operation: 'fanOut' };
const LIST = { childrenFrom: 'list', children: '["a"]' };

/** Starts one execution with a batch of parent tasks, one per tenant, and a consumer for their children. */
async function startParents(name: string, tenants: readonly (string | undefined)[]) {
  const queue = `${name}.children`;
  const children = await consumeWith(world, queue, () => Promise.resolve(SUCCEEDED));
  const batch = { batchSize: tenants.length, batchWaitMs: tenants.length > 1 ? 30_000 : 0 };
  const { host } = await consumeWith(world, name, () => Promise.resolve(undefined), batch);
  for (const [at, tenant] of tenants.entries()) {
    await world.plain.publish(name, { task_id: `${at}`, intent: 'plan', tenant });
  }
  await host.started(1);
  const parents = itemsOf(host);
  return {
    host,
    parents,
    run: (parameters: IDataObject, more: Partial<Task> = {}) =>
      n8n.run({
        items: parents.map((json) => ({ json: json as unknown as IDataObject })),
        parameters: { queue, ...parameters },
        between: 'test.replace',
        ...more,
      }),
    async tenantsOfChildren(count: number) {
      await children.host.started(count);
      const pair = ({ swarm, tenant }: DeliveryItem) => [swarm.parent, tenant];
      return itemsOf(children.host).map(pair).sort();
    },
  };
}

test.each<[string, IDataObject, Partial<Task>]>([
  ['Fan Out 1', FAN_OUT, { typeVersion: 1 }],
  ['Fan Out 3 with a list', { ...FAN_OUT, ...LIST }, { typeVersion: 3 }],
  ['the newest Fan Out with a list', { ...FAN_OUT, ...LIST }, {}],
  ['Run in Parallel 2 with a list', LIST, { node: 'runInParallel', typeVersion: 2 }],
  ['Run in Parallel 3', {}, { node: 'runInParallel', typeVersion: 3 }],
  ['the newest Run in Parallel', {}, { node: 'runInParallel' }],
])(
  'in a batch of parent tasks, %s gives each child task the tenant of its own parent',
  async (name, parameters, more) => {
    const { run, tenantsOfChildren } = await startParents(name, ['acme', undefined, 'beta']);
    await run(parameters, more);
    expect(await tenantsOfChildren(3)).toEqual([
      ['0', 'acme'],
      ['1', null],
      ['2', 'beta'],
    ]);
  },
);

test.each<[string, IDataObject, Partial<Task>, string]>([
  ['as a tool', {}, { asTool: true }, 'acme'],
  ['with the option Tenant', { options: { tenant: 'other' } }, {}, 'other'],
  ['with a space after Tenant', { options: { tenant: 'other ' } }, {}, 'other'],
  ['with a blank Tenant', { options: { tenant: ' ' } }, {}, 'acme'],
  ['with an empty expression in Tenant', { options: { tenant: '={{ "" }}' } }, {}, 'acme'],
])(
  'Fan Out %s gives its children and its join task the correct tenant',
  async (name, form, more, tenant) => {
    const { host, run, tenantsOfChildren } = await startParents(name, ['acme']);
    await run({ ...FAN_OUT, ...LIST, ...form }, more);
    expect(await tenantsOfChildren(1)).toEqual([['0', tenant]]);
    await host.started(2);
    expect(itemsOf(host)[1]).toMatchObject({ intent: 'join', tenant });
  },
);

test('children inherit the tenant even if Fan Out runs in another execution that has only the delivery token', async () => {
  const { parents, run, tenantsOfChildren } = await startParents('elsewhere', ['acme']);
  const options = { delivery: parents[0]?.swarm.delivery };
  await run({ ...FAN_OUT, ...LIST, options }, { items: [{ json: {} }], startedBy: 'test.webhook' });
  expect(await tenantsOfChildren(1)).toEqual([['0', 'acme']]);
});

test("inheriting a tenant does not change a fan-out's hash, so the hash stays compatible with release 1.1", async () => {
  const { parents, run } = await startParents('retried', ['acme']);
  const attempt = (execution: string) =>
    until('The results', async () => {
      const ran = await run(LIST, { node: 'runInParallel', typeVersion: 2.1, execution });
      return ran.status === 'success' && ran;
    });
  const { items } = await attempt('first');
  const plan = await withRedis(world.redis, (redis) =>
    takeGroup(redis, items[0]?.json.group_id as string, { execution: '1', node: 'n' }),
  );
  const child = { intent: 'process', ref: 'a', to: { kind: 'queue', queue: 'retried.children' } };
  expect([parents[0]?.tenant, plan?.asked?.[1]]).toEqual(['acme', sha256(JSON.stringify([child]))]);
  expect((await attempt('second')).hints.join()).not.toContain('earlier attempt');
});

test('children inherit the tenant from the item if the delivery token comes from release 1.1 and has no tenant', async () => {
  const { parents, run, tenantsOfChildren } = await startParents('upgraded', ['acme']);
  const { queueId, fingerprint, ...lease } = liveToken(parents[0] as DeliveryItem);
  const token = writeToken(tokenOf(queueId, lease, fingerprint));
  const swarm = { delivery: (await world.signer()).signText(token) };
  await run(FAN_OUT, { items: [{ json: { tenant: 'acme', swarm } }] });
  expect(await tenantsOfChildren(1)).toEqual([['0', 'acme']]);
});

test.each([
  ['a tenant from the routing key', {}, 'by key', 'routed'],
  ["a client's fixed tenant", { [HEADER.fixedTenant]: [1] }, 'acme', 'acme'],
])(
  'child tasks sent directly to a queue inherit %s when Tenant Source is set to Routing Key',
  async (name, headers, tenant, throughExchange) => {
    const queue = tenant === 'acme' ? 'fixed' : tenant;
    const options = { tenantFrom: 'routing_key' } as const;
    const idle = () => Promise.resolve(undefined);
    const parents = await consumeWith(world, queue, idle, options);
    const { host } = await consumeWith(world, name, idle, {
      ...options,
      topology: { queue: name, exchange: { name, bindings: [{ routingKey: 'routed' }] } },
    });
    await world.publishSigned(queue, { task_id: 'a', intent: 'plan', tenant: 'acme' }, headers);
    await parents.host.started(1);
    await fanOutFrom(world, itemsOf(parents.host)[0], {
      count: 1,
      request: () => ({ to: { kind: 'queue', queue: name }, intent: 'direct' }),
    });
    await host.started(1);
    await fanOutFrom(world, itemsOf(host)[0], {
      count: 1,
      request: () => ({ to: { kind: 'exchange', exchange: name }, intent: 'routed' }),
    });
    await host.started(2);
    host.runs[1]?.end(SUCCEEDED);
    await host.started(3);
    expect(itemsOf(host).map((item) => [item.intent, item.tenant])).toEqual([
      ['direct', tenant],
      ['routed', throughExchange],
      ['join', tenant],
    ]);
  },
);

test.each([
  ['an ordinary', 'queue', 'acme', {}],
  ['an ordinary', 'exchange', 'review', {}],
  ["a client's fixed", 'queue', 'acme', { [HEADER.fixedTenant]: [1] }],
  ["a client's fixed", 'exchange', 'acme', { [HEADER.fixedTenant]: [1] }],
])(
  'when routing keys set the tenant, a task with %s tenant is handed off to another %s and arrives with the tenant "%s"',
  async (kind, destination, tenant, headers) => {
    const name = `${kind} ${destination}`;
    const idle = () => Promise.resolve(undefined);
    const first = await consumeWith(world, `before ${name}`, idle);
    const { host } = await consumeWith(world, name, idle, {
      tenantFrom: 'routing_key',
      topology: { queue: name, exchange: { name, bindings: [{ routingKey: 'review' }] } },
    });
    await world.publishSigned(
      `before ${name}`,
      { task_id: 'a', intent: 'review', tenant: 'acme' },
      headers,
    );
    await first.host.started(1);
    await n8n.run({
      items: itemsOf(first.host).map((json) => ({ json: json as unknown as IDataObject })),
      parameters: { resource: 'task', operation: 'handOff', destination, [destination]: name },
    });
    await host.started(1);
    expect(itemsOf(host).map((item) => item.tenant)).toEqual([tenant]);
  },
);

test.each<[string, IDataObject, Partial<Task>, (string | null)[]]>([
  ['4 inherits the tenant of each task', {}, {}, [null, 'acme', 'beta']],
  ['4 prefers its option', { options: { tenant: 'own' } }, {}, ['own', 'own', 'own']],
  ['3 inherits no tenant', {}, { typeVersion: 3 }, [null, null, null]],
])('in a batch of tasks, Dispatch %s', async (name, form, more, tenants) => {
  const { run, tenantsOfChildren } = await startParents(name, ['acme', undefined, 'beta']);
  await run({ resource: 'task', operation: 'dispatch', ...form }, more);
  expect(await tenantsOfChildren(3)).toEqual(tenants.map((tenant) => [undefined, tenant]));
});
