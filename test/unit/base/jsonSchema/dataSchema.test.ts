import { checkData, dataSchema } from '../../../../src/base/jsonSchema/dataSchema';
import { expectCpuBelow } from '../../../support/time/cpuTime';

const check = (schema: object, data: unknown, clean = false) =>
  checkData(data, dataSchema.parse({ schema, clean }));

const ORDER = {
  type: 'object',
  properties: {
    city: { type: 'string', default: 'Bern' },
    pages: { type: 'integer' },
    lines: { type: 'array', items: { type: 'object', properties: { sku: { type: 'string' } } } },
    kind: { enum: ['a', 'b'] },
    at: { type: 'string', format: 'date-time' },
  },
  required: ['pages'],
};

test.each([
  [{}, '"pages" is missing'],
  [{ pages: 'x' }, '"pages" must be integer'],
  [{ pages: 1, lines: [{}, { sku: 1 }] }, '"lines.1.sku" must be string'],
  [{ pages: 1, kind: 'c' }, '"kind" must be one of ["a","b"]'],
  [{ pages: 1, at: 'soon' }, '"at" must match format "date-time"'],
])('the data %j fails Data Schema validation: %s', (data, problem) => {
  expect(check(ORDER, data)).toEqual({ kind: 'invalid', problem });
});

test('Clean Data returns a copy with defaults filled in, types converted and unknown fields removed', () => {
  const given = { pages: '3', more: 1, lines: [{ sku: 7, more: 1 }], at: new Date(0) };
  expect(check(ORDER, given, true)).toEqual({
    kind: 'valid',
    data: { city: 'Bern', pages: 3, lines: [{ sku: '7' }], at: '1970-01-01T00:00:00.000Z' },
  });
  expect(given).toMatchObject({ pages: '3', more: 1, lines: [{ sku: 7, more: 1 }] });
  const data = { pages: 3, more: 1 };
  expect(check(ORDER, data)).toEqual({ kind: 'valid', data });
});

test('Clean Data keeps fields that are described by another allOf branch or by additionalProperties', () => {
  const part = (name: string) => ({ type: 'object', properties: { [name]: {} }, required: [name] });
  const data = { a: 1, b: 2 };
  expect(check({ allOf: [part('a'), part('b')] }, data, true)).toEqual({ kind: 'valid', data });
  const map = { type: 'object', additionalProperties: { type: 'number' } };
  expect(check(map, data, true)).toEqual({ kind: 'valid', data });
});

test.each([
  ['a pattern', { type: 'string', pattern: '^(a+)+$' }, `${'a'.repeat(50_000)}!`],
  ['uniqueItems', { type: 'array', uniqueItems: true }, [...Array(100_000).keys(), 7]],
])('worst-case input for %s is validated in under 2 s of CPU time', (_name, value, given) => {
  expectCpuBelow(2000, () => {
    expect(check({ properties: { value } }, { value: given })).toMatchObject({ kind: 'invalid' });
  });
});

test.each([
  [{ type: 'text' }, /is not valid: .*type.* is .*text.*, but must be one of/],
  [{ $ref: 'https://example.com/order.json' }, /can't resolve reference/],
  [{ properties: { a: { pattern: '(?=a)' } } }, /invalid or unsupported/],
])('the invalid Data Schema %j is rejected when the settings are parsed', (schema, problem) => {
  expect(() => dataSchema.parse({ schema })).toThrow(problem);
});

test.each([
  'http://json-schema.org/draft-07/schema#',
  'https://json-schema.org/draft/2020-12/schema',
])(
  'with JSON Schema version %s, validation is synchronous even if the schema sets $async',
  ($schema) => {
    const schema = { $schema, $async: true, required: ['a'] };
    expect(check(schema, {})).toEqual({ kind: 'invalid', problem: '"a" is missing' });
  },
);
