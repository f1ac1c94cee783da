import { reviewSchema } from '../../../../src/base/jsonSchema/dataSchema';
import { DRAFT_2020, DRAFT_7, verdict } from './verdict';

const TEXT = { type: 'string' };
const PATTERN_BESIDE_ANY_OF = {
  patternProperties: { '^a': TEXT },
  anyOf: [{ minProperties: 1 }, { properties: { b: TEXT }, required: ['b'] }],
};

test.each([
  [
    { dependentRequired: { card: ['address'] } },
    { card: 1 },
    '"address" is missing, and is required together with "card"',
  ],
  [{ dependentSchemas: { card: { required: ['cvc'] } } }, { card: 1 }, '"cvc" is missing'],
  [{ prefixItems: [TEXT], items: false }, [1], '"0" must be string'],
  [{ prefixItems: [TEXT], items: false }, ['a'], 'valid'],
  [{ contains: TEXT, minContains: 2 }, ['a'], 'must contain at least 2 valid item(s)'],
  [
    { allOf: [{ properties: { a: {} } }], unevaluatedProperties: false },
    { a: 1, b: 1 },
    '"b" is not in the schema',
  ],
  [
    { if: { properties: { a: TEXT } }, unevaluatedProperties: false },
    { a: 'evaluated by if' },
    'valid',
  ],
  [{ items: [TEXT], additionalItems: false }, ['a', 1], 'must NOT have more than 1 items'],
  [{ items: [TEXT], minContains: 2, contains: {} }, [1, 2], '"0" must be string'],
  [
    { if: { properties: { a: TEXT } }, then: { required: ['b'] }, unevaluatedProperties: false },
    { a: 1 },
    '"a" is not in the schema',
  ],
  [{ items: [] }, [1], 'valid'],
  [{ prefixItems: [TEXT], contains: TEXT }, [], 'must contain at least 1 valid item(s)'],
  [{ items: { contains: TEXT } }, [['a'], []], '"1" must NOT have fewer than 1 items'],
  [{ items: [{}, {}, TEXT], uniqueItems: true }, [1, 1], 'must not have duplicate items'],
  [PATTERN_BESIDE_ANY_OF, { a: 'x' }, 'valid'],
  [{ ...PATTERN_BESIDE_ANY_OF, unevaluatedProperties: false }, { a: 'x' }, 'valid'],
  [{ ...PATTERN_BESIDE_ANY_OF, unevaluatedProperties: false }, { a: 1 }, '"a" must be string'],
  [{ minimum: 0, exclusiveMinimum: true }, 0, 'must be > 0'],
  [{ maximum: 0, exclusiveMaximum: false }, 0, 'valid'],
  [{ ...TEXT, nullable: true }, null, 'valid'],
  [{ $schema: DRAFT_7, dependentRequired: { card: ['address'] } }, { card: 1 }, 'valid'],
])(
  'validation supports keywords from every JSON Schema draft (schema: %j, data: %j, result: %s)',
  (schema, data, expected) => {
    expect(verdict(schema, data)).toBe(expected);
  },
);

test.each([
  ['$defs', { $ref: '#/$defs/a', $defs: { a: TEXT } }],
  ['an escaped pointer', { $ref: '#/definitions/a~1b%20c', definitions: { 'a/b c': TEXT } }],
  [
    "OpenAPI's components",
    { $ref: '#/components/schemas/A', components: { schemas: { A: TEXT } } },
  ],
  ['a tuple of draft 7', { $ref: '#/items/0', items: [TEXT] }],
  ['$anchor', { $ref: '#text', $defs: { a: { $anchor: 'text', ...TEXT } } }],
  ['an anchor of draft 7', { $ref: '#text', definitions: { a: { $id: '#text', ...TEXT } } }],
  ['a URN', { $id: 'urn:shop:order', $ref: 'urn:shop:order#/$defs/a', $defs: { a: TEXT } }],
  ['a relative $id', { $ref: 'Text', $defs: { a: { $id: 'Text', ...TEXT } } }],
  [
    'a pointer inside another $id',
    {
      $id: 'https://example.com/order.json',
      $ref: 'name.json',
      $defs: { a: false, name: { $id: 'name.json', $ref: '#/$defs/a', $defs: { a: TEXT } } },
    },
  ],
])('a reference to %s is resolved', (_name, schema) => {
  expect([verdict(schema, 'a'), verdict(schema, 1)]).toEqual(['valid', 'must be string']);
});

test.each([DRAFT_7, DRAFT_2020])('a reference to the meta-schema %s is resolved', ($ref) => {
  expect(verdict({ $ref }, { minLength: 1 })).toBe('valid');
  expect(verdict({ $ref }, { minLength: -1 })).toBe('"minLength" must be >= 0');
});

test('a recursive schema checks every level', () => {
  const tree = { properties: { name: TEXT, children: { items: { $ref: '#' } } } };
  const withLeaf = (name: unknown) => ({ children: [{}, { children: [{ name }] }] });
  expect(verdict(tree, withLeaf('a'))).toBe('valid');
  expect(verdict(tree, withLeaf(1))).toBe('"children.1.children.0.name" must be string');
});

test('$dynamicRef resolves to the outermost dynamic anchor on each evaluation path', () => {
  const listOf = (type: string) => ({
    $id: type,
    $ref: 'list',
    $defs: { item: { $dynamicAnchor: 'item', type } },
  });
  const list = {
    $id: 'list',
    items: { $dynamicRef: '#item' },
    $defs: { a: { $dynamicAnchor: 'item' } },
  };
  const schema = {
    properties: { names: listOf('string'), ages: listOf('number') },
    $defs: { list },
  };
  expect(verdict(schema, { names: ['a'], ages: [1] })).toBe('valid');
  expect(verdict(schema, { names: [1] })).toBe('"names.0" must be string');
  expect(verdict(schema, { ages: ['a'] })).toBe('"ages.0" must be number');
});

const deep = (depth: number): object =>
  JSON.parse(`${'{"not":'.repeat(depth)}{}${'}'.repeat(depth)}`) as object;

test.each([
  ['a reference to the root', { $ref: '#' }, 'its root refers to itself in an endless loop'],
  ['a loop through anyOf', { anyOf: [TEXT, { $ref: '#' }] }, 'its root refers to itself'],
  [
    'a loop through $dynamicRef',
    { $dynamicAnchor: 'a', not: { $dynamicRef: '#a' } },
    'its root refers',
  ],
  [
    'a loop of two definitions',
    {
      properties: { x: { $ref: '#/$defs/a' } },
      $defs: { a: { $ref: '#/$defs/b' }, b: { allOf: [{ $ref: '#/$defs/a' }] } },
    },
    '"$defs.a" refers to itself in an endless loop',
  ],
  [
    'a missing target',
    { items: { $ref: '#/$defs/a' } },
    `"items.$ref" can't resolve reference "#/$defs/a"`,
  ],
  ['20,000 levels', deep(20_000), 'it is nested too deeply'],
])(
  "a schema with %s is rejected with the form field's name and the problem",
  (_name, schema, problem) => {
    expect(() => reviewSchema('Result Schema', schema, { isStrict: false })).toThrow(
      `Result Schema is not valid: ${problem}`,
    );
  },
);

/** A schema of `count` definitions, each of which refers to the next. */
function chain(count: number, link: (next: object) => object, last: object = { type: 'object' }) {
  const links = Array.from({ length: count }, (_, at) => link({ $ref: `#/$defs/${at + 1}` }));
  return { $ref: '#/$defs/0', $defs: Object.fromEntries([...links, last].entries()) };
}

test('a schema whose references double with each definition is rejected once validation would not end', () => {
  const doubling = (count: number) => chain(count, (next) => ({ allOf: [next, next] }));
  expect(verdict(doubling(15), {})).toBe('valid');
  expect(() => reviewSchema('Data Schema', doubling(34), { isStrict: false })).toThrow(
    'references for a single value',
  );
});

test('data within the depth limit is not blamed if its schema overflows the stack', () => {
  const schema = chain(100, (next) => ({ type: 'array', allOf: [next] }), { items: { $ref: '#' } });
  const data = JSON.parse('['.repeat(99) + ']'.repeat(99)) as unknown;
  expect(verdict(schema, data)).toContain('the schema is too large');
});

test('a flat schema that overflows the stack is reported as too large', () => {
  const fields = Array.from({ length: 10_000 }, () => ({ type: 'string' }));
  const properties = Object.fromEntries(fields.entries());
  expect(() => reviewSchema('Data Schema', { properties }, { isStrict: false })).toThrow(
    'Data Schema is not valid: it is too large',
  );
});
