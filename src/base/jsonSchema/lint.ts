import { isObject, type Json, type JsonObject } from '../core/json';
import { ALL_FORMATS } from './formats';
import {
  AFTER_DRAFT_7,
  ANNOTATIONS,
  ASSERTIONS,
  KEYWORDS_BY_TYPE,
  type Path,
  typesOf,
} from './keywords';
import { isDraft7OrOlder, isInEffect, type NormalizedSchema } from './normalize';
import { SchemaError, show, showPath } from './problem';

/** A lint finding: a part of a valid schema that probably validates less than its author intended. */
export interface SchemaFinding {
  /** The message text that follows the form field's label, such as "checks nothing". */
  readonly problem: string;
  readonly hint: string;
  /** True for a definite mistake, false for something that may be intentional, such as a custom annotation. */
  readonly isMistake: boolean;
}

/** Keywords from JSON Schema, OpenAPI and common generators that are not meant to validate anything. */
const HARMLESS = new Set([
  ...ANNOTATIONS,
  ...['$schema', '$id', 'id', '$anchor', '$dynamicAnchor', '$recursiveAnchor', '$vocabulary'],
  ...['$defs', 'definitions', 'components', '$async', 'deprecated', 'readOnly', 'writeOnly'],
  ...['contentMediaType', 'contentEncoding', 'contentSchema', 'example', 'discriminator', 'xml'],
  ...['externalDocs', 'enumNames', 'markdownDescription', 'errorMessage', 'propertyOrdering'],
]);

/** Maps keywords of other validation libraries to their JSON Schema equivalents. */
const ALIASES = new Map(
  Object.entries({
    ...{ min: 'minimum', max: 'maximum', minlen: 'minLength', maxlen: 'maxLength' },
    ...{ regex: 'pattern', regexp: 'pattern', fields: 'properties', props: 'properties' },
    ...{ values: 'enum', choices: 'enum', allowedvalues: 'enum', unique: 'uniqueItems' },
    ...{ mandatory: 'required', requiredfields: 'required', requiredproperties: 'required' },
  }),
);

const SCHEMA_EXAMPLE =
  '{"type": "object", "properties": {"city": {"type": "string"}}, "required": ["city"]}';

const mistake = (problem: string, hint: string): SchemaFinding => ({
  problem,
  hint,
  isMistake: true,
});
const doubt = (problem: string, hint: string): SchemaFinding => ({
  problem,
  hint,
  isMistake: false,
});

/** Returns the findings for a schema, with definite mistakes first. */
export function lint(document: JsonObject, { sources }: NormalizedSchema): SchemaFinding[] {
  const isOldDraft = isDraft7OrOlder(document);
  const findings = [...sources].flatMap(([schema, path]) => {
    const whole = checksNothing(schema, path);
    if (whole) return [whole];
    return Object.keys(schema).flatMap(
      (keyword) => lintKeyword(keyword, schema, [...path, keyword], isOldDraft) ?? [],
    );
  });
  return findings.sort((one, other) => Number(other.isMistake) - Number(one.isMistake));
}

const isUnknown = (keyword: string): boolean =>
  !ASSERTIONS.has(keyword) && !HARMLESS.has(keyword) && !keyword.startsWith('x-');

const looksLikeSchema = (value: Json | undefined): boolean =>
  isObject(value) &&
  (isObject(value.properties) ||
    typeof value.$ref === 'string' ||
    ['anyOf', 'oneOf', 'allOf', 'enum', 'required'].some((name) => Array.isArray(value[name])) ||
    typesOf(value).some((type) => TYPES.includes(type)));

const TYPES: readonly Json[] = [
  'string',
  'number',
  'integer',
  'boolean',
  'array',
  'object',
  'null',
];

/** Keys under which LLM API requests and OpenAPI documents nest a schema. */
const WRAPPERS = [
  ...['schema', 'json_schema', 'jsonSchema', 'parameters', 'input_schema', 'inputSchema'],
  ...['function', 'response_format', 'responseSchema', 'outputSchema', 'format'],
];

/** Returns the path of the actual schema if the user pasted the surrounding API request along with it. */
function wrappedAt(value: JsonObject): Path | undefined {
  for (const name of WRAPPERS) {
    const inner = value[name];
    if (!isObject(inner)) continue;
    if (inner.type === 'object' || isObject(inner.properties)) return [name];
    const below = wrappedAt(inner);
    if (below) return [name, ...below];
  }
  return undefined;
}

function findWrapper(document: JsonObject): SchemaFinding | undefined {
  const path = 'properties' in document ? undefined : wrappedAt(document);
  return (
    path &&
    mistake(
      `checks nothing: the schema is wrapped in ${showPath(path)}`,
      `Enter only the value of ${showPath(path)}.`,
    )
  );
}

/**
 * Adds a better hint to the error if the invalid document is not really a schema. This happens when a pasted API
 * request has its own "type", or when sample data or a bare property list has a field named like a keyword.
 */
export function explainInvalid(document: JsonObject, error: SchemaError): SchemaError {
  const others = Object.fromEntries(Object.entries(document).filter(([name]) => isUnknown(name)));
  const isSchema = looksLikeSchema(document) || Object.keys(others).length === 0;
  const finding = findWrapper(document) ?? (isSchema ? undefined : checksNothing(others, []));
  if (!finding) return error;
  return new SchemaError(error.message, `The schema ${finding.problem}. ${finding.hint}`);
}

/** JSON Schema keywords that are also common field names in ordinary data. */
const ALSO_FIELD_NAMES = ['items', 'format', 'pattern', 'minimum', 'maximum'];

/**
 * Reports a schema object that has no validating keyword, typically a pasted API request, a bare property list or
 * sample data.
 */
function checksNothing(schema: JsonObject, path: Path): SchemaFinding | undefined {
  const keywords = Object.keys(schema);
  const unknown = keywords.filter(isUnknown);
  const isRoot = path.length === 0;
  const isPlainRoot = isRoot && unknown.length > 0 && !looksLikeSchema(schema.items);
  const checks = (keyword: string) => {
    if (isPlainRoot && ALSO_FIELD_NAMES.includes(keyword)) return false;
    return keyword === 'format' ? isKnownFormat(schema.format) || !isRoot : ASSERTIONS.has(keyword);
  };
  const wrapper = isRoot ? findWrapper(schema) : undefined;
  if (wrapper) return wrapper;
  // Below the root, {} and {"description": "…"} are the usual way to allow any value.
  if (keywords.some(checks) || (!isRoot && unknown.length === 0)) return undefined;
  // If every unknown keyword is a misspelling, `lintKeyword` gives a more precise message.
  if (unknown.length > 0 && unknown.every(intendedKeyword)) return undefined;
  const problem = isRoot ? 'checks nothing' : `checks nothing at ${showPath(path)}`;
  const bare = keywords.find((name) => isUnknown(name) && looksLikeSchema(schema[name]));
  if (bare !== undefined) {
    return mistake(
      `${problem}: ${show(bare)} is not inside "properties"`,
      'Put the fields into {"type": "object", "properties": {…}, "required": […]}.',
    );
  }
  const cause = unknown.length > 0 ? 'it looks like an example of the data' : 'it has no rules';
  return mistake(`${problem}: ${cause}`, `Enter a JSON Schema, such as ${SCHEMA_EXAMPLE}.`);
}

function lintKeyword(
  keyword: string,
  schema: JsonObject,
  path: Path,
  isOldDraft: boolean,
): SchemaFinding | undefined {
  const ignores = `ignores ${showPath(path)}`;
  const value = schema[keyword];
  if (isUnknown(keyword)) {
    const intended = intendedKeyword(keyword);
    const problem = `${ignores}, which is not a keyword of JSON Schema`;
    if (intended !== undefined && !(intended in schema)) {
      return mistake(problem, `Did you mean "${intended}"?`);
    }
    if (looksLikeSchema(value)) return mistake(problem, 'Move it into "properties".');
    return doubt(problem, `If it is a note, name it "x-${keyword}".`);
  }
  if (!ASSERTIONS.has(keyword)) return undefined;
  if (isOldDraft && AFTER_DRAFT_7.includes(keyword)) {
    return mistake(`${ignores}, which its draft does not support`, 'Remove "$schema".');
  }
  if (!isInEffect(keyword, schema)) {
    const companion = { additionalItems: 'a list in "items"', nullable: '"type"' }[keyword];
    const finding = companion === undefined ? mistake : doubt;
    return finding(
      `${ignores}, which needs ${companion ?? '"if"'} beside it`,
      'Add the missing keyword.',
    );
  }
  if (keyword === 'format' && typeof value === 'string' && !isKnownFormat(value)) {
    const problem = `${ignores}: the format ${show(value)} is unknown`;
    const intended = nearest(value, Object.keys(ALL_FORMATS));
    return intended === undefined
      ? doubt(problem, 'To check such values, use "pattern".')
      : mistake(problem, `Did you mean "${intended}"?`);
  }
  if (keyword === 'pattern' && typeof value === 'string' && /^\/\^|\$\/[a-z]{0,4}$/.test(value)) {
    return mistake(`has slashes around ${showPath(path)}, so it never matches`, 'Remove them.');
  }
  const [ownType] = Object.entries(KEYWORDS_BY_TYPE).find(([, all]) => all.includes(keyword)) ?? [];
  const types = typesOf(schema).map((type) => (type === 'integer' ? 'number' : type));
  if (ownType === undefined || types.length === 0 || types.includes(ownType)) return undefined;
  return doubt(
    `${ignores}, which only applies to the type "${ownType}"`,
    'Strings have "minLength" and "maxLength", numbers "minimum" and "maximum", arrays "minItems" and "maxItems".',
  );
}

const isKnownFormat = (name: Json | undefined): boolean =>
  typeof name === 'string' && Object.hasOwn(ALL_FORMATS, name);

const plain = (name: string): string => name.toLowerCase().replace(/[^a-z\d]/g, '');

const intendedKeyword = (written: string): string | undefined =>
  ALIASES.get(plain(written)) ?? nearest(written, [...ASSERTIONS]);

/**
 * Finds the entry of `known` that the user probably meant by `written`, allowing for a typo and for differences in case
 * and punctuation.
 */
function nearest(written: string, known: readonly string[]): string | undefined {
  const text = plain(written);
  const isTypoOf = (name: string) =>
    name.length > 3 &&
    // Skip names with digits: int16 and uint32 are not typos of int32.
    !/\d/.test(name) &&
    text.length < 30 &&
    editDistance(text, name) <= (name.length > 8 ? 2 : 1);
  return known.find((name) => plain(name) === text) ?? known.find((name) => isTypoOf(plain(name)));
}

/** Returns the edit distance, counting insertions, deletions, substitutions and adjacent transpositions. */
function editDistance(one: string, other: string): number {
  const rows: number[][] = [];
  const at = (row: number, column: number) => rows[row]?.[column] ?? Infinity;
  for (let row = 0; row <= one.length; row += 1) {
    const cells: number[] = [];
    rows.push(cells);
    for (let column = 0; column <= other.length; column += 1) {
      const isSwap = one[row - 1] === other[column - 2] && one[row - 2] === other[column - 1];
      cells.push(
        Math.min(
          row + column,
          at(row - 1, column) + 1,
          at(row, column - 1) + 1,
          at(row - 1, column - 1) + Number(one[row - 1] !== other[column - 1]),
          isSwap ? at(row - 2, column - 2) + 1 : Infinity,
        ),
      );
    }
  }
  return at(one.length, other.length);
}
