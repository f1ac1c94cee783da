import { expectCpuBelow } from '../../../support/time/cpuTime';
import { DRAFT_2020, DRAFT_7, EXPRESSION, nested, verdict } from './verdict';

describe.each([undefined, DRAFT_7, DRAFT_2020])('with $schema %s', ($schema) => {
  const properties = { zip: { pattern: '^\\d{5}$' }, country: { pattern: '^[A-Z]{2}$' } };
  const schema = { $schema, properties, patternProperties: { '^x-': { type: 'number' } } };

  test.each([
    [{ zip: '10115', country: 'DE', 'x-a': 1, 12345: 'text' }, 'valid'],
    [{ zip: '10115', country: '12345' }, '"country" must match pattern "^[A-Z]{2}$"'],
    [{ zip: 'none' }, '"zip" must match pattern "^\\d{5}$"'],
    [{ 'x-a': 'text' }, '"x-a" must be number'],
  ])('each field in %j is validated against its own pattern', (data, expected) => {
    expect(verdict(schema, data)).toBe(expected);
  });
});

test.each([
  [19.99, 0.01, true],
  [0.3, 0.1, true],
  [-1.15, 0.05, true],
  [0, 0.01, true],
  [1e21, 0.5, true],
  [3e-7, 1e-7, true],
  [19.995, 0.01, false],
  [1e-9, 0.01, false],
  [1e22, 3, false],
  [1e308, 0.123456789, false],
])('checking whether %d is a multiple of %d gives %s', (value, multipleOf, isMultiple) => {
  expect(verdict({ multipleOf }, value)).toBe(
    isMultiple ? 'valid' : `must be multiple of ${multipleOf}`,
  );
});

test.each([
  [{ required: ['constructor'] }, {}, '"constructor" is missing'],
  [{ properties: { toString: { type: 'string' } } }, {}, 'valid'],
  [{ type: 'object' }, null, 'must be object'],
  [{ type: 'null' }, null, 'valid'],
  [{ properties: { 'a/b': { const: 1 } } }, { 'a/b': 2 }, '"a/b" must be 1'],
  [{ properties: { a: false } }, { a: 1 }, '"a" is not allowed'],
  [{ propertyNames: { maxLength: 1 } }, { ab: 1 }, '"ab" is not an allowed field name'],
  [
    { uniqueItems: true },
    [
      { a: 1, b: 2 },
      { b: 2, a: 1 },
    ],
    'must not have duplicate items',
  ],
  [{ anyOf: [{ type: 'string' }, { type: 'null' }] }, 1, 'must be string or null'],
  [{ anyOf: [{ type: 'null' }, { required: ['city'], type: 'object' }] }, {}, '"city" is missing'],
  [
    { oneOf: [{ type: 'string' }, { minimum: 1 }, { maximum: 3 }] },
    2,
    'must match exactly one schema in oneOf',
  ],
  [
    {
      oneOf: ['a', 'b'].map((kind) => ({
        properties: { kind: { const: kind }, n: { minimum: 1 } },
      })),
    },
    { kind: 'b', n: 0 },
    '"n" must be >= 1',
  ],
])('given the schema %j and the data %j, the validator reports: %s', (schema, data, expected) => {
  expect(verdict(schema, data)).toBe(expected);
});

test('a recursive schema with alternatives takes linear time in the depth of the data', () => {
  expectCpuBelow(2000, () => {
    expect(verdict(EXPRESSION, nested(60, 1))).toBe('valid');
    expect(verdict(EXPRESSION, nested(60, 'x'))).toBe(
      `"${Array<string>(60).fill('left').join('.')}" must be object or number`,
    );
  });
});

test('data nested deeply enough to overflow the stack is reported as invalid', () => {
  const data = JSON.parse(`${'['.repeat(20_000)}${']'.repeat(20_000)}`) as unknown;
  expect(verdict({ items: { $ref: '#' } }, data)).toBe('is nested too deeply');
});
