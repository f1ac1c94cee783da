import { parseJson } from '../../../../src/base/messages/body';
import { expectCpuBelow } from '../../../support/time/cpuTime';
import { cleaned, EXPRESSION, nested, verdict } from './verdict';

const field = (type: unknown) => ({ properties: { a: { type } }, required: ['a'] });
const closed = (properties: object) => ({
  type: 'object',
  properties,
  additionalProperties: false,
});
const [TEXT, NUMBER] = [{ type: 'string' }, { type: 'number' }];

test.each([
  ['integer', ' 3 ', 3],
  ['integer', '08', 8],
  ['integer', '3.0', 3],
  ['integer', '9007199254740991', Number.MAX_SAFE_INTEGER],
  ['number', '-1.50', -1.5],
  ['number', '1e3', 1000],
  ['string', 7, '7'],
  ['string', true, 'true'],
  ['boolean', 'TRUE', true],
  ['boolean', 0, false],
  [['number', 'null'], '', null],
  [['null', 'string'], 0, '0'],
  [['integer', 'string'], '007', '007'],
])(
  'for a field of the type %j, Clean Data converts the value %j to %j',
  (type, given, expected) => {
    expect(cleaned(field(type), { a: given })).toEqual({ a: expected });
  },
);

test.each([
  ['number', [null, true, false, ' ', '0x10', 'Infinity', '1e400', '1e-400', '1,5', [1]]],
  ['integer', ['01067', '+491701234567', '1.5', '9007199254740993.0']],
  ['string', [null, ['a']]],
  ['boolean', [null, '', 2]],
  ['null', [0, false]],
])('Clean Data rejects values whose meaning would change when converted to %s', (type, values) => {
  for (const a of values) expect(cleaned(field(type), { a })).toBe(`"a" must be ${type}`);
});

test.each(['integer', 'number'])('a 64-bit ID of the type %s is never rounded', (type) => {
  const data = parseJson('{"a":7091800003790954036}');
  const problem = expect.stringMatching(/^"a" has too many digits.*\["integer", "string"\]$/);
  expect([cleaned(field(type), data), verdict(field(type), data)]).toEqual([problem, problem]);
  expect(cleaned(field([type, 'string']), data)).toEqual({ a: '7091800003790954036' });
});

test.each([
  ['an optional null', { properties: { a: NUMBER } }, { a: null }, {}],
  [
    'null with a default',
    { properties: { a: { ...NUMBER, default: 5 } } },
    { a: null },
    '"a" must be number',
  ],
  [
    'null in a list',
    { properties: { a: { items: NUMBER } } },
    { a: [null] },
    '"a.0" must be number',
  ],
  [
    'a nullable string',
    { properties: { a: { anyOf: [TEXT, { type: 'null' }] } } },
    { a: null },
    { a: null },
  ],
  [
    'a value that fits a later alternative',
    { properties: { a: { anyOf: [NUMBER, TEXT] } } },
    { a: '7' },
    { a: '7' },
  ],
  [
    'an alternative that needs a conversion',
    { properties: { a: { oneOf: [{ type: 'null' }, NUMBER] } } },
    { a: '7' },
    { a: 7 },
  ],
  [
    'the fields of a later alternative',
    { anyOf: [closed({ a: TEXT }), closed({ b: NUMBER })] },
    { b: '1', c: 1 },
    { b: 1 },
  ],
  [
    'the conversions of a failed alternative',
    { anyOf: [{ properties: { a: NUMBER, b: false } }, { properties: { b: NUMBER } }] },
    { a: '1.10', b: '2' },
    { a: '1.10', b: 2 },
  ],
  ['an "if" condition', { if: { properties: { a: NUMBER } }, then: false }, { a: '1' }, { a: '1' }],
  [
    'a "then" branch',
    { if: { required: ['a'] }, then: { properties: { b: NUMBER } } },
    { a: 1, b: '2' },
    { a: 1, b: 2 },
  ],
  [
    'a field that is only required',
    { properties: { a: TEXT }, required: ['b'] },
    { b: 1, c: 1 },
    { b: 1 },
  ],
  [
    'the fields of a dependent schema',
    { properties: { a: {} }, dependentSchemas: { a: { properties: { b: NUMBER } } } },
    { a: 1, b: '2' },
    { a: 1, b: 2 },
  ],
  [
    'pattern properties',
    { properties: {}, patternProperties: { '^n': NUMBER } },
    { n1: '1', b: 1 },
    { n1: 1 },
  ],
  ['a map', { additionalProperties: NUMBER }, { constructor: '1' }, { constructor: 1 }],
  [
    'a tuple',
    { properties: { a: { items: [NUMBER, { default: 'x' }] } } },
    { a: ['1'] },
    { a: [1, 'x'] },
  ],
  [
    'a definition',
    {
      properties: { a: { $ref: '#/$defs/a' } },
      $defs: { a: closed({ n: NUMBER, d: { default: [] } }) },
    },
    { a: { n: '1', other: 1 } },
    { a: { n: 1, d: [] } },
  ],
])('Clean Data follows the schema correctly for %s', (_name, schema, data, expected) => {
  expect(cleaned(schema, data)).toEqual(expected);
});

test('each task gets its own copy of a schema default', () => {
  const schema = { properties: { tags: { default: [] } } };
  (cleaned(schema, {}) as { tags: string[] }).tags.push('changed');
  expect(cleaned(schema, {})).toEqual({ tags: [] });
});

test('Clean Data does not take exponential time for a recursive schema with alternatives', () => {
  expectCpuBelow(2000, () => {
    expect(cleaned(EXPRESSION, nested(60, '1'))).toEqual(nested(60, 1));
    expect(cleaned(EXPRESSION, nested(60, 'x'))).toMatch(/must be object or number$/);
  });
});
