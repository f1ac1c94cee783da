import { failingRuns, failure, SOON } from '../../support/engine/failingRuns';
import type { PlainMessage } from '../../support/clients/plainMessage';
import { eventually } from '../../support/time/until';
import { TestHost, useServers } from '../../support/engine/world';
import { LONG_LEASE } from '../../support/engine/leases';

const world = useServers();

const task = { task_id: 'a', intent: 'extract' };
const deadLettered = (reason: string) => ({ kind: 'dead_lettered', reason });
const failureOf = (deadLetter: PlainMessage | undefined) =>
  JSON.parse(String(deadLetter?.headers['x-swarm-failure'])) as Record<string, unknown>;

test('a task with a non-retryable error is dead-lettered with the reason and does not run again', async () => {
  const error = {
    name: 'NodeApiError',
    httpStatus: 404,
    node: 'Load',
    stack: 'Error: no\n at x',
    message: 'no such document, key sk-abcdefghijklmnop1234',
  };
  const { host, settled } = await world.consume({}, failingRuns(9, error));
  await world.plain.publish('work', task, { messageId: 'm1', expiration: '600000' });
  expect((await settled(1))[0]?.result).toEqual(deadLettered('execution_failed'));
  const [deadLetter] = await world.plain.drain('work.dead');
  expect(deadLetter?.body).toEqual(task);
  expect(deadLetter?.headers['x-swarm-reason']).toBe('execution_failed');
  expect(deadLetter?.properties.expiration).toBeUndefined();
  expect(failureOf(deadLetter)).toMatchObject({
    reason: 'execution_failed',
    message: 'no such document, key ***',
    error: 'NodeApiError',
    http_status: 404,
    node: 'Load',
    workflow: 'a test',
    queue: 'work',
    routing_key: 'work',
    attempts: [{ error: 'no such document, key ***' }],
  });
  await world.plain.publish('work', task, { messageId: 'm2' });
  expect((await settled(2))[1]?.result).toEqual({ kind: 'dropped', state: 'dead_lettered' });
  expect(host.runs).toHaveLength(1);
});

test('Redis stores task data only for dead letters, and never stores secrets from error messages', async () => {
  const message = 'refused, Authorization: Bearer sk-live-1234567890abcdef';
  const host = new TestHost(([item]) =>
    item?.intent === 'ok'
      ? { kind: 'succeeded' }
      : failure({ name: 'ApiError', message, httpStatus: 404, stack: 'at x.ts' }),
  );
  const { settled } = await world.consume({}, host);
  await world.plain.publish('work', { task_id: 'a', intent: 'ok', data: { prompt: 'of a' } });
  await world.plain.publish('work', { task_id: 'b', intent: 'bad', data: { prompt: 'of b' } });
  await settled(2);
  const keysWith = async (text: string) => {
    const keys = await world.keys.keys();
    const hashes = await Promise.all(
      keys.map(async (key) => JSON.stringify(await world.keys.hash(key).catch(() => ''))),
    );
    return keys.filter((_key, at) => hashes[at]?.includes(text)).map((key) => key.split('}')[1]);
  };
  await eventually(async () => expect(await keysWith('of b')).not.toHaveLength(0));
  expect(await keysWith('of b')).toEqual([':dead-letters:contents']);
  expect(await keysWith('at x.ts')).toEqual([':dead-letters:contents']);
  expect([await keysWith('of a'), await keysWith('sk-live')]).toEqual([[], []]);
});

test('a task that exhausts its attempts is dead-lettered with the error and delay of each attempt', async () => {
  const { settled } = await world.consume(
    { retry: { ...SOON, attempts: 3 } },
    failingRuns(9, { message: 'no answer', httpStatus: 503 }),
  );
  await world.plain.publish('work', task, { messageId: 'm1' });
  expect((await settled(3))[2]?.result).toEqual(deadLettered('max_attempts_exceeded'));
  const [deadLetter] = await world.plain.take('work.dead', 1);
  const delayed = { error: 'no answer', delay_ms: 100 };
  expect(failureOf(deadLetter)).toMatchObject({
    reason: 'max_attempts_exceeded',
    http_status: 503,
    attempts: [delayed, delayed, { error: 'no answer (attempt 3 of 3)' }],
  });
});

test('a dead letter that is moved back to its queue runs once, as attempt 1', async () => {
  const retry = { ...SOON, attempts: 1 };
  const { host, settled } = await world.consume({ retry }, failingRuns(1));
  await world.plain.publish('work', task, { messageId: 'm1' });
  expect((await settled(1))[0]?.result).toEqual(deadLettered('max_attempts_exceeded'));
  const [deadLetter] = await world.plain.take('work.dead', 1);
  const messageId = deadLetter?.properties.messageId as string;
  const moveBack = () =>
    world.plain.publish('work', deadLetter?.body, { messageId, headers: deadLetter?.headers });
  await moveBack();
  expect((await settled(2))[1]?.result).toEqual({ kind: 'done' });
  expect(host.runs.map(({ items }) => items[0]?.swarm.attempt)).toEqual([1, 1]);
  await moveBack();
  expect((await settled(3))[2]?.result).toMatchObject({ kind: 'dropped' });
});

test('a task whose process crashes repeatedly is dead-lettered as crash_loop', async () => {
  const announced = jest.fn(async () => undefined);
  const { host, settled } = await world.consume(
    { ...LONG_LEASE, maxCrashes: 2, drainMs: 0 },
    Object.assign(new TestHost(() => undefined), { deadLettered: announced }),
  );
  await world.plain.publish('work', task, { messageId: 'm1' });
  await host.started(1);
  const [key = ''] = await world.keys.tasks();
  // Simulate two crashes: one is already counted, and the expired lease counts as the second.
  const crashed = { owner: 'gone', fence: 99, lease_until: 0, crashes: 1 };
  await world.keys.client.hset(key, crashed);
  await world.plain.publish('work', task, { messageId: 'm1' });
  expect((await settled(1))[0]?.result).toEqual(deadLettered('crash_loop'));
  const [deadLetter] = await world.plain.take('work.dead', 1);
  expect(deadLetter?.headers['x-swarm-reason']).toBe('crash_loop');
  expect(announced.mock.calls).toMatchObject([[{ task: { task_id: 'a', reason: 'crash_loop' } }]]);
  expect(host.runs).toHaveLength(1);
});

test.each<[string, object, string, string]>([
  [
    'whose deadline has passed',
    { deadline: '2020-01-01T00:00:00Z' },
    'deadline_exceeded',
    '2020-01-01',
  ],
  [
    'whose payload is gone',
    { ref: 'claim:00000000-0000-4000-8000-000000000000' },
    'payload_not_found',
    'claim:00000000',
  ],
])('a task %s is dead-lettered without an execution', async (_what, more, reason, text) => {
  const { host, settled } = await world.consume({});
  await world.plain.publish('work', { ...task, ...more });
  expect((await settled(1))[0]?.result).toEqual(deadLettered(reason));
  const [deadLetter] = await world.plain.take('work.dead', 1);
  expect(String(deadLetter?.headers['x-swarm-failure'])).toContain(text);
  expect(host.runs).toHaveLength(0);
});

const INVALID: [what: string, body: string | Buffer, reason: string, message: RegExp][] = [
  ['a body that is not JSON', 'hello', 'not_json', /not JSON/],
  ['the same non-JSON body again', 'hello', 'not_json', /not JSON/],
  ['an empty body', '', 'not_json', /not JSON/],
  ['JSON that is not an object', '[1, 2]', 'invalid_message', /message is not a JSON object/],
  [
    'a list as task_id',
    '{"task_id": [7], "intent": "x"}',
    'invalid_message',
    /task_id is not a string/,
  ],
  ['no intent', '{"task_id": "a"}', 'invalid_message', /intent is missing/],
  ['an empty intent', '{"task_id": "a", "intent": ""}', 'invalid_message', /intent is missing/],
  [
    'data that is a list',
    '{"task_id":"a","intent":"x","data":[1]}',
    'invalid_message',
    /data is not a JSON object/,
  ],
  [
    'an invalid deadline',
    '{"task_id":"a","intent":"x","deadline":"tomorrow"}',
    'invalid_message',
    /deadline is not a time/,
  ],
  [
    'a negative estimate',
    '{"task_id":"a","intent":"x","estimate":{"requests":-1}}',
    'invalid_message',
    /estimate\.requests is below 0/,
  ],
  [
    'data with too many levels',
    `{"task_id":"a","intent":"x","data":{"a":${'['.repeat(25_000)}${']'.repeat(25_000)}}}`,
    'invalid_message',
    /nested more than 100 levels/,
  ],
  ['bytes that are not UTF-8', Buffer.from([0x7b, 0xff, 0xfe, 0x7d]), 'not_utf8', /not Unicode/],
  ['a body of 2 MB', JSON.stringify({ ...task, pad: 'x'.repeat(2_000_000) }), 'too_large', /bytes/],
];

test('each invalid message is dead-lettered with its original body and the reason, and valid tasks still run', async () => {
  const { host, settled } = await world.consume({});
  const headers = { list: [1, 'two'], 'x-death': [{ count: 3 }] };
  for (const [, body] of INVALID) await world.plain.publish('work', body, { headers });
  await world.plain.publish('work', task, { messageId: 'a task' });
  await settled(INVALID.length + 1);
  const deadLetters = await world.plain.take('work.dead', INVALID.length);
  for (const [what, body, reason, message] of INVALID) {
    const at = deadLetters.findIndex(({ content }) => content.equals(Buffer.from(body)));
    expect([what, at]).not.toEqual([what, -1]);
    const [deadLetter] = deadLetters.splice(at, 1);
    expect([what, failureOf(deadLetter)]).toMatchObject([
      what,
      { reason, message: expect.stringMatching(message) as string },
    ]);
    expect(deadLetter?.headers).toMatchObject({ list: [1, 'two'], 'x-swarm-reason': reason });
    expect(deadLetter?.headers).not.toHaveProperty('x-death');
  }
  expect(host.runs.map(({ items }) => items[0]?.task_id)).toEqual(['a']);
  expect(await world.keys.tasks()).toHaveLength(1);
  await world.plain.waitForUnacked('work', 0);
});
