import { ownValueAt } from '../core/fields';
import { isObject, type Json, type JsonObject } from '../core/json';

/** A location in a schema or in data, as a list of keys. */
export type Path = readonly string[];

/** A custom keyword. Setting it to true at a schema's root enables validation of all known formats. */
export const ASSERT_FORMATS = 'x-assert-formats';

/** Keywords that only apply to values of one type. */
export const KEYWORDS_BY_TYPE: Readonly<Record<string, readonly string[]>> = {
  string: ['minLength', 'maxLength', 'pattern'],
  number: ['minimum', 'maximum', 'exclusiveMinimum', 'exclusiveMaximum', 'multipleOf'],
  array: [
    ...['items', 'prefixItems', 'additionalItems', 'unevaluatedItems', 'minItems', 'maxItems'],
    ...['uniqueItems', 'contains', 'minContains', 'maxContains'],
  ],
  object: [
    ...['properties', 'patternProperties', 'additionalProperties', 'unevaluatedProperties'],
    ...['required', 'propertyNames', 'minProperties', 'maxProperties'],
    ...['dependencies', 'dependentRequired', 'dependentSchemas'],
  ],
};

export const REFERENCES = ['$ref', '$dynamicRef', '$recursiveRef'];

/** Keywords whose subschemas apply to the same value as their parent, not to one of its fields or items. */
export const IN_PLACE = [
  ...['allOf', 'anyOf', 'oneOf', 'not', 'if', 'then', 'else'],
  ...['dependencies', 'dependentSchemas'],
];

/** Keywords that affect validation. `nullable` comes from OpenAPI. */
export const ASSERTIONS = new Set([
  ...['type', 'nullable', 'enum', 'const', 'format', ...REFERENCES, ...IN_PLACE],
  ...Object.values(KEYWORDS_BY_TYPE).flat(),
]);

/** Annotation keywords that have the same syntax in every supported draft. */
export const ANNOTATIONS = ['title', 'description', 'default', 'examples', '$comment'];

/** Keywords that draft 7 and its predecessors do not have. */
export const AFTER_DRAFT_7 = [
  ...['prefixItems', 'unevaluatedItems', 'minContains', 'maxContains', 'unevaluatedProperties'],
  ...['dependentRequired', 'dependentSchemas', '$dynamicRef', '$recursiveRef'],
];

/** Keywords whose value is an object of subschemas. */
export const SCHEMA_MAPS = ['properties', 'patternProperties', 'dependencies', 'dependentSchemas'];
const SCHEMA_LISTS = ['allOf', 'anyOf', 'oneOf', 'prefixItems', 'items'];
const SINGLE_SCHEMAS = [
  ...['not', 'if', 'then', 'else', 'items', 'additionalItems', 'unevaluatedItems', 'contains'],
  ...['additionalProperties', 'unevaluatedProperties', 'propertyNames'],
];

/**
 * Applies `replace` to each subschema in a keyword's value. Malformed values are left for the meta-schema to reject.
 */
export function mapSubschemas(
  keyword: string,
  value: Json,
  replace: (subschema: Json, path: Path) => Json,
): Json {
  if (Array.isArray(value) && SCHEMA_LISTS.includes(keyword)) {
    return value.map((one, index) => replace(one, [keyword, String(index)]));
  }
  if (isObject(value) && SCHEMA_MAPS.includes(keyword)) {
    return Object.fromEntries(
      Object.entries(value).map(([name, one]) => [name, replace(one, [keyword, name])]),
    );
  }
  return SINGLE_SCHEMAS.includes(keyword) ? replace(value, [keyword]) : value;
}

/** Returns the types that a schema allows, or an empty array if it does not restrict the type. */
export function typesOf({ type, nullable }: JsonObject): readonly Json[] {
  if (type === undefined) return [];
  return [type, nullable === true ? 'null' : []].flat();
}

/** The segments of a JSON Pointer, such as `/properties/a~1b`. */
export const splitPointer = (pointer: string): Path =>
  pointer
    .split('/')
    .slice(1)
    .map((segment) => segment.replaceAll('~1', '/').replaceAll('~0', '~'));

export function valueAt(json: Json | undefined, path: Path): Json | undefined {
  return ownValueAt(json, path) as Json | undefined;
}
