import type { JsonObject } from '../../core/json';
import { IN_PLACE } from './keywords';

/**
 * Rewrites a subschema into an equivalent one that avoids defects of Ajv 8. Each has a case in the tests of
 * `normalize`, which shows whether a newer Ajv still needs it.
 *
 * @param tracksEvaluated whether the document uses `unevaluatedProperties` or `unevaluatedItems`
 */
export function avoidAjvDefects(given: JsonObject, tracksEvaluated: boolean): JsonObject {
  // After a tuple, Ajv skips these keywords if the array is too short for the tuple's first rule.
  const schema =
    'prefixItems' in given
      ? moveToAllOf(given, ['contains', 'minContains', 'maxContains', 'uniqueItems'])
      : given;
  if (!tracksEvaluated) return schema;
  // Ajv loses the fields that `if` evaluated unless `then` has a keyword.
  const withThen = 'if' in schema ? { then: { minProperties: 0 }, ...schema } : schema;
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
