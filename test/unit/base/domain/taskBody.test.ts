import { createHash } from 'node:crypto';

import * as fc from 'fast-check';
import { canonicalize } from 'json-canonicalize';

import { fingerprint, readTaskBody } from '../../../../src/base/domain/taskBody';

/** Generates strings, including lone surrogates, which JSON can encode but UTF-8 cannot. */
const text = fc.oneof(
  fc.string({ unit: 'binary' }),
  fc.string({ unit: 'grapheme' }),
  fc.constantFrom('\ud800', '"\\\u2028', 'é€😀'),
);
const absent = fc.constantFrom(null, undefined);
const maybe = fc.oneof(text, absent);
const data = fc.dictionary(text, fc.jsonValue(), { noNullPrototype: true });

test('the fingerprint of a task is SHA-256 of the canonical JSON of its content', async () => {
  const identity = fc.record({
    intent: text,
    ref: maybe,
    tenant: maybe,
    group_id: maybe,
    data: fc.oneof(data, absent),
  });
  await fc.assert(
    fc.property(identity, (given) => {
      const present = Object.entries(given).filter(([, value]) => value != null);
      const canonical = canonicalize(Object.fromEntries(present));
      const digest = createHash('sha256').update(canonical).digest('hex');
      expect(fingerprint(given as Parameters<typeof fingerprint>[0])).toBe(digest);
    }),
    { numRuns: 1000 },
  );
});

test('task fingerprints stay the same across releases', () => {
  const work = { intent: 'extract', ref: 'pg:documents/42', tenant: 'é' };
  expect(fingerprint(work)).toBe(
    'f5d0879fa2216d4e08b3c45de068634d9a4fe3259f267ca3b6cb44e061959448',
  );
  expect(fingerprint({ ...work, group_id: 'g', data: { b: [1, 0.1], a: { z: null } } })).toBe(
    'ce9b1e5c3c44455dfc2f6a180fecc8da182db402e0c12424d013b36b8d099557',
  );
});

test.each(['2030-01-31T12:00Z', '2030-01-31T12:00+01:00', '2030-01-31T12:00:00.5Z'])(
  'a message may have the deadline %s',
  (deadline) => {
    expect(readTaskBody({ task_id: 'a', intent: 'b', deadline }).data).toMatchObject({ deadline });
  },
);

test.each(['"__proto__":{"a":1}', '"__proto__":null', '"data":{"__proto__":1}'])(
  'a message with %s is rejected',
  (field) => {
    const { error } = readTaskBody(JSON.parse(`{"task_id":"a","intent":"b",${field}}`));
    expect(error?.issues[0]?.message).toContain('has a field "__proto__"');
  },
);
