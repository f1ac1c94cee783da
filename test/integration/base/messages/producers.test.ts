import { gzipSync } from 'node:zlib';

import { browse } from '../../../../src/engine/deadLetters/browse';
import { failingRuns, SOON } from '../../../support/engine/failingRuns';
import { connectRaw, int64, table } from '../../../support/clients/rawMessages';
import {
  NO_RETRY,
  useServers,
  type RunningConsumer,
  type World,
} from '../../../support/engine/world';
import { queueOf, replayed } from '../../../support/engine/deadLetters';

/**
 * These tests use a plain AMQP client to send messages like those of third-party producers that know nothing about this
 * package.
 */
const world = useServers({ per: 'file' });

type Properties = Parameters<World['plain']['publish']>[2];
type Settings = Parameters<World['consume']>[0];

const consumers = new Map<string, Promise<RunningConsumer & { readonly queue: string }>>();

/** Returns a consumer with these settings on a dedicated queue. Tests with equal settings share the consumer. */
async function consumerOf(settings: Settings) {
  const name = JSON.stringify(settings);
  const queue = `queue-${consumers.size}`;
  const known = consumers.get(name);
  if (known) return await known;
  const started = world.consume({ ...settings, queue }).then((one) => ({ ...one, queue }));
  consumers.set(name, started);
  return await started;
}

async function deliver(body: unknown, properties: Properties, settings: Settings) {
  const { queue, host, happened, settled } = await consumerOf(settings);
  const before = happened.filter(({ name }) => name === 'settled').length;
  const runs = host.runs.length;
  await world.plain.publish(queue, body, properties);
  const result = (await settled(before + 1))[before]?.result;
  return { queue, result, item: host.runs[runs]?.items[0] };
}

/** Publishes a message and returns the item that the workflow receives. */
async function itemOf(body: unknown, properties: Properties = {}, settings: Settings = {}) {
  const { item, result } = await deliver(body, properties, settings);
  expect(result).toEqual({ kind: 'done' });
  return item;
}

/** Publishes a message that must be dead-lettered without running, and returns the failure as `reason: message`. */
async function refusalOf(body: unknown, properties: Properties = {}, settings: Settings = {}) {
  const { queue, item } = await deliver(body, properties, settings);
  expect(item).toBeUndefined();
  const [deadLetter] = await world.plain.take(`${queue}.dead`, 1);
  const failure = String(deadLetter?.headers['x-swarm-failure']);
  const { reason, message } = JSON.parse(failure) as { reason: string; message: string };
  return `${reason}: ${message}`;
}

let tasks = 0;
/** Builds a task body with a unique ID. */
const task = (more: object = {}) => ({ task_id: `t${(tasks += 1)}`, intent: 'sync', ...more });

describe('a task from a third-party producer', () => {
  test('may have a numeric ID, including a 64-bit integer', async () => {
    for (const id of ['42', '7091800003790954036', '7091800003790954037']) {
      const item = await itemOf(`{"task_id": ${id}, "intent": "sync"}`);
      expect(item).toMatchObject({ task_id: id });
    }
  });

  test.each([
    ['2030-01-31T12:00:00', '2030-01-31T12:00:00Z'],
    ['2030-01-31T12:00:00+0000', '2030-01-31T12:00:00+00:00'],
    ['2030-01-31 12:00:00.123456', '2030-01-31T12:00:00.123456Z'],
    [1896091200, '2030-01-31T12:00:00.000Z'],
  ])('may have the deadline %s, which is read as %s', async (deadline, read) => {
    expect(await itemOf(task({ deadline }))).toMatchObject({ deadline: read });
  });

  test('may be large, but above Max Message Size it is dead-lettered with an error that names the setting', async () => {
    const large = task({ data: { text: 'x'.repeat(70_000) } });
    expect(await itemOf(large)).toMatchObject(large);
    expect(await refusalOf(large, {}, { message: { maxBytes: 65_536 } })).toMatch(
      /^too_large: .*Max Message Size in Agent Swarm Trigger allows 64 KiB/,
    );
  });

  test('may be gzipped, as long as its decompressed size is within Max Message Size', async () => {
    const properties = { contentEncoding: 'gzip' };
    const small = task();
    expect(await itemOf(gzipSync(JSON.stringify(small)), properties)).toMatchObject(small);
    const bomb = gzipSync(JSON.stringify(task({ data: { text: 'x'.repeat(10_000_000) } })));
    expect(await refusalOf(bomb, properties)).toMatch(/before decompression; Max Message Size/);
  });

  test('may be JSON that was encoded twice', async () => {
    const sent = task();
    expect(await itemOf(JSON.stringify(JSON.stringify(sent)))).toMatchObject(sent);
  });

  test.each([0, 2])(
    'runs even if its AMQP expiration is 0, on a trigger with %i fair queues',
    async (lanes) => {
      const sent = task();
      expect(await itemOf(sent, { expiration: '0' }, { lanes })).toMatchObject(sent);
    },
  );

  test('may have headers of any type, and a numeric idempotency key is treated as a string', async () => {
    const headers = {
      'x-idempotency-key': 7,
      'x-swarm-first-seen': { toString: 1 },
      'x-swarm-fingerprint': true,
      'x-swarm-claims': 5,
      list: [1, 'two', { three: 3 }],
      bytes: Buffer.from([0, 255]),
      decimal: { '!': 'decimal', value: { digits: 12, places: 1 } },
      nothing: null,
    };
    const sent = task();
    await itemOf(sent, { headers });
    const { result } = await deliver(sent, { headers: { 'x-idempotency-key': '7' } }, {});
    expect(result).toEqual({ kind: 'dropped', state: 'done' });
  });

  test('is dead-lettered if its x-idempotency-key header is neither a string nor a number', async () => {
    const headers = { 'x-idempotency-key': { a: 1 } };
    expect(await refusalOf(task(), { headers })).toMatch(/^invalid_header: .*x-idempotency-key/);
  });

  test('keeps its numbers at full precision when a replay edits another field', async () => {
    const { settled } = await world.consume(NO_RETRY, failingRuns(1));
    const written = '{"task_id":"a","intent":"x","data":{"order":7091800003790954036,"sum":1.10}}';
    await world.plain.publish('work', written);
    await settled(1);
    await world.plain.declare('elsewhere');
    await replayed(world, { to: 'elsewhere', edit: { intent: 'sync' } });
    const message = await world.plain.channel.get('elsewhere', { noAck: true });
    expect(message && message.content.toString()).toBe(written.replace('"x"', '"sync"'));
  });

  test('is retried even if its AMQP timestamp is too large to be republished', async () => {
    const { settled } = await world.consume({ queue: 'raw', retry: SOON }, failingRuns(1));
    const raw = await connectRaw(world.vhostUrl);
    const latest = int64(2n ** 64n - 1n);
    const headers = table({ sent: ['T', latest] });
    raw.publish('raw', JSON.stringify(task()), { timestamp: latest, headers });
    expect((await settled(2)).map(({ result }) => result.kind)).toEqual(['retried', 'done']);
    await raw.close();
  });

  test('exposes its AMQP properties, headers, exchange and routing key in the workflow item, also on a retry', async () => {
    const settings = {
      topology: { queue: 'orders', exchange: { name: 'shop', bindings: [{}] } },
      retry: { ...SOON, attempts: 2 },
    };
    const { host, settled } = await world.consume({ queue: 'orders', ...settings }, failingRuns(1));
    await world.plain.publishTo('shop', 'order.created', task(), {
      replyTo: 'answers',
      correlationId: 'c1',
      type: 'order',
      appId: 'shop',
      priority: 3,
      timestamp: 1896091200,
      headers: {
        'x-customer': 'acme',
        pages: 3,
        'x-swarm-queue': 'forged',
        nested: { a: 1 },
        large: 'x'.repeat(5000),
      },
    });
    await settled(2);
    const message = {
      exchange: 'shop',
      routing_key: 'order.created',
      redelivered: false,
      reply_to: 'answers',
      correlation_id: 'c1',
      type: 'order',
      app_id: 'shop',
      priority: 3,
      timestamp: '2030-01-31T12:00:00.000Z',
      headers: { 'x-customer': 'acme', pages: 3 },
    };
    const seen = host.runs.map(({ items }) => items[0]?.swarm);
    expect(seen.map((swarm) => swarm?.message)).toEqual([message, message]);
    expect(seen.map((swarm) => swarm?.last_attempt)).toEqual([false, true]);
  });
});

describe('Message Format: Any', () => {
  const any = (message: object = {}) => ({ message: { format: 'any', ...message } }) as Settings;

  /**
   * Typical third-party messages. Each row has a label, the body, the AMQP properties, the trigger settings and the
   * expected item.
   */
  const foreign: [string, unknown, Properties, object, object][] = [
    [
      'a change event',
      { database: 'shop', table: 'orders', type: 'insert', data: { id: 1 } },
      {},
      { taskIdFrom: 'data.data.id', intent: 'sync' },
      { task_id: '1', intent: 'sync', data: { table: 'orders', data: { id: 1 } } },
    ],
    [
      'MassTransit',
      { messageId: '7d1e', messageType: ['urn:message:Shop:OrderPlaced'], message: { orderId: 7 } },
      { contentType: 'application/vnd.masstransit+json' },
      { taskIdFrom: 'data.messageId', intentFrom: 'data.messageType.0' },
      {
        task_id: '7d1e',
        intent: 'urn:message:Shop:OrderPlaced',
        data: { message: { orderId: 7 } },
      },
    ],
    [
      'Debezium',
      { schema: {}, payload: { op: 'u', before: null, after: { id: 9 }, source: { table: 't' } } },
      {},
      { taskIdFrom: 'data.payload.after.id', intentFrom: 'data.payload.op' },
      { task_id: '9', intent: 'u' },
    ],
    [
      'Celery',
      [[1, 2], {}, { callbacks: null }],
      { contentEncoding: 'utf-8', headers: { id: 'c-1', task: 'shop.add' }, correlationId: 'c-1' },
      { taskIdFrom: 'headers.id', intentFrom: 'headers.task' },
      { task_id: 'c-1', intent: 'shop.add', data: { body: [[1, 2], {}, { callbacks: null }] } },
    ],
    [
      'Spring',
      { id: 3 },
      { messageId: 's-1', headers: { __TypeId__: 'com.shop.Order' } },
      { intentFrom: 'headers.__TypeId__' },
      { task_id: 's-1', intent: 'com.shop.Order', data: { id: 3 } },
    ],
    [
      'Laravel',
      { uuid: 'l-1', displayName: 'App\\Jobs\\Ship', job: 'x', data: { command: 'O:1:"A":0:{}' } },
      {},
      { taskIdFrom: 'data.uuid', intentFrom: 'data.displayName' },
      { task_id: 'l-1', intent: 'App\\Jobs\\Ship' },
    ],
    [
      'a structured CloudEvent',
      { specversion: '1.0', id: 'e-1', type: 'order.created', source: '/shop', data: { id: 5 } },
      { contentType: 'application/cloudevents+json; charset=UTF-8' },
      { taskIdFrom: 'data.id', intentFrom: 'data.type' },
      { task_id: 'e-1', intent: 'order.created', data: { data: { id: 5 } } },
    ],
    [
      'a binary CloudEvent',
      { id: 5 },
      { headers: { 'cloudEvents:id': 'e-2', 'cloudEvents:type': 'order.created' } },
      { taskIdFrom: 'headers.cloudEvents:id', intentFrom: 'headers.cloudEvents:type' },
      { task_id: 'e-2', intent: 'order.created', data: { id: 5 } },
    ],
    [
      'plain text',
      'refresh now',
      { contentType: 'text/plain' },
      {},
      { data: { body: 'refresh now' } },
    ],
    ['an empty body', '', { messageId: 'm1' }, {}, { task_id: 'm1', intent: 'process', data: {} }],
    ['a byte order mark', '\uFEFF{"id":1}', {}, {}, { data: { id: 1 } }],
    [
      'latin1',
      Buffer.from('{"city":"Zürich"}', 'latin1'),
      { contentType: 'application/json; charset=ISO-8859-1' },
      {},
      { data: { city: 'Zürich' } },
    ],
    ['protobuf', Buffer.from([8, 150, 1, 255]), {}, {}, { data: { base64: 'CJYB/w==' } }],
  ];

  test.each(foreign)(
    'accepts a message (%s) that the Task format rejects',
    async (_name, body, properties, settings, item) => {
      expect(await itemOf(body, properties, any(settings))).toMatchObject(item);
      expect(await refusalOf(body, properties)).toMatch(
        /^(not_json|not_utf8|invalid_message): .*Message Format .* to Any/,
      );
    },
  );

  test('keeps the task ID on a retry, and also accepts tasks from Dispatch', async () => {
    const { host, settled } = await world.consume(
      { ...any(), queue: 'any', retry: SOON },
      failingRuns(1),
    );
    await world.plain.publish('any', { id: 1 }, { messageId: 'm1' });
    await settled(2);
    const seen = new Date().toISOString();
    const sent = task({ data: { n: 1 } });
    await world.publishSigned('any', sent, { 'x-swarm-first-seen': seen });
    await settled(3);
    expect(host.runs.map(({ items }) => items[0])).toMatchObject([
      { task_id: 'm1', data: { id: 1 } },
      { task_id: 'm1', data: { id: 1 }, swarm: { attempt: 2 } },
      sent,
    ]);
  });

  test('dead-letters a message that lacks the field in Task ID Path, and runs it once a replay adds the field', async () => {
    const settings = any({ taskIdFrom: 'data.id' });
    const options = { ...settings, ...NO_RETRY, queue: 'cities' };
    const dead = queueOf(world, 'cities.dead');
    const { host, settled } = await world.consume(options, failingRuns(1));
    await world.plain.publish('cities', { city: 'Bern' });
    await settled(1);
    const { deadLetters } = await browse(dead, {});
    expect(deadLetters[0]?.message).toMatch(/data\.id: correct Task ID Path/);
    await replayed(world, { edit: { id: 7 } }, dead);
    await settled(2);
    expect((await browse(dead, {})).deadLetters).toMatchObject([
      { task_id: '7', intent: 'process', key: '7', reason: 'execution_failed' },
    ]);
    await replayed(world, { edit: { city: 'Basel' } }, dead);
    await settled(3);
    expect(host.runs.at(-1)?.items[0]).toMatchObject({
      task_id: '7',
      data: { id: 7, city: 'Basel' },
    });
  });
});

describe('Data Schema', () => {
  const schema = {
    type: 'object',
    properties: { pages: { type: 'integer' }, language: { type: 'string', default: 'en' } },
    required: ['pages'],
  };

  test('dead-letters a task whose data does not match, with an error that names the field', async () => {
    expect(await refusalOf(task({ data: {} }), {}, { dataSchema: { schema } })).toBe(
      'invalid_data: the data does not match the Data Schema of Agent Swarm Trigger: "pages" is missing',
    );
  });

  test('can coerce types and fill in defaults without breaking deduplication', async () => {
    const settings = { dataSchema: { schema, clean: true } };
    const sent = task({ data: { pages: '3', more: 1 } });
    expect(await itemOf(sent, {}, settings)).toMatchObject({ data: { pages: 3, language: 'en' } });
    const { result } = await deliver(sent, {}, settings);
    expect(result).toEqual({ kind: 'dropped', state: 'done' });
  });
});
