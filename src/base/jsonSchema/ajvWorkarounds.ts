import type { JsonObject } from '../core/json';
import { IN_PLACE } from './keywords';

/**
 * Rewrites a subschema into an equivalent form that avoids bugs in Ajv 8. Each workaround has a case in the `normalize`
 * tests, which shows whether a newer Ajv still needs it.
 *
 * @param tracksEvaluated whether the document uses `unevaluatedProperties` or `unevaluatedItems`
 */
export function avoidAjvDefects(given: JsonObject, tracksEvaluated: boolean): JsonObject {
  // Ajv bug: when it checks several arrays against `contains`, an empty array gets the previous array's result. Add
  // `minItems`, so that empty arrays are rejected first.
  const needsItem = 'contains' in given && given.minContains !== 0 && !given.minItems;
  const bounded = needsItem ? { ...given, minItems: 1 } : given;
  // Ajv bug: if a schema has `prefixItems`, Ajv skips `contains` and `uniqueItems` for short arrays. This happens when
  // the array ends before the first constrained position. Move the skipped keywords into `allOf`, where they are always
  // checked.
  const schema =
    'prefixItems' in given
      ? moveToAllOf(bounded, ['contains', 'minContains', 'maxContains', 'uniqueItems'])
      : bounded;
  if (!tracksEvaluated) return schema;
  // Ajv bug: for `unevaluatedProperties`, the fields in `if` should count as evaluated exactly when `if` matches. Ajv
  // counts them even when `if` fails, and never counts them when `then` is missing.
  const { if: condition, then = true } = schema;
  const withThen =
    condition === undefined
      ? schema
      : { ...schema, if: { not: { not: condition } }, then: { allOf: [condition, then] } };
  // Ajv's `patternProperties` throws a TypeError if its sibling subschemas have not evaluated any field.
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
