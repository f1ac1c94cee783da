import Ajv from 'ajv';
import Ajv2020 from 'ajv/dist/2020';
import * as fc from 'fast-check';

import type { Json, JsonObject } from '../../../../src/base/core/json';
import { compileSchema } from '../../../../src/base/jsonSchema/compile';
import { IN_PLACE } from '../../../../src/base/jsonSchema/keywords';
import { DRAFT_2020, DRAFT_7 } from './verdict';

const RUNS = Number(process.env.AGENT_SWARM_SCHEMA_RUNS ?? 250);

const name = fc.constantFrom('a', 'b', 'cc');
const small = fc.nat(2);
// These tests compare our validator with unmodified Ajv, whose `multipleOf` has rounding errors. So use only numbers
// that are exact in binary floating point.
const number = fc.constantFrom(-1, 0, 0.5, 1, 2, 3);
const pattern = fc.constantFrom('^a', 'c$', '^\\d+$', '^.$', '\\s', '^[^a]*$');
const scalar = fc.oneof(
  number,
  fc.constantFrom(null, true, false, '', 'a', 'cc', '1', 'ä ', 'true'),
);
const names = fc.uniqueArray(name, { maxLength: 2 });

const { data } = fc.letrec<{ data: Json }>((tie) => ({
  data: fc.oneof(
    { maxDepth: 3 },
    scalar,
    fc.array(tie('data'), { maxLength: 3 }),
    fc.dictionary(name, tie('data'), { maxKeys: 3, noNullPrototype: true }),
  ),
}));

/**
 * Returns whether a schema combines keywords for which unmodified Ajv gives wrong results or throws. See
 * `avoidAjvDefects`.
 */
const meetsAjvDefect = (schema: JsonObject) =>
  ((Array.isArray(schema.items) || 'prefixItems' in schema) &&
    ('contains' in schema || 'uniqueItems' in schema)) ||
  ('patternProperties' in schema && [...IN_PLACE, '$ref'].some((keyword) => keyword in schema));

/**
 * Generates random schemas. `$ref` appears only inside a property or item schema, so no generated schema can recurse
 * without consuming data.
 */
function schemas(is2020: boolean, depth: number, isBelow = false): fc.Arbitrary<JsonObject> {
  const type = fc.constantFrom('null', 'boolean', 'integer', 'number', 'string', 'array', 'object');
  const keywords: Record<string, fc.Arbitrary<Json>> = {
    ...{ type: fc.uniqueArray(type, { minLength: 1, maxLength: 3 }), const: data, pattern },
    ...{ enum: fc.uniqueArray(scalar, { minLength: 1, maxLength: 4 }), required: names },
    ...{ minimum: number, exclusiveMaximum: number, multipleOf: fc.constantFrom(0.5, 2) },
    ...{ minLength: small, maxItems: small, minProperties: small, uniqueItems: fc.boolean() },
    ...(isBelow && { $ref: fc.constantFrom('#', '#/definitions/d') }),
  };
  if (depth > 0) {
    const [same, below] = [isBelow, true].map((flag) => schemas(is2020, depth - 1, flag)) as [
      fc.Arbitrary<JsonObject>,
      fc.Arbitrary<JsonObject>,
    ];
    const list = (of: fc.Arbitrary<Json>) => fc.array(of, { minLength: 1, maxLength: 2 });
    const map = (key: fc.Arbitrary<string>, of: fc.Arbitrary<Json>) =>
      fc.dictionary(key, of, { minKeys: 1, maxKeys: 2, noNullPrototype: true });
    const rest = fc.oneof(below, fc.boolean());
    Object.assign(keywords, {
      ...{ allOf: list(same), anyOf: list(same), oneOf: list(same), not: same },
      ...{ if: same, then: same, else: same, contains: below, propertyNames: below },
      ...{ properties: map(name, below), patternProperties: map(pattern, below) },
      ...{ additionalProperties: rest, items: is2020 ? rest : fc.oneof(rest, list(below)) },
      ...(is2020
        ? {
            prefixItems: list(below),
            dependentRequired: map(name, names),
            dependentSchemas: map(name, same),
            maxContains: small,
          }
        : { additionalItems: rest, dependencies: map(name, fc.oneof(names, same)) }),
    });
  }
  const entries = Object.entries(keywords).flatMap(([keyword, arbitrary]) => ({
    arbitrary: arbitrary.map((value) => [keyword, value] as const),
    weight: ['$ref', 'properties', 'items', 'type'].includes(keyword) ? 4 : 1,
  }));
  return fc
    .array(fc.oneof(...entries), { minLength: 1, maxLength: 3 })
    .map((all) => Object.fromEntries(all))
    .map((schema) => ('contains' in schema ? { ...schema, minItems: 1 } : schema))
    .filter((schema) => !meetsAjvDefect(schema));
}

const cases = (is2020: boolean) =>
  fc.tuple(
    fc
      .tuple(schemas(is2020, 2), schemas(is2020, 1))
      .map(([root, d]) => ({ ...root, definitions: { d } })),
    fc.array(data, { minLength: 20, maxLength: 20 }),
    fc.boolean(),
  );

describe.each<[string, Pick<Ajv, 'compile'>]>([
  [DRAFT_7, new Ajv({ strict: false })],
  [DRAFT_2020, new Ajv2020({ strict: false })],
])('on generated schemas of %s', ($schema, ajv) => {
  const generated = cases($schema === DRAFT_2020);

  test('validation agrees with unmodified Ajv, with and without $schema', async () => {
    const counts = { valid: 0, invalid: 0 };
    const property = fc.property(generated, ([schema, values, isDeclared]) => {
      const ours = compileSchema(isDeclared ? { $schema, ...schema } : schema);
      const plain = ajv.compile(schema);
      for (const value of values) {
        const isValid = plain(value);
        expect([value, ours.problemOf(value) === undefined]).toEqual([value, isValid]);
        counts[isValid ? 'valid' : 'invalid'] += 1;
      }
    });
    await fc.assert(property, { numRuns: RUNS });
    expect(Math.min(counts.valid, counts.invalid)).toBeGreaterThan(RUNS * 4);
  });

  test('Clean Data returns a copy in which the only changes are removed fields and converted types', async () => {
    const meaning = (value: Json) =>
      value === null
        ? ''
        : JSON.stringify(value).replaceAll('"', '').replace('true', '1').replace('false', '0');
    const isPartOf = (part: Json, whole: Json): boolean => {
      if (typeof whole !== 'object' || whole === null) {
        const isNumberFromFlag = typeof whole === 'boolean' && typeof part === 'number';
        return whole === null
          ? part === null
          : meaning(part) === meaning(whole) && !isNumberFromFlag;
      }
      if (Array.isArray(whole) && (part as Json[]).length !== whole.length) return false;
      return Object.entries(part as JsonObject).every(([key, one]) =>
        isPartOf(one, (whole as JsonObject)[key] as Json),
      );
    };
    const property = fc.property(generated, ([schema, values]) => {
      const ours = compileSchema(schema);
      const before = JSON.stringify(values);
      expect(values.filter((value) => !isPartOf(ours.clean(value), value))).toEqual([]);
      expect(JSON.stringify(values)).toBe(before);
    });
    await fc.assert(property, { numRuns: RUNS / 2 });
  });
});
