import { SpanKind } from '@opentelemetry/api';

import { ChatSpan } from '../../../../src/base/telemetry/chatSpan';
import { startExecutionSpan } from '../../../../src/base/telemetry/executionSpan';
import { dispatchAll } from '../../../support/engine/dispatchAll';
import { SOON } from '../../../support/engine/failingRuns';
import {
  recordTelemetry,
  type RecordedSpan,
  type RecordedTelemetry,
} from '../../../support/mocks/recordTelemetry';
import { TestHost, useServers } from '../../../support/engine/world';

const SECRET = 'do not tell';
const toWork = { to: { kind: 'queue', queue: 'work' }, intent: 'extract' } as const;

const world = useServers();
let recorded: RecordedTelemetry;
beforeEach(() => {
  // Span IDs come from `Math.random`, which `useServers` has fixed.
  jest.spyOn(Math, 'random').mockRestore();
  recorded = recordTelemetry();
});
afterEach(() => recorded.stop());

/** Orders the spans of a linear trace, in which each span has at most one child, from root to leaf. */
function line(spans: readonly RecordedSpan[]): RecordedSpan[] {
  const found: RecordedSpan[] = [];
  for (let parent: string | undefined; ; parent = found.at(-1)?.spanId) {
    const next = spans.find(({ parentSpanId }) => parentSpanId === parent);
    if (!next) return found;
    found.push(next);
  }
}

const failing = () =>
  new TestHost(() => ({
    kind: 'failed',
    error: { name: 'NodeApiError', message: SECRET, httpStatus: 503 },
  }));

test('the dispatch, retry and dead-lettering of a task form a single trace', async () => {
  const retry = { ...SOON, attempts: 2 };
  const { settled, host } = await world.consume({ retry }, failing());
  const [sent] = await dispatchAll(world.broker, [
    { ...toWork, taskId: 'a', groupId: 'g1', data: { body: SECRET } },
  ]);
  await settled(2);
  const spans = line(await recorded.ended(5));
  expect(spans.map(({ name, kind }) => [name, kind])).toEqual([
    ['send work', SpanKind.PRODUCER],
    ['process work', SpanKind.CONSUMER],
    ['send work', SpanKind.PRODUCER],
    ['process work', SpanKind.CONSUMER],
    ['send swarm.dead', SpanKind.PRODUCER],
  ]);
  expect(new Set(recorded.spans.map(({ traceId }) => traceId)).size).toBe(1);
  const [first, attempt1, , attempt2, deadLetter] = spans;
  expect(first?.attributes).toMatchObject({
    'messaging.system': 'rabbitmq',
    'messaging.operation.name': 'send',
    'messaging.operation.type': 'send',
    'messaging.destination.name': 'work',
    'messaging.message.id': sent?.ok === true ? sent.message_id : '',
    'messaging.message.conversation_id': 'g1',
  });
  expect(attempt1?.attributes).toMatchObject({
    'messaging.operation.type': 'process',
    'messaging.destination.name': 'work',
    'messaging.message.id': sent?.ok === true ? sent.message_id : '',
    'rabbitmq.destination.routing_key': 'work',
    'agent_swarm.task.id': 'a',
    'agent_swarm.task.intent': 'extract',
    'agent_swarm.attempt': 1,
    'agent_swarm.result': 'retried',
    'agent_swarm.delay': expect.any(Number),
    'error.type': '503',
  });
  expect(attempt2?.attributes).toMatchObject({
    'rabbitmq.destination.routing_key': 'work',
    'agent_swarm.attempt': 2,
    'agent_swarm.result': 'dead_lettered',
    'agent_swarm.reason': 'max_attempts_exceeded',
    'error.type': '503',
  });
  expect(spans.map(({ failed }) => failed)).toEqual([false, true, false, true, false]);
  expect(attempt2?.events.map(([name]) => name)).toEqual(['acquire lease', 'run ended']);
  expect(deadLetter?.attributes).toMatchObject({
    'messaging.destination.name': 'swarm.dead:work',
    'messaging.destination.template': 'swarm.dead',
  });

  const seenByRuns = host.runs.map(({ items }) => items[0]?.swarm.traceparent);
  expect(seenByRuns).toEqual(
    [attempt1, attempt2].map((span) => `00-${span?.traceId}-${span?.spanId}-01`),
  );
  const [dead] = await world.plain.take('work.dead', 1);
  expect(dead?.headers.traceparent).toBe(`00-${deadLetter?.traceId}-${deadLetter?.spanId}-01`);
  expect(JSON.stringify(recorded)).not.toContain(SECRET);
});

test("a task's span continues the sender's trace, and is the parent of the spans of its execution", async () => {
  const { host, settled } = await world.consume({}, new TestHost(() => undefined));
  await world.plain.declare('next');
  const theirs = `00-${'a'.repeat(32)}-${'b'.repeat(16)}-01`;
  await world.plain.publish(
    'work',
    { task_id: 'a', intent: 'x' },
    {
      messageId: 'm1',
      headers: { traceparent: theirs },
    },
  );
  await host.started(1);
  const [run] = host.runs;
  const traceparent = run?.items[0]?.swarm.traceparent;
  await dispatchAll(world.broker, [
    { to: { kind: 'queue', queue: 'next' }, intent: 'child', traceparent },
  ]);
  const of = { execution: '7', traceparent };
  const chat = new ChatSpan({ model: 'm', provider: 'p', rateLimit: 'b', ...of });
  chat.granted(0, undefined);
  chat.ended(undefined);
  const hostTraceparent = `00-${'c'.repeat(32)}-${'d'.repeat(16)}-01`;
  startExecutionSpan({ taskId: 'a', hostTraceparent, ...of })({ kind: 'succeeded' });
  run?.end({ kind: 'succeeded' });
  await settled(1);
  const spans = await recorded.ended(4);
  const work = spans.find(({ name }) => name === 'process work');
  expect(work).toMatchObject({ traceId: 'a'.repeat(32), parentSpanId: 'b'.repeat(16) });
  const children = spans.filter(({ parentSpanId }) => parentSpanId === work?.spanId);
  expect(children.map(({ name }) => name)).toEqual(['send next', 'chat m', 'execution']);
  expect(children[2]).toMatchObject({
    traceId: 'a'.repeat(32),
    attributes: { 'n8n.execution.id': '7', 'agent_swarm.task.id': 'a' },
    links: ['d'.repeat(16)],
  });
  expect(work?.attributes).toMatchObject({ 'agent_swarm.result': 'done' });
  expect(work?.failed).toBe(false);
});

/** The only attributes allowed on metrics. All have low cardinality. */
const BOUNDED = [
  'agent_swarm.reason',
  'agent_swarm.result',
  'error.type',
  'messaging.destination.name',
  'messaging.destination.template',
  'messaging.operation.name',
  'messaging.operation.type',
  'messaging.system',
  'messaging.system.name',
];

test('metrics use the standard OpenTelemetry histogram buckets and only low-cardinality attributes', async () => {
  const retry = { ...SOON, attempts: 2 };
  const { settled } = await world.consume({ retry }, failing());
  await dispatchAll(world.broker, [{ ...toWork, taskId: 'a' }]);
  await settled(2);
  const total = (name: string, attributes: object = {}) =>
    recorded.values.filter(
      ({ metric, attributes: found }) =>
        metric === name && Object.entries(attributes).every(([key, it]) => found[key] === it),
    ).length;
  expect(total('messaging.client.sent.messages', { 'messaging.destination.name': 'work' })).toBe(2);
  expect(
    total('messaging.client.sent.messages', { 'messaging.destination.template': 'swarm.dead' }),
  ).toBe(1);
  expect(total('messaging.client.consumed.messages')).toBe(2);
  expect(total('messaging.process.duration')).toBe(2);
  expect(total('messaging.process.duration', { 'error.type': 'max_attempts_exceeded' })).toBe(1);
  expect(total('agent_swarm.deliveries.settled', { 'agent_swarm.result': 'retried' })).toBe(1);
  expect(
    total('agent_swarm.deliveries.settled', { 'agent_swarm.reason': 'max_attempts_exceeded' }),
  ).toBe(1);
  const duration = recorded.values.find(({ metric }) => metric === 'messaging.process.duration');
  expect(duration?.options).toMatchObject({
    unit: 's',
    advice: { explicitBucketBoundaries: expect.arrayContaining([0.005, 7.5, 10]) },
  });
  const keys = new Set(recorded.values.flatMap(({ attributes }) => Object.keys(attributes)));
  expect([...keys].filter((key) => !BOUNDED.includes(key))).toEqual([]);
});

test('spans and metrics go to the current OpenTelemetry provider, even if it is registered late or replaced', async () => {
  recorded.stop();
  const { settled } = await world.consume({});
  const send = (taskId: string) => dispatchAll(world.broker, [{ ...toWork, taskId }]);
  await send('unseen');
  await settled(1);
  const first = recordTelemetry();
  await send('a');
  await settled(2);
  expect(first.spans.map(({ name }) => name).sort()).toEqual(['process work', 'send work']);
  first.stop();
  recorded = recordTelemetry();
  await send('b');
  await settled(3);
  expect(first.spans).toHaveLength(2);
  expect(recorded.spans).toHaveLength(2);
  expect(recorded.values.map(({ metric }) => metric)).toContain('messaging.process.duration');
});
