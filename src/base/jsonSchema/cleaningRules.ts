import { isObject, type Json, type JsonObject } from '../core/json';
import { typesOf, valueAt } from './keywords';
import { MEMOIZED_REF } from './normalize';

/**
 * The parts of a normalised subschema that `Cleaner` needs, extracted once. Extracting them per value would dominate
 * the running time.
 */
export interface CleaningRules {
  readonly types: readonly Json[];
  /** Whether other subschemas (`allOf`, `$ref` and so on) also apply to the value and may declare further fields. */
  readonly isCombined: boolean;
  readonly reference: string | undefined;
  readonly allOf: readonly Json[];
  /** The alternative subschemas, as one list each for `anyOf` and `oneOf`. */
  readonly choices: readonly (readonly Json[])[];
  /** Pairs of a field name and the subschema that applies when the data contains that field. */
  readonly dependents: readonly (readonly [field: string, schema: Json])[];
  readonly tuple: readonly Json[];
  readonly properties: ReadonlyMap<string, Json>;
  readonly patterns: readonly { readonly name: Json; readonly value: Json }[];
  readonly defaults: readonly (readonly [field: string, value: Json])[];
  readonly required: ReadonlySet<Json>;
  /**
   * Field names listed in `required` or `dependentRequired`. They are kept even if `properties` does not declare them.
   */
  readonly mentioned: ReadonlySet<Json>;
}

const COMBINING = [
  ...['allOf', 'anyOf', 'oneOf', 'if', '$ref', MEMOIZED_REF],
  ...['dependencies', 'dependentSchemas', 'unevaluatedProperties'],
];

const cache = new WeakMap<JsonObject, CleaningRules>();

export function rulesOf(schema: JsonObject): CleaningRules {
  const known = cache.get(schema);
  if (known) return known;
  const properties = entriesOf(schema.properties);
  const required = listOf(schema.required);
  const rules: CleaningRules = {
    types: typesOf(schema),
    isCombined: COMBINING.some((keyword) => keyword in schema),
    reference: (schema.$ref ?? schema[MEMOIZED_REF]) as string | undefined,
    allOf: listOf(schema.allOf),
    choices: [schema.anyOf, schema.oneOf].filter((list) => Array.isArray(list)),
    dependents: [schema.dependencies, schema.dependentSchemas].flatMap(entriesOf),
    tuple: listOf(schema.prefixItems),
    properties: new Map(properties),
    patterns: entriesOf(schema.patternProperties).map(([pattern, value]) => ({
      name: { pattern },
      value,
    })),
    defaults: properties.flatMap(([name, field]) => {
      const value = defaultOf(field);
      return value === undefined ? [] : [[name, value] as const];
    }),
    required: new Set(required),
    mentioned: new Set([...required, ...entriesOf(schema.dependentRequired).flat(2)]),
  };
  cache.set(schema, rules);
  return rules;
}

export const defaultOf = (schema: Json): Json | undefined => valueAt(schema, ['default']);

const listOf = (value: Json | undefined): readonly Json[] => (Array.isArray(value) ? value : []);

const entriesOf = (value: Json | undefined) => (isObject(value) ? Object.entries(value) : []);
