import { gzipSync } from 'node:zlib';

import * as fc from 'fast-check';

import { ValidationError } from '../../../../src/base/core/errors';
import { HEADER } from '../../../../src/base/domain/names';
import { DeadLetterCounts } from '../../../../src/engine/deadLetters/browse';
import {
  causeOf,
  readDeadLetter,
  readWholeDeadLetter,
} from '../../../../src/engine/deadLetters/deadLetter';
import { patchBody } from '../../../../src/base/messages/patchBody';
import type { Delivery } from '../../../../src/base/domain/message';
import { Keys } from '../../../../src/base/redis/keys';

const delivery = (over: Partial<Delivery> = {}): Delivery => ({
  body: Buffer.from('{"task_id":"t","intent":"extract","data":{"a":1,"b":{"c":2}}}'),
  properties: { messageId: 'dead-1', type: 'extract', priority: 3, userId: 'me', expiration: '5' },
  headers: { [HEADER.failure]: '{"reason":"execution_failed","queue":"work"}' },
  exchange: 'swarm.dead',
  routingKey: 'work',
  redelivered: false,
  tag: { epoch: 1, number: 1 },
  ...over,
});

test('a dead letter with an arbitrary body and headers can be read and serialised', async () => {
  const body = fc.oneof(
    fc.uint8Array(),
    fc.json().map((text) => Buffer.from(text)),
  );
  const names = fc.constantFrom<string>('x-death', 'other', ...Object.values(HEADER));
  const value = fc.oneof(fc.string(), fc.json(), fc.integer(), fc.constant(null), fc.object());
  await fc.assert(
    fc.property(body, fc.dictionary(names, value), (bytes, headers) => {
      const deadLetter = readWholeDeadLetter(delivery({ body: Buffer.from(bytes), headers }));
      expect(deadLetter.bytes).toBe(bytes.length);
      expect(typeof deadLetter.reason).toBe('string');
      expect(Array.isArray(deadLetter.attempts)).toBe(true);
      expect(() => JSON.stringify(deadLetter)).not.toThrow();
    }),
  );
});

const LONG = 'a'.repeat(100_000);
const longBody = (length: number) => {
  const names = ['task_id', 'intent', 'ref', 'tenant', 'group_id', 'idempotency_key'];
  const text = 'a'.repeat(length);
  return gzipSync(JSON.stringify(Object.fromEntries(names.map((name) => [name, text]))));
};

test.each<[string, Partial<Delivery>]>([
  ['a body that unpacks to 600 KB', { body: longBody(100_000) }],
  ['a body that unpacks to 15 MB', { body: longBody(2_500_000) }],
  ['a long key', { headers: { [HEADER.idempotencyKey]: LONG } }],
  ['long names', { headers: { [HEADER.names]: `{"task_id":"${LONG}","intent":"${LONG}"}` } }],
  ['a long message', { headers: { [HEADER.failure]: `{"message":"${LONG}"}` } }],
  ['a long history', { headers: { [HEADER.failure]: `{"attempts":[{"error":"${LONG}"}]}` } }],
  ['a long x-death', { headers: { 'x-death': [{ queue: LONG, reason: LONG }] } }],
])('a dead letter with %s has a summary of less than 10 KB', (_what, over) => {
  expect(JSON.stringify(readDeadLetter(delivery(over))).length).toBeLessThan(10_000);
});

test.each([
  ['that unpacks to 15 MB', longBody(2_500_000)],
  ['that is not valid text', Buffer.from([0xff, 0xfe])],
])('a dead letter with a body %s is shown as Base64', (_what, body) => {
  const shown = { body: body.toString('base64'), body_is: 'base64' };
  expect(readWholeDeadLetter(delivery({ body }))).toMatchObject(shown);
});

test('a dead letter that is nested 10,000 levels deep can be written as JSON', () => {
  const text = '['.repeat(10_000) + ']'.repeat(10_000);
  const headers = { deep: JSON.parse(text), flat: [1] };
  const deadLetter = readWholeDeadLetter(delivery({ body: Buffer.from(text), headers }));
  expect(deadLetter).toMatchObject({
    body: text,
    body_is: 'text',
    headers: { deep: '(nested too deeply)', flat: [1] },
  });
  expect(JSON.stringify(deadLetter)).toContain('flat');
});

test.each([
  [{ '!': 'timestamp', value: 1_700_000_000 }, '2023-11-14T22:13:20.000Z'],
  [{ value: 1e300 }, null],
])("the failure time %j in RabbitMQ's x-death header is shown as %s", (time, at) => {
  const headers = { 'x-death': [{ queue: 'q', reason: 'maxlen', time }] };
  const shown = { queue: 'q', reason: 'maxlen', failed_at: at };
  expect(readDeadLetter(delivery({ headers }))).toMatchObject(shown);
});

test('a dead letter without a message ID is given a stable generated ID', () => {
  const { id } = readDeadLetter(delivery({ properties: {} }));
  expect(id).toMatch(/^body-[0-9a-f]{32}$/);
  expect(readDeadLetter(delivery({ properties: {} })).id).toBe(id);
});

describe('editing a dead letter', () => {
  const edited = (edit: Parameters<typeof patchBody>[1], body: string) =>
    JSON.parse(patchBody(delivery({ body: Buffer.from(body) }), edit).toString()) as unknown;

  // The JSON Merge Patch examples from RFC 7396, appendix A, applied to the task's `data`.
  test.each([
    [{ a: 'b' }, { a: 'c' }, { a: 'c' }],
    [{ a: 'b' }, { b: 'c' }, { a: 'b', b: 'c' }],
    [{ a: 'b', b: 'c' }, { a: null }, { b: 'c' }],
    [{ a: ['b'] }, { a: 'c' }, { a: 'c' }],
    [{ a: 'c' }, { a: ['b'] }, { a: ['b'] }],
    [{ a: { b: 'c' } }, { a: { b: 'd', c: null } }, { a: { b: 'd' } }],
    [{ a: [{ b: 'c' }] }, { a: [1] }, { a: [1] }],
    [{ e: null }, { a: 1 }, { e: null, a: 1 }],
    [{}, { a: { bb: { ccc: null } } }, { a: { bb: {} } }],
  ])('merges the data %j with the patch %j into %j', (data, patch, result) => {
    const task = { task_id: 't', intent: 'x' };
    const after = edited({ data: patch }, JSON.stringify({ ...task, data }));
    expect(after).toEqual({ ...task, data: result });
  });

  test('can turn an unparseable message into a valid task', () => {
    const edit = { task_id: 'n', intent: 'extract' };
    expect(edited(edit, 'no json')).toEqual(edit);
  });

  test('rejects a patch that contains __proto__', () => {
    const edit = JSON.parse('{"data":{"__proto__":{"polluted":1}}}') as object;
    expect(() => patchBody(delivery(), edit as never)).toThrow('__proto__');
    expect(({} as Record<string, unknown>).polluted).toBeUndefined();
  });

  test.each([
    [{ task_id: null }, 'task_id'],
    [{ intent: [7] }, 'intent'],
    [{ data: 'text' }, 'data'],
    [{ data: { long: 'x'.repeat(1_100_000) } }, 'bytes'],
  ])('rejects a patch that would make the task invalid (case %#)', (edit, named) => {
    expect(() => patchBody(delivery(), edit)).toThrow(ValidationError);
    expect(() => patchBody(delivery(), edit)).toThrow(named);
  });

  test('cannot change data that is stored in Redis', () => {
    const body = Buffer.from('{"task_id":"t","intent":"x","data_claim":"claim:1"}');
    expect(() => patchBody(delivery({ body }), { data: { a: 1 } })).toThrow('claim:1');
    expect(() => patchBody(delivery({ body }), { ref: 'r' })).not.toThrow();
  });
});

test('dead letters are counted by error name, and names beyond the first 200 are grouped as "(others)"', () => {
  const counts = new DeadLetterCounts();
  for (let at = 0; at < 1000; at += 1) {
    counts.add({ ...readDeadLetter(delivery()), error: `error ${at} ${'x'.repeat(1000)}` });
  }
  const { error, reason } = counts.groups;
  expect(Object.keys(error).length).toBeLessThanOrEqual(201);
  expect(error['(others)']).toBe(800);
  expect(Math.max(...Object.keys(error).map(({ length }) => length))).toBe(120);
  expect(reason).toEqual({ execution_failed: 1000 });
});

describe('the normalised cause of a failure', () => {
  const failure = { reason: 'execution_failed', node: 'HTTP', http_status: null, error: 'Error' };
  const of = (message: string | null, more: object = {}) =>
    causeOf({ ...failure, message, ...more });

  test.each([
    ['try again in 4.77s', 'try again in 3.1s'],
    ['try again in 1m3.5s', 'try again in 59s'],
    ['no document 42', 'no document 0b5e2f0a-7e0f-4f0c-9a51-4c5e8f0f7a11'],
    ['GET https://a.example/x?y=z failed', 'GET http://b.example failed'],
    ['connect ECONNREFUSED 10.0.0.7:5432', 'connect ECONNREFUSED ::1:5432'],
    ['no mailbox ann@a.example', 'no mailbox bob@b.example'],
    ['request req_011CSabc was refused', 'request req_9 was refused'],
  ])('is the same for the errors "%s" and "%s"', (one, other) => {
    expect(of(one)).toBe(of(other));
  });

  test.each([
    [of('no such page'), of('no such file')],
    [of('{"code":"declined","see":"https://a.example"}'), of('{"code":"expired","see":"https://a.example"}')], // prettier-ignore
    [of('请求https://a.example/x失败，余额不足'), of('请求https://a.example/x失败，expired')],
    [of('no'), of('no', { node: 'Postgres' })],
    [of('no'), of('no', { reason: 'max_attempts_exceeded' })],
    [of('failed with status 404'), of('failed with status 500', { http_status: 500 })],
  ])('differs for the errors "%s" and "%s"', (one, other) => {
    expect(one).not.toBe(other);
  });

  test('is one readable line of at most 300 characters', () => {
    expect(of('try again\nin 4.77s')).toBe('HTTP: try again in …');
    expect(of('400 - {"code":"declined","see":"https://a.example/9","by":"ann@a.example"}')).toBe(
      'HTTP: … - {"code":"declined","see":"…","by":"…"}',
    );
    expect(of(null)).toBe('HTTP: Error');
    expect(of(LONG).length).toBe(300);
  });
});

test("all keys of a queue's dead-letter index share one Redis Cluster slot", () => {
  const all = Object.values(new Keys('swarm').deadLetters('rabbit|/|a{b}c.dead'));
  expect(new Set(all).size).toBe(4);
  expect(new Set(all.map((key) => /\{(.*?)\}/.exec(key)?.[1])).size).toBe(1);
});

test("the query string of a callback URL is masked in a dead letter's header, body and chat messages", () => {
  const task = (url: string) => ({ task_id: 'why?', intent: 'a', callback_url: url });
  const bodyWith = (url: string) => ({
    ...task(url),
    data: {
      page: 'https://b.example/?page=2',
      messages: [task(url), 'text', task('https://a.example/')],
    },
  });
  const recipients = (query: string) => [
    `https://a.example/b?${query}#<shop> why?`,
    `https://a.example/b?${query} why?`,
    'https://a.example/ why?',
  ];
  const { headers, body } = readWholeDeadLetter(
    delivery({
      body: Buffer.from(JSON.stringify(bodyWith('HTTPS://A.example/b?token=my secret'))),
      headers: { [HEADER.callbacks]: recipients('token=my%20secret') },
    }),
  );
  expect(headers).toEqual({ [HEADER.callbacks]: recipients('***') });
  expect(body).toEqual(bodyWith('HTTPS://A.example/b?***'));
});

test('a callback_url field is shown unmasked if the task has no registered callback', () => {
  const sent = { task_id: 't', intent: 'a', callback_url: 'https://a.example/?order=7' };
  expect(readWholeDeadLetter(delivery({ body: Buffer.from(JSON.stringify(sent)) })).body).toEqual(
    sent,
  );
});
