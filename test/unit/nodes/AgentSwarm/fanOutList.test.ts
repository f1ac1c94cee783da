import { childrenOfList } from '../../../../nodes/AgentSwarm/actions/task/fanOutList';
import { behaviourOf } from '../../../../nodes/lib/forms/versions';
import { tokenFor } from '../../../support/nodes/tasks';

const ALL = { fields: ['tenant', 'priority'], queues: ['other'] };
const NONE = { fields: [], queues: [] };
const form = { to: { kind: 'queue', queue: 'pages' }, intent: 'extract', tenant: 'acme' } as const;

test('a Task List entry can be an object with task fields, or a string that sets the "ref" field', () => {
  expect(
    childrenOfList(
      [
        'a',
        { ref: 'b', intent: 'analyse', priority: 9 },
        { queue: 'other', data: {}, task_id: 't' },
      ],
      form,
      ALL,
    ),
  ).toEqual([
    { ...form, ref: 'a' },
    { ...form, ref: 'b', intent: 'analyse', priority: 9 },
    { ...form, to: { kind: 'queue', queue: 'other' }, taskId: 't' },
  ]);
});

test.each([
  [undefined, /Task List is empty/],
  ['a, b', /Task List is not a list/],
  [7, /Task List is not a list/],
  [['a', null], /neither an object nor a string as entry 1/],
  [[['a']], /neither an object nor a string as entry 0/],
  [[{ topic: 'a', data: { topic: 'b' } }], /"topic" and "data.topic" differ in entry 0/],
])('the value %j is rejected as a Task List', (given, message) => {
  expect(() => childrenOfList(given, form, ALL)).toThrow(message);
});

test.each([
  [{ queue: 'payments' }, 'names the queue "payments"'],
  [{ queue: ['other'] }, 'names the queue'],
  [{ tenant: 'vip' }, 'sets tenant'],
  [{ priority: 9 }, 'sets priority'],
])('a Task List entry with %j is rejected unless the node allows it', (entry, message) => {
  expect(() => childrenOfList([entry], form, NONE)).toThrow(message);
  expect(() => childrenOfList([{ queue: 'payments' }], form, ALL)).toThrow('payments');
});

const LONG = 'x'.repeat(2049);

test.each([
  [{ topic: 'History', id: 7 }, { data: { topic: 'History', id: 7 } }],
  [
    { ref: 'a', topic: 'b', data: { n: 1, topic: 'b' } },
    { ref: 'a', data: { topic: 'b', n: 1 } },
  ],
  [
    { task_id: 7, ref: 0 },
    { taskId: '7', ref: '0' },
  ],
  [{ ref: { table: 'a' }, intent: ['buy'] }, { data: { ref: { table: 'a' }, intent: ['buy'] } }],
  [{ ref: null, intent: null, data: null, queue: null, topic: 'a' }, { data: { topic: 'a' } }],
  [{ data: 'raw text' }, { data: { data: 'raw text' } }],
  [
    { ref: 'a', priority: 'high' },
    { ref: 'a', data: { priority: 'high' } },
  ],
  [
    { constructor: 'Lotus', swarm: { delivery: tokenFor('a') } },
    { data: { constructor: 'Lotus' } },
  ],
  [{ swarm: { delivery: 'express' } }, { data: { swarm: { delivery: 'express' } } }],
  [42, { ref: '42' }],
])('the Task List entry %j becomes the task %j', (entry, task) => {
  expect(childrenOfList([entry], form, NONE)).toEqual([{ ...form, ...task }]);
});

describe('the queue, tenant and priority columns of a Task List record', () => {
  const record = { subject: 'Refund', queue: 'other', tenant: 'vip', priority: 9 };

  test('are passed as plain data, with a notice, if the node does not allow them', () => {
    const notify = jest.fn();
    expect(childrenOfList([record], form, NONE, { notify })).toEqual([{ ...form, data: record }]);
    expect(notify.mock.calls).toEqual(
      ['queue', 'tenant', 'priority'].map((name): unknown[] => [
        expect.stringContaining(`as data.${name}`),
      ]),
    );
  });

  test("set the task's queue, tenant and priority if the node allows those values", () => {
    const to = { kind: 'queue', queue: 'other' };
    expect(childrenOfList([record], form, ALL)).toEqual([
      { ...form, to, tenant: 'vip', priority: 9, data: { subject: 'Refund' } },
    ]);
    expect(() => childrenOfList([{ ...record, queue: 'payments' }], form, ALL)).toThrow('payments');
  });
});

test("in node version 3, a string or number in the Task List becomes the task's data.text", () => {
  const read = (...entries: unknown[]) => childrenOfList(entries, form, NONE, { withText: true });
  const claim = 'claim:0b0e6c3e-7a52-4f0b-9d55-3f1f7f6f2a10';
  expect(read('Tea', 7, claim, LONG, 'claim: tea is healthy')).toEqual([
    { ...form, ref: 'Tea', data: { text: 'Tea' } },
    { ...form, ref: '7', data: { text: '7' } },
    { ...form, ref: claim, data: { text: claim } },
    { ...form, data: { text: LONG } },
    { ...form, data: { text: 'claim: tea is healthy' } },
  ]);
  expect(() => read('Tea', ' ')).toThrow('empty string as entry 1');
});

test('a Task List serialises as in release 1.1, so that a fan-out retried after an upgrade finds its existing group', () => {
  const entry = { task_id: 't', priority: 1, data: { b: 1, a: 2 }, ref: 'r', tenant: 'vip' };
  expect(JSON.stringify(childrenOfList([entry], form, ALL))).toBe(
    '[{"to":{"kind":"queue","queue":"pages"},"intent":"extract","tenant":"vip","ref":"r","data":{"b":1,"a":2},"priority":1,"taskId":"t"}]',
  );
});

describe.each([2.1, 3])('parsing a Task List in node version %d', (typeVersion) => {
  const withText = behaviourOf({ typeVersion }).readsEntriesAsData;
  const childOf = (entry: unknown) => childrenOfList([entry], form, ALL, { withText })[0];

  test.each([
    [
      { ref: '', intent: ' ', task_id: '', queue: '', tenant: '', priority: '', data: { q: 1 } },
      { data: { q: 1 } },
    ],
    ['{"ref": "a", "data": {"q": 1}}', { ref: 'a', data: { q: 1 } }],
    [
      { ref: 'a', priority: ' 9', queue: 'other ' },
      { ref: 'a', priority: 9, to: { kind: 'queue', queue: 'other' } },
    ],
    [{ topic: 'a', tenant: ' ' }, { data: { topic: 'a' } }],
  ])('the entry %j sets the task fields %j', (entry, fields) => {
    expect(childOf(entry)).toEqual({ ...form, ...fields });
  });

  test('an entry given as a JSON string cannot bypass the restriction on setting the tenant', () => {
    expect(() => childrenOfList(['{"tenant": "vip"}'], form, NONE, { withText })).toThrow(
      'sets tenant in entry 0',
    );
  });

  test('only node version 3 turns the JSON string {"topic": "a"} into task data', () => {
    const record = { ...form, data: { topic: 'a' } };
    expect(childOf('{"topic": "a"}')).toEqual(
      typeVersion === 3 ? record : { ...form, ref: '{"topic": "a"}' },
    );
    expect(childOf({ topic: 'a', ref: '' })).toEqual(
      typeVersion === 3 ? record : { ...form, data: { topic: 'a', ref: '' } },
    );
  });
});
