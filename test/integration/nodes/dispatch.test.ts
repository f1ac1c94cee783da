import type { IDataObject } from 'n8n-workflow';

import { redisForm } from '../../support/servers/redisAddress';
import { credentialForms } from '../../support/nodes/credentials';
import type { Ran, Task } from '../../support/nodes/nodeRunner';
import { useNodeRunner } from '../../support/nodes/useNodeRunner';
import { integrationServers } from '../../support/servers/integrationServers';
import { freePort } from '../../support/process/freePort';
import { startFaultProxy } from '../../support/network/faultProxy';
import { TEST_ITEM } from './taskOperations';

type Body = { task_id: string; ref?: string; data?: unknown };

describe('Dispatch', () => {
  const { world, n8n, broker } = useNodeRunner();
  beforeAll(() => world.plain.declare('work'));
  afterEach(async () => {
    await world.plain.drain('work');
  });

  const dispatch = (
    parameters: IDataObject,
    jsons: IDataObject[] = [{}],
    more: Partial<Task> = {},
  ): Promise<Ran> =>
    n8n.run({
      parameters: {
        resource: 'task',
        operation: 'dispatch',
        ...(parameters.destination === 'exchange' ? {} : { queue: 'work' }),
        intent: 'extract',
        data: '{}',
        ...parameters,
      },
      items: jsons.map((json) => ({ json })),
      ...more,
    });

  const bodies = async (queue: string, count: number): Promise<Body[]> =>
    (await world.plain.take(queue, count)).map(({ body }) => body as Body);

  it('coerces data to its schema, and does not send an item that fails validation', async () => {
    const schema = { properties: { page: { type: 'integer' } }, required: ['page'] };
    const { items } = await dispatch(
      {
        data: '={{ $json }}',
        options: { dataSchema: JSON.stringify(schema), cleanData: true },
      },
      [{ page: '3', more: 1 }, { pages: 3 }],
      { onError: 'continueRegularOutput' },
    );
    expect(items[1]?.json.error).toMatchObject({
      message: expect.stringMatching(/^Data does not match its schema: "page" is missing/),
    });
    expect(await bodies('work', 1)).toMatchObject([{ data: { page: 3 } }]);
    expect(await world.plain.depth('work')).toMatchObject({ ready: 0 });
  });

  it('sends one message per item, and returns its queue, key and IDs', async () => {
    const { status, items } = await dispatch(
      { ref: '={{ $json.ref }}', options: { taskId: '={{ $json.id }}', tenant: 'acme' } },
      [
        { id: 1, ref: 'pg:documents/1' },
        { id: 2, ref: 'pg:documents/2' },
      ],
    );
    expect(status).toBe('success');
    expect(items).toMatchObject([
      { json: { task_id: '1', queue: 'work' }, pairedItem: { item: 0 } },
      { json: { task_id: '2', queue: 'work' }, pairedItem: { item: 1 } },
    ]);
    const messages = await world.plain.take('work', 2);
    expect(messages.map(({ body }) => body)).toEqual([
      { task_id: '1', intent: 'extract', ref: 'pg:documents/1', tenant: 'acme' },
      { task_id: '2', intent: 'extract', ref: 'pg:documents/2', tenant: 'acme' },
    ]);
    expect(messages.map(({ headers }) => headers['x-idempotency-key'])).toEqual(
      items.map(({ json }) => json.key),
    );
    expect(messages.map(({ properties }) => properties.messageId as string)).toEqual(
      items.map(({ json }) => json.message_id),
    );
  });

  it.each([
    ['from the list', { mode: 'list', value: 'work', cachedResultName: 'work' }],
    ['by name', { mode: 'name', value: 'work' }],
    ['by an expression in the field', { mode: 'name', value: '={{ $json.queue }}' }],
    ['by an expression that n8n computes', { mode: 'name', value: '={{ "wo" + "rk" }}' }],
  ])('sends to a queue that was chosen %s', async (_how, chosen) => {
    const { items, error } = await dispatch({ queue: { __rl: true, ...chosen } }, [
      { queue: 'work' },
    ]);
    expect(error).toBeUndefined();
    expect(items[0]?.json).toMatchObject({ queue: 'work' });
    expect(await bodies('work', 1)).toHaveLength(1);
  });

  it('accepts a queue that an older workflow stores as a plain string instead of a resource locator', async () => {
    const { items } = await dispatch({ queue: '={{ $json.queue }}' }, [{ queue: 'work' }]);
    expect(items[0]?.json).toMatchObject({ queue: 'work' });
    expect(await bodies('work', 1)).toHaveLength(1);
  });

  it('sends all task fields, with their expressions evaluated', async () => {
    const { error, items } = await dispatch(
      {
        intent: '={{ "ext" + "ract" }}',
        ref: '=pg:{{ $json.id }}',
        data: '={{ { page: $json.page, nested: [1, null] } }}',
        options: {
          deadline: '={{ $now.plus(1, "hour") }}',
          estimate: '{"requests": 2, "input_tokens": 900}',
          groupId: 'g1',
          headers: '={"kind": "{{ $json.kind }}", "pages": 3, "urgent": true}',
          priority: '={{ $json.priority }}',
          traceparent: `00-${'a'.repeat(32)}-${'b'.repeat(16)}-01`,
        },
      },
      [{ id: 7, page: 3, kind: 'invoice', priority: '5' }],
    );
    expect(error).toBeUndefined();
    const [message] = await world.plain.take('work', 1);
    expect(message?.body).toEqual({
      task_id: items[0]?.json.task_id,
      intent: 'extract',
      ref: 'pg:7',
      group_id: 'g1',
      deadline: expect.stringMatching(/^\d{4}-\d\d-\d\dT.*(Z|[+-]\d\d:\d\d)$/),
      estimate: { requests: 2, input_tokens: 900 },
      data: { page: 3, nested: [1, null] },
    });
    expect(message?.properties).toMatchObject({
      priority: 5,
      correlationId: 'g1',
      type: 'extract',
    });
    expect(message?.headers).toMatchObject({
      kind: 'invoice',
      pages: 3,
      urgent: true,
      'x-swarm-version': 1,
      'x-idempotency-key': items[0]?.json.key,
      'x-swarm-rights': '[]',
      'x-swarm-signature': expect.any(String),
    });
  });

  it('sends the input item as the task data by default', async () => {
    const { error } = await n8n.run({
      parameters: { resource: 'task', operation: 'dispatch', queue: 'work' },
      items: [{ json: { page: 3, ...TEST_ITEM.json } }],
    });
    expect(error).toBeUndefined();
    expect(await bodies('work', 1)).toMatchObject([{ intent: 'process', data: { page: 3 } }]);
  });

  it('Fan Out counts its children but sends none in a test execution', async () => {
    const { items } = await dispatch(
      { operation: 'fanOut', queue: 'work', childrenFrom: 'list', children: '["a", "b"]' },
      [TEST_ITEM.json],
    );
    const sent = { published: 0, failed: 0, known: false };
    expect(items[0]?.json).toEqual({ group_id: 'test', children: 2, ...sent, test: true });
    expect(await world.plain.depth('work')).toMatchObject({ ready: 0 });
  });

  it('fails with a hint if the queue does not exist', async () => {
    const { status, error } = await dispatch({ queue: 'nowhere' });
    expect(status).toBe('error');
    expect(error).toMatchObject({
      message: expect.stringMatching(/^Queue "nowhere" does not exist/),
      description: expect.stringContaining('creates the queue'),
      itemIndex: 0,
    });
  });

  it('fails only the items addressed to a missing exchange, and reports how many were sent', async () => {
    const jsons = Array.from({ length: 20 }, (_, index) => ({
      to: index % 4 === 3 ? 'exchange' : 'queue',
    }));
    const { error } = await dispatch(
      { destination: '={{ $json.to }}', queue: 'work', exchange: 'missing' },
      jsons,
    );
    expect(error?.message).toBe(
      '5 of 20 items failed, 15 were dispatched. The first, item 3: The exchange "missing" does not exist.',
    );
    expect(error?.description).toContain('Failed items: 3, 7, 11, 15, 19.');
    expect(await bodies('work', 15)).toHaveLength(15);
  });

  it.each<[string, IDataObject, IDataObject]>([
    ['Ref has an expression that returned nothing for this item', { ref: '={{ $json.bad }}' }, {}],
    ['Ref is an object or a list, not text', { ref: '={{ $json.bad }}' }, { bad: {} }],
    ['Data is not JSON', { data: '={{ $json.bad }}' }, { bad: '{x' }],
    ['Priority is above 255', { options: { priority: '={{ $json.bad }}' } }, { bad: 300 }],
    [
      'Headers contains "x-swarm-attempt", which is reserved',
      { options: { headers: '={{ $json.bad }}' } },
      { bad: { 'x-swarm-attempt': 1 } },
    ],
  ])('fails only the invalid item, with the error: %s', async (problem, parameters, bad) => {
    const good = { bad: fitFor(problem) };
    const { items } = await dispatch(parameters, [good, bad, good], {
      onError: 'continueRegularOutput',
    });
    expect(items.map(({ pairedItem }) => pairedItem)).toMatchObject(
      [0, 1, 2].map((item) => ({ item })),
    );
    const [field = ''] = problem.split(' ');
    expect(items[1]?.json).toMatchObject({
      error: {
        message: expect.stringContaining(problem),
        code: 'invalid_input',
        field,
        hint: expect.stringMatching(/\.$/),
      },
    });
    expect(await bodies('work', 2)).toHaveLength(2);
    expect((await world.plain.depth('work')).ready).toBe(0);
  });

  it('sends failed items to the error output', async () => {
    const { status, items, errors } = await dispatch(
      { ref: '={{ $json.ref }}' },
      [{ ref: 'a' }, { ref: {} }, { ref: 'c' }],
      { onError: 'continueErrorOutput' },
    );
    expect(status).toBe('success');
    expect(items.map(({ pairedItem }) => pairedItem)).toEqual([{ item: 0 }, { item: 2 }]);
    expect(errors).toMatchObject([
      {
        json: { error: { message: 'Ref is an object or a list, not text' } },
        pairedItem: { item: 1 },
      },
    ]);
  });

  it('derives a separate, repeatable key for each of two identical items, from node version 2 on', async () => {
    const keys = async (parameters: IDataObject, typeVersion: number) => {
      const rows = [{ article: 'tea' }, { article: 'tea' }];
      const { items } = await dispatch({ data: '={{ $json }}', ...parameters }, rows, {
        typeVersion,
      });
      return items.map(({ json }) => json.key);
    };
    const [first, second] = await keys({}, 2);
    expect(second).not.toBe(first);
    expect(await keys({}, 2)).toEqual([first, second]);
    expect(await keys({ runEqualItems: true }, 1)).toEqual([first, second]);
    expect(await keys({}, 1)).toEqual([first, first]);
  });

  it('keeps two items with the same ID but different data, even when deduplicating by task ID', async () => {
    const duplicates = async (data: string) => {
      const taskId = '={{ $json.id }}';
      const { items } = await dispatch(
        { ref: '=pg:documents/{{ $json.id }}', data, deduplicateBy: 'task_id', taskId },
        [
          { id: '7', words: 100 },
          { id: '7', words: 101 },
        ],
      );
      return items.map(({ json }) => json.duplicate);
    };
    expect(await duplicates('{}')).toEqual([undefined, true]);
    expect(await duplicates('={{ $json }}')).toEqual([undefined, undefined]);
  });

  it('stores a copy of large data in Redis, where Payload: Load finds it', async () => {
    const data = { text: 'ä'.repeat(40_000) };
    const { items } = await dispatch({ data: '={{ $json }}', options: { ttlHours: 1 } }, [data]);
    const claim = items[0]?.json.claim as string;
    const [message] = await world.plain.take('work', 1);
    expect(message?.body).toMatchObject({ data });
    expect(message?.headers['x-swarm-claims']).toBe(claim);
    const loaded = await n8n.run({
      parameters: { resource: 'payload', operation: 'load', claim },
      items: [{ json: {} }],
    });
    expect(loaded.items[0]?.json).toMatchObject({ found: true, payload: data });
    const key = (await world.keys.keys()).find((name) => name.endsWith(':claim'));
    const left = await world.keys.client.pttl(key as string);
    expect(left).toBeLessThanOrEqual(3_600_000);
    expect(left).toBeGreaterThan(3_500_000);
  });

  it('in version 2.1, sends small data without a Redis credential, and asks for the credential for large data', async () => {
    const withoutRedis = { typeVersion: 2.1, credentials: { agentSwarmRabbitMqApi: broker } };
    const small = await dispatch({ data: '{"page": 3}' }, [{}], withoutRedis);
    expect(small.error).toBeUndefined();
    const large = await dispatch(
      { data: '={{ $json }}' },
      [{ text: 'x'.repeat(70_000) }],
      withoutRedis,
    );
    expect(large.error?.message).toMatch(/^Data results in a message of \d+ bytes/);
    expect(large.error?.description).toContain('Agent Swarm Redis credential');
  });

  it.each([
    [2.1, 2],
    [3, 1],
  ])(
    'in version %d, dispatching for the tenants "acme " and "acme" creates %d task(s) for "acme"',
    async (typeVersion, keys) => {
      const parameters = {
        ref: 'a',
        runEqualItems: false,
        options: { tenant: '={{ $json.tenant }}' },
      };
      const { items } = await dispatch(parameters, [{ tenant: 'acme ' }, { tenant: 'acme' }], {
        typeVersion,
      });
      expect(new Set(items.map(({ json }) => json.key)).size).toBe(keys);
      expect(await bodies('work', keys)).toMatchObject(Array(keys).fill({ tenant: 'acme' }));
    },
  );

  it('reports an out-of-range option by its label in the form', async () => {
    const { error } = await dispatch({ options: { offloadAboveKib: 100 } }, [{}], {
      typeVersion: 2.1,
    });
    expect(error?.message).toMatch(/^Offload Data Above \(KiB\) is above/);
  });

  it('fails with an error that includes the address if RabbitMQ is unreachable', async () => {
    const hosts = `127.0.0.1:${await freePort()}`;
    const credentials = credentialForms(redisForm(world.redis), { hosts });
    const { error } = await dispatch({}, [{}, {}], { credentials });
    // n8n replaces some error messages with generic text, so check that the address survives.
    expect(error?.message).toContain(hosts);
    const { items } = await dispatch({}, [{}, {}], {
      credentials,
      onError: 'continueRegularOutput',
    });
    expect(items).toMatchObject([
      { json: { error: { code: 'unreachable' } }, pairedItem: { item: 0 } },
      { json: { error: { code: 'unreachable' } }, pairedItem: { item: 1 } },
    ]);
  });

  it('shares one connection between executions, and reconnects after losing it', async () => {
    const proxy = await startFaultProxy({ port: integrationServers().broker.port });
    const through = {
      credentials: credentialForms(redisForm(world.redis), {
        ...broker,
        hosts: `127.0.0.1:${proxy.port}`,
      }),
    };
    try {
      await Promise.all([1, 2, 3].map(() => dispatch({}, [{}], through)));
      await dispatch({}, [{}], through);
      expect(proxy.connections()).toBe(1);
      proxy.cut();
      const { error } = await dispatch({}, [{}], through);
      expect(error).toBeUndefined();
      expect(proxy.connections()).toBe(1);
    } finally {
      await proxy.stop();
    }
  });
});

/** Returns a valid value for the field that the error message `problem` is about. */
function fitFor(problem: string): IDataObject[string] {
  if (problem.startsWith('Priority')) return 1;
  if (problem.startsWith('Headers')) return { kind: 'x' };
  return problem.startsWith('Data') ? { page: 1 } : 'fine';
}
