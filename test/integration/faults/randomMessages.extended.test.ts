import { randomUUID } from 'node:crypto';

import * as fc from 'fast-check';

import { closeIdlePublishers } from '../../../src/base/rabbitmq/publisher';
import { brokerSchema, redisSchema } from '../../../src/base/domain/settings';
import {
  connectRaw,
  int64,
  long,
  nested,
  shortText,
  table,
  type Field,
  type RawProperties,
} from '../../support/clients/rawMessages';
import { integrationServers } from '../../support/servers/integrationServers';
import { connectPlainBroker } from '../../support/clients/plainRabbitmq';
import { startRabbitMq, type RabbitMq } from '../../support/servers/rabbitMq';
import { startConsumer, TestHost } from '../../support/engine/world';
import { modelRuns, SEED } from '../../support/jest/seed';

/** The number of valid tasks. `MODEL_RUNS=5000` sends that many, and fuzzes with a new seed. */
const RUNS = modelRuns(100);
/** The number of fuzzed messages to send between two valid tasks. */
const BETWEEN = 10;

const bytes = (size: number) =>
  fc.uint8Array({ minLength: size, maxLength: size }).map((all) => Buffer.from(all));
const some = (most: number) => fc.uint8Array({ maxLength: most }).map((all) => Buffer.from(all));
const short = some(255).map((text) => Buffer.concat([Buffer.from([text.length]), text]));
const double = fc.double({ noNaN: true, noDefaultInfinity: true }).map((value) => {
  const buffer = Buffer.alloc(8);
  buffer.writeDoubleBE(value);
  return buffer;
});
const float = fc.float({ noNaN: true, noDefaultInfinity: true }).map((value) => {
  const buffer = Buffer.alloc(4);
  buffer.writeFloatBE(value);
  return buffer;
});

/** The AMQP type tags of fixed-size header values, grouped by size in bytes. */
const FIXED: readonly [size: number, tags: readonly string[]][] = [
  [0, ['V']],
  [1, ['t', 'b', 'B']],
  [2, ['s', 'u']],
  [4, ['I', 'i']],
  [5, ['D']],
  [8, ['l', 'L', 'T']],
];

/** Generates an AMQP header value of any type, including nested arrays and tables. */
const { field } = fc.letrec<{ field: Field }>((tie) => {
  const list = fc.array(tie('field'), { maxLength: 4 });
  const entries = fc.array(fc.tuple(fc.string({ maxLength: 40 }), tie('field')), { maxLength: 4 });
  const tagged = (tag: string, value: fc.Arbitrary<Buffer>) =>
    value.map((made): Field => [tag, made]);
  return {
    field: fc.oneof(
      { depthSize: 'small', withCrossShrink: true },
      ...FIXED.flatMap(([size, tags]) => tags.map((tag) => tagged(tag, bytes(size)))),
      ...[tagged('d', double), tagged('f', float)],
      ...[tagged('S', some(2000).map(long)), tagged('x', some(2000).map(long))],
      tagged(
        'A',
        list.map((all) => long(Buffer.concat(all.flat().map((one) => Buffer.from(one))))),
      ),
      tagged('F', entries.map(table)),
    ),
  };
});

const KNOWN_NAMES = `__proto__ constructor traceparent x-death x-first-death-queue x-delivery-count
  x-idempotency-key x-swarm-group x-swarm-queue x-swarm-signature x-swarm-requeued x-swarm-failure
  x-swarm-replay-of x-swarm-claims x-swarm-attempt x-swarm-hops`.split(/\s+/);
const name = fc.oneof(
  fc.string({ unit: 'binary', maxLength: 60 }),
  fc.constantFrom(...KNOWN_NAMES),
);

const longHeader = ([key, length]: [string, number]) =>
  table([[key, ['S', long(Buffer.alloc(length, 97))]]]);

const properties: fc.Arbitrary<RawProperties> = fc.record(
  {
    contentType: short,
    contentEncoding: short,
    headers: fc.oneof(
      { weight: 9, arbitrary: fc.array(fc.tuple(name, field), { maxLength: 12 }).map(table) },
      { weight: 1, arbitrary: fc.integer({ min: 0, max: 10_000 }).map(nested) },
      // A single long header, up to almost the maximum AMQP frame size.
      { weight: 1, arbitrary: fc.tuple(name, fc.nat(125_000)).map(longHeader) },
    ),
    priority: bytes(1),
    correlationId: short,
    replyTo: short,
    expiration: fc.nat(100_000).map((ms) => shortText(String(ms))),
    messageId: short,
    timestamp: fc.bigInt({ min: 0n, max: 2n ** 64n - 1n }).map(int64),
    type: short,
    appId: short,
  },
  { requiredKeys: [] },
);

const text = fc.string({ unit: 'binary', maxLength: 600 });
const reference = fc.record(
  {
    // The UUID makes each task ID unique. Two different tasks with the same ID could have to wait for each other.
    task_id: fc.tuple(fc.uuid(), text).map((parts) => parts.join('').slice(0, 500)),
    intent: text,
    ref: fc.oneof(text, fc.constant('claim:0f8fad5b-d9cb-469f-a165-70867728950e')),
    tenant: text,
    group_id: text,
    data: fc.oneof(fc.dictionary(text, fc.jsonValue()), fc.jsonValue()),
    estimate: fc.dictionary(fc.constantFrom('requests', 'input_tokens'), fc.maxSafeInteger()),
    deadline: fc.oneof(text, fc.date({ noInvalidDate: true }).map(String)),
    idempotency_key: text,
  },
  { requiredKeys: ['task_id', 'intent'] },
);
const body = fc.oneof(
  some(65_536),
  fc.json(),
  reference.map((value) => JSON.stringify(value)),
  fc
    .nat(30_000)
    .map(
      (levels) =>
        `{"task_id":"deep","intent":"x","data":{"a":${'['.repeat(levels)}${']'.repeat(levels)}}}`,
    ),
);

/** A dedicated RabbitMQ server, because fuzzing puts it under heavy load. */
let rabbit: RabbitMq;
beforeAll(async () => {
  rabbit = await startRabbitMq();
});
afterAll(async () => {
  await closeIdlePublishers();
  await rabbit?.stop();
});

test(`fuzzed messages do not block a queue: every valid task between them completes (${RUNS} tasks, seed ${SEED})`, async () => {
  let runs = 0;
  const host = new TestHost(([item]) => {
    runs += 1;
    if (item?.intent === 'good') return { kind: 'succeeded' };
    const httpStatus = runs % 2 === 0 ? 404 : 503;
    return runs % 3 === 0
      ? { kind: 'succeeded' }
      : { kind: 'failed', error: { name: 'Error', message: 'no', httpStatus } };
  });
  const broker = brokerSchema.parse({ hosts: [{ host: '127.0.0.1', port: rabbit.port }] });
  const { redis: at } = integrationServers();
  const redis = redisSchema.parse({ ...at, prefix: `random-${randomUUID()}` });
  const retry = { attempts: 2, baseMs: 1, capMs: 100 };
  const options = { queue: 'work', prefetch: 20, retry };
  const { happened, event, close } = await startConsumer({ broker, redis }, options, host);
  const plain = await connectPlainBroker(rabbit.url, rabbit.node);
  let raw = await connectRaw(rabbit.url);
  for (let good = 0; good < RUNS; good += 1) {
    const some = await fc.sample(fc.tuple(body, properties), {
      seed: SEED + good,
      numRuns: BETWEEN,
    });
    for (const [made, given] of some) raw.publish('work', made, given);
    if (!(await raw.seen())) {
      await raw.close();
      raw = await connectRaw(rabbit.url);
    }
    const id = `good-${good}`;
    await plain.publish('work', { task_id: id, intent: 'good' }, { messageId: id });
    const { result } = await event('settled', ({ messageId }) => messageId === id);
    expect(result).toEqual({ kind: 'done' });
    happened.length = 0;
    host.runs.length = 0;
  }
  await raw.close();
  await plain.waitForDepth('work', 0);
  await plain.waitForUnacked('work', 0);
  const dead = (await plain.depth('work.dead')).ready;
  await close();
  await plain.close();
  expect(dead).toBeGreaterThan(0);
});
