import { isDeepStrictEqual } from 'node:util';

import * as fc from 'fast-check';

import {
  fingerprintRequest,
  idempotencyKey,
  readRequest,
  type DispatchRequest,
  type Origin,
} from '../../../../src/engine/dispatch/request';
import { fingerprint, type Identity } from '../../../../src/base/domain/taskBody';
import type { JsonObject } from '../../../../src/base/core/json';

const keyOf = (given: Partial<DispatchRequest>, origin: Origin = 'event', place = '0'): string => {
  const request = readRequest({ to: { kind: 'queue', queue: 'q' }, intent: 'x', ...given });
  return idempotencyKey(request, fingerprintRequest(request.reference), origin, place);
};

const name = fc.string({ minLength: 1, maxLength: 20 });
const data = fc
  .dictionary(fc.string(), fc.jsonValue(), { minKeys: 1, maxKeys: 5, noNullPrototype: true })
  .map((value) => JSON.parse(JSON.stringify(value)) as JsonObject);
const content = fc.record(
  { intent: name, ref: name, tenant: name, groupId: name, data },
  { requiredKeys: ['intent', 'data'] },
);

/** Returns a deep copy with the field order of every object reversed. */
function reordered<T>(value: T): T {
  if (Array.isArray(value)) return value.map(reordered) as T;
  if (typeof value !== 'object' || value === null) return value;
  const entries = Object.entries(value).reverse();
  return Object.fromEntries(entries.map(([key, inner]) => [key, reordered(inner)])) as T;
}

test('Deduplicate By Content: the key ignores field order, task ID, deadline and destination', async () => {
  await fc.assert(
    fc.property(content, name, (task, other) => {
      const elsewhere = {
        taskId: other,
        deadline: '2030-01-31T12:00:00Z',
        estimate: { requests: 7 },
        priority: 3,
        to: { kind: 'exchange', exchange: other },
      } as const;
      expect(keyOf({ ...reordered(task), ...elsewhere })).toBe(keyOf(task));
    }),
  );
});

test.each(['intent', 'ref', 'tenant', 'groupId', 'data'] as const)(
  'Deduplicate By Content: tasks that differ in %s have different keys',
  async (field) => {
    const values: fc.Arbitrary<unknown> = field === 'data' ? data : name;
    await fc.assert(
      fc.property(content, values, values, (task, one, other) => {
        fc.pre(!isDeepStrictEqual(one, other));
        expect(keyOf({ ...task, [field]: one })).not.toBe(keyOf({ ...task, [field]: other }));
      }),
    );
  },
);

test('Deduplicate By Content: a task with neither ref nor data uses its task ID as the key', () => {
  for (const more of [{}, { data: {} }, { tenant: 't', groupId: 'g' }]) {
    expect(keyOf({ taskId: 'a', ...more })).toBe('a');
  }
});

test('Deduplicate By Content: identical tasks get different keys in different scheduled or manual executions', () => {
  for (const given of [{ taskId: 'a' }, { taskId: 'a', ref: 'r' }]) {
    const [one, other] = [{ name: 'execution 1' }, { name: 'execution 2' }];
    expect(keyOf(given, one)).toBe(keyOf({ ...given, taskId: 'b' }, one));
    expect(new Set([keyOf(given), keyOf(given, one), keyOf(given, other)]).size).toBe(3);
    expect(keyOf(given, one) === keyOf(given, one, '1')).toBe('ref' in given);
  }
});

test('the consumer computes the same fingerprint from the message body as the sender did', async () => {
  await fc.assert(
    fc.property(content, (task) => {
      const { reference } = readRequest({ to: { kind: 'queue', queue: 'q' }, ...task });
      const arrived = JSON.parse(JSON.stringify(reference)) as Identity;
      expect(fingerprint(arrived)).toBe(fingerprintRequest(reference));
    }),
  );
});

test.each([{ a: NaN }, { a: 10n }])(
  'the data %p is rejected because JSON cannot represent it',
  (bad) => {
    expect(() => keyOf({ data: bad as unknown as JsonObject })).toThrow(
      expect.objectContaining({ name: 'ValidationError', field: 'Data' }),
    );
  },
);

test('when deduplicating by task ID or by a custom key, that value becomes the idempotency key', () => {
  expect(keyOf({ deduplicateBy: 'task_id', taskId: 'a', ref: 'r' })).toBe('a');
  expect(keyOf({ deduplicateBy: 'custom', customKey: 'c', ref: 'r' })).toBe('c');
  expect(() => keyOf({ deduplicateBy: 'custom' })).toThrow(
    expect.objectContaining({ name: 'ValidationError', field: 'Custom Key' }),
  );
});
