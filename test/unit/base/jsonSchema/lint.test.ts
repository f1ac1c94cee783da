import { formatError } from '../../../../src/base/core/errors';
import { reviewSchema } from '../../../../src/base/jsonSchema/dataSchema';
import { DRAFT_2020, DRAFT_7 } from './verdict';

const TEXT = { type: 'string' };
const REPORT = { type: 'object', properties: { summary: TEXT } };
const withField = (a: unknown) => ({ type: 'object', properties: { a } });

function review(schema: unknown, isStrict: boolean): { error?: string; warnings: string[] } {
  const warnings: string[] = [];
  try {
    reviewSchema('Schema', schema, { isStrict, warn: (text) => warnings.push(text) });
    return { warnings };
  } catch (error) {
    return { error: formatError(error), warnings };
  }
}

test.each([
  [
    { summary: 'A short text', score: 5 },
    /^Schema checks nothing: it looks like an example.*Enter a JSON Schema/,
  ],
  [{ items: [], total: 5 }, /^Schema checks nothing: it looks like an example/],
  [
    { name: 'Shirt', pattern: 'stripes', minimum: 2 },
    /^Schema checks nothing: it looks like an example/,
  ],
  [{ id: 7, title: 'Report', format: 'pdf' }, /^Schema checks nothing: it has no rules/],
  [{ $schema: DRAFT_2020, $defs: { REPORT } }, /^Schema checks nothing: it has no rules/],
  [{ summary: TEXT }, /"summary" is not inside "properties"\. Put the fields into/],
  [{ summary: TEXT, required: ['summary'] }, /ignores "summary".*Move it into "properties"/],
  [{ name: 'report', strict: true, schema: REPORT }, /wrapped in "schema"\. Enter only the value/],
  [{ name: 'report', input_schema: REPORT }, /wrapped in "input_schema"/],
  [withField({ street: 'Main St' }), /checks nothing at "properties.a": it looks like an example/],
  [withField({ street: TEXT }), /checks nothing at "properties.a": "street" is not inside/],
  [{ items: [{ sku: 'a' }] }, /checks nothing at "items.0"/],
  [{ type: 'object', require: ['summary'] }, /ignores "require".*Did you mean "required"\?/],
  [{ Type: 'object' }, /Did you mean "type"/],
  [{ type: 'object', propreties: {} }, /Did you mean "properties"/],
  [{ ...REPORT, additional_properties: false }, /Did you mean "additionalProperties"/],
  [withField({ ...TEXT, maxLenght: 3 }), /ignores "properties.a.maxLenght".*"maxLength"/],
  [withField({ type: 'number', min: 0 }), /Did you mean "minimum"/],
  [withField({ ref: '#/$defs/a' }), /Did you mean "\$ref"/],
  [{ $ref: '#/$defs/a', $defs: { a: { ...TEXT, enums: ['a'] } } }, /ignores "\$defs.a.enums"/],
  [withField({ format: 'datetime' }), /format "datetime" is unknown\. Did you mean "date-time"/],
  [withField({ pattern: '/^\\d+$/' }), /slashes around "properties.a.pattern"/],
  [{ ...REPORT, then: { required: ['a'] } }, /ignores "then", which needs "if"/],
  [{ $schema: DRAFT_7, dependentRequired: {} }, /its draft does not support\. Remove "\$schema"/],
])(
  'the mistake in the schema %j is an error in strict mode, and otherwise a warning',
  (schema, message) => {
    const text = expect.stringMatching(message);
    expect(review(schema, true)).toEqual({ error: text, warnings: [] });
    expect(review(schema, false)).toEqual({ warnings: [text] });
  },
);

test.each([
  [withField({ ...TEXT, unit: 'cm' }), /ignores "properties.a.unit".*name it "x-unit"/],
  [withField({ ...TEXT, format: 'phone' }), /format "phone" is unknown.*"pattern"/],
  [withField({ type: 'integer', format: 'int16' }), /format "int16" is unknown.*"pattern"/],
  [withField({ type: 'array', minLength: 1 }), /only applies to the type "string".*"minItems"/],
])(
  'the unusual but possibly intentional schema %j gets only a warning in strict mode',
  (schema, message) => {
    expect(review(schema, true)).toEqual({ warnings: [expect.stringMatching(message)] });
  },
);

test.each([
  [{ type: 'invoice' }, /"type" is "invoice", but must be one of .*"object","string"/],
  [{ type: ['string', 'date'] }, /"type.1" is "date", but must be one of .*"string"/],
  [withField('Berlin'), /"properties.a" is "Berlin", not a schema\. Describe the value/],
  [withField({ ...TEXT, required: true }), /"properties.a.required" is true, not a list of names/],
  [withField({ minLength: '3' }), /"properties.a.minLength" is "3", but must be integer/],
  [
    { $ref: '#/$defs/a', $defs: { a: { multipleOf: 0 } } },
    /"\$defs.a.multipleOf" is 0, but must be > 0/,
  ],
  [{ type: 'json_schema', json_schema: { schema: REPORT } }, /wrapped in "json_schema.schema"/],
  [{ type: 'function', function: { parameters: REPORT } }, /wrapped in "function.parameters"/],
  [{ title: TEXT, summary: TEXT }, /"summary" is not inside "properties"/],
  [{ type: 'invoice', total: 5, customer: 'Acme' }, /"type" is "invoice".*example/],
  [[REPORT], /is not a JSON object\. Enter a JSON Schema/],
])('the invalid schema %j is rejected with the location of the problem', (schema, message) => {
  expect(review(schema, false)).toEqual({ error: expect.stringMatching(message), warnings: [] });
});

test.each([
  { type: 'object' },
  { type: 'object', 'x-owner': 'me', required: ['a'], $comment: 'note' },
  { type: 'object', properties: { schema: REPORT, require: TEXT, type: TEXT, min: {}, b: true } },
  withField({ description: 'Any value', default: { city: 'Bern' }, examples: [{ city: 'Bern' }] }),
  withField({ enum: [{ city: 'Bern' }], deprecated: true }),
  withField({ type: 'integer', format: 'int64', minimum: 0, nullable: true, example: 5 }),
  { format: 'email' },
  { $id: 'urn:a:b', $schema: DRAFT_2020, $ref: '#/$defs/REPORT', $defs: { REPORT } },
])('the valid schema %j gets no error or warning', (schema) => {
  expect(review(schema, true)).toEqual({ warnings: [] });
});
