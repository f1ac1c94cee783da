import type { JsonObject } from '../../core/json';
import { IN_PLACE } from './keywords';

/**
 * Rewrites a subschema into an equivalent one that avoids defects of Ajv 8. Each has a case in the tests of
 * `normalize`, which shows whether a newer Ajv still needs it.
 *
 * @param tracksEvaluated whether the document uses `unevaluatedProperties` or `unevaluatedItems`
 */
export function avoidAjvDefects(given: JsonObject, tracksEvaluated: boolean): JsonObject {
  // For an empty array, `contains` repeats its verdict on the previous array of a list.
  const needsItem = 'contains' in given && given.minContains !== 0 && !given.minItems;
  const bounded = needsItem ? { ...given, minItems: 1 } : given;
  // After a tuple, Ajv skips these keywords if the array is too short for the tuple's first rule.
  const schema =
    'prefixItems' in given
      ? moveToAllOf(bounded, ['contains', 'minContains', 'maxContains', 'uniqueItems'])
      : bounded;
  if (!tracksEvaluated) return schema;
  // Ajv counts the fields of an `if` as evaluated also when it fails, and not at all without `then`.
  const { if: condition, then = true } = schema;
  const withThen =
    condition === undefined
      ? schema
      : { ...schema, if: { not: { not: condition } }, then: { allOf: [condition, then] } };
  // `patternProperties` throws a TypeError when the subschemas beside it evaluated no field.
  const isCombined = [...IN_PLACE, '$ref'].some((keyword) => keyword in schema);
  return isCombined && 'patternProperties' in schema
    ? moveToAllOf(withThen, ['properties', 'patternProperties', 'additionalProperties'])
    : withThen;
}

function moveToAllOf(schema: JsonObject, keywords: readonly string[]): JsonObject {
  const entries = Object.entries(schema);
  const moved = entries.filter(([keyword]) => keywords.includes(keyword));
  if (moved.length === 0) return schema;
  return {
    ...Object.fromEntries(entries.filter(([keyword]) => !keywords.includes(keyword))),
    allOf: [schema.allOf ?? [], Object.fromEntries(moved)].flat(),
  };
}
