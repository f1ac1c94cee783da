import * as fc from 'fast-check';

import type { Json } from '../../../../../src/base/core/json';
import { excerptOf, MAX_INPUT_BYTES } from '../../../../../src/engine/tasks/lists/inputExcerpt';

const KEY = 'sk-abcDEF1234567890abcDEF';
const sizeOf = (value: Json) => Buffer.byteLength(JSON.stringify(value));

test('the excerpt of a small input is complete, with secrets masked', () => {
  const plain = { max_tokens: 5, tags: ['a', null, true], text: 'Grüße\n"quoted"' };
  const input = {
    ...plain,
    pin: 1234,
    headers: { 'X-Api-Key': 'abc' },
    note: `use ${KEY}`,
    [KEY]: 1,
  };
  expect(excerptOf(input)).toEqual({
    value: { ...plain, pin: '***', headers: { 'X-Api-Key': '***' }, note: 'use ***', '***': 1 },
    isTruncated: false,
    bytes: sizeOf(input),
  });
});

test('the value of a name-value pair is masked if its name suggests a secret', () => {
  const accept = { name: 'Accept', value: 'text/plain' };
  expect(excerptOf([{ name: 'X-Api-Key', value: 'hunter22' }, accept]).value).toEqual([
    { name: 'X-Api-Key', value: '***' },
    accept,
  ]);
});

test('an excerpt truncates a long string, so that later fields still fit', () => {
  expect(excerptOf({ text: '漢字'.repeat(50_000), language: 'Japanese' })).toMatchObject({
    value: { text: expect.stringMatching(/^[漢字]{500,}…$/) as string, language: 'Japanese' },
    isTruncated: true,
  });
});

test('an excerpt does not reveal part of a secret when the input is cut off in the middle of that secret', () => {
  for (let length = 1900; length < 3100; length += 7) {
    for (const before of ['x '.repeat(length / 2), 'a1'.repeat(length / 2)]) {
      const { value } = excerptOf(
        `${before} postgres://ada:hunter2hunter2@db ${'y '.repeat(2000)}`,
      );
      expect(value).not.toContain('hunt');
    }
  }
});

test('an excerpt is always smaller than 110 % of its size limit', async () => {
  await fc.assert(
    fc.property(
      fc.array(fc.jsonValue({ stringUnit: 'binary' }), { minLength: 100, maxLength: 300 }),
      (input) => {
        expect(sizeOf(excerptOf(input as Json).value)).toBeLessThan(1.1 * MAX_INPUT_BYTES);
      },
    ),
    { numRuns: 30 },
  );
});
