import { isObject, type Json, type JsonObject } from '../core/json';
import { getOrInsert } from '../core/maps';
import { defaultOf, rulesOf } from './cleaningRules';
import { convert, hasType } from './convert';
import { valueAt } from './keywords';
import { type NormalizedSchema, ROOT } from './normalize';

/**
 * Implements the Clean Data option: fills in defaults, converts types and removes unknown fields. Values that cannot be
 * converted are left for the validator to reject. Ajv's equivalent options are not used, because they round long
 * integers, turn null into 0, and keep changes made by `anyOf` or `oneOf` branches that failed.
 *
 * Values are never mutated, so a branch can be tried and discarded.
 */
export class Cleaner {
  /**
   * Cleaned values by schema and input. Without this memo, a recursive schema with alternatives takes exponential time.
   */
  private readonly memo = new Map<Json, Map<Json, Json>>();

  constructor(
    private readonly definitions: NormalizedSchema['definitions'],
    private readonly fits: (subschema: Json, value: Json) => boolean,
  ) {}

  cleanRoot(data: Json): Json {
    return this.clean(this.definitions.get(ROOT)?.schema, data, true);
  }

  /**
   * Cleans a value according to `schema`.
   *
   * @param isOnly true if no other subschema applies to the value. Only then may fields that `schema` does not list be
   *   removed
   */
  private clean(schema: Json | undefined, given: Json, isOnly = false): Json {
    if (!isObject(schema)) return given;
    if (isOnly || typeof given !== 'object') return this.apply(schema, given, isOnly);
    const known = getOrInsert(this.memo, schema, () => new Map());
    const cleaned = known.get(given) ?? this.apply(schema, given, false);
    known.set(given, cleaned).set(cleaned, cleaned);
    return cleaned;
  }

  private apply(schema: JsonObject, given: Json, isOnly: boolean): Json {
    const { types, isCombined, reference, allOf, choices, dependents } = rulesOf(schema);
    const knowsAll = isOnly && !isCombined;
    let value = converted(given, types);
    if (Array.isArray(value)) value = this.cleanItems(schema, value, knowsAll);
    if (isObject(value)) value = this.cleanFields(schema, value, knowsAll);
    if (!isCombined) return value;
    if (reference !== undefined) value = this.clean(this.definitions.get(reference)?.schema, value);
    for (const part of allOf) value = this.clean(part, value);
    for (const alternatives of choices) value = this.choose(alternatives, value);
    if (schema.if !== undefined) {
      value = this.clean(this.fits(schema.if, value) ? schema.then : schema.else, value);
    }
    for (const [field, part] of dependents) {
      if (isObject(value) && Object.hasOwn(value, field)) value = this.clean(part, value);
    }
    return value;
  }

  /**
   * Cleans a value for `anyOf` or `oneOf`, using a branch that it already satisfies, or else the branch that keeps the
   * most fields.
   */
  private choose(alternatives: readonly Json[], value: Json): Json {
    const fitting = alternatives.find((one) => this.fits(one, value));
    const candidates = (fitting === undefined ? alternatives : [fitting])
      .map((one) => [one, this.clean(one, value)] as const)
      .filter(([one, cleaned]) => this.fits(one, cleaned))
      .map(([, cleaned]) => cleaned);
    const names = isObject(value) ? Object.keys(value) : [];
    const kept = (cleaned: Json) =>
      names.filter((name) => valueAt(cleaned, [name]) !== undefined).length;
    const [best = value] = candidates.sort((one, other) => kept(other) - kept(one));
    return best;
  }

  private cleanItems(schema: JsonObject, given: readonly Json[], knowsAll: boolean): Json[] {
    const { tuple } = rulesOf(schema);
    const items = [...given];
    for (const fallback of tuple.slice(given.length).map(defaultOf)) {
      if (fallback === undefined) break;
      items.push(copyOf(fallback));
    }
    return items.map((item, index) =>
      this.clean(tuple[index] ?? schema.items, item, knowsAll && tuple.length === 0),
    );
  }

  private cleanFields(schema: JsonObject, given: JsonObject, knowsAll: boolean): JsonObject {
    const fields = Object.entries(given);
    for (const [name, fallback] of rulesOf(schema).defaults) {
      if (!Object.hasOwn(given, name)) fields.push([name, copyOf(fallback)]);
    }
    const cleaned = fields.map(([name, value]) => [
      name,
      this.cleanField(schema, name, value, knowsAll),
    ]);
    return Object.fromEntries(cleaned.filter(([, value]) => value !== undefined)) as JsonObject;
  }

  /** @returns undefined when the field is removed */
  private cleanField(
    schema: JsonObject,
    name: string,
    value: Json,
    knowsAll: boolean,
  ): Json | undefined {
    const { properties, patterns, required, mentioned } = rulesOf(schema);
    const own = properties.get(name);
    const matching = patterns.filter((pattern) => this.fits(pattern.name, name));
    if (own === undefined && matching.length === 0) {
      const isUnknown = knowsAll && 'properties' in schema && !mentioned.has(name);
      const others = schema.additionalProperties ?? !isUnknown;
      return others === false ? undefined : this.clean(others, value);
    }
    // Databases and LLMs write null for a missing field. So if an optional field is null and its schema forbids null,
    // drop the field. A field with a default is the exception, because null could mean "use the default" or "no value".
    // That null is left for the validator to reject.
    const mayBeAbsent = value === null && own !== undefined && !required.has(name);
    if (mayBeAbsent && defaultOf(own) === undefined && !this.fits(own, null)) return undefined;
    const cleaned = this.clean(own, value, knowsAll && matching.length === 0);
    return matching.reduce((one, pattern) => this.clean(pattern.value, one), cleaned);
  }
}

function converted(value: Json, types: readonly Json[]): Json {
  if (types.some((type) => hasType(value, type))) return value;
  const [result = value] = types
    .map((type) => convert(value, type))
    .filter((one) => one !== undefined);
  return result;
}

const copyOf = (value: Json): Json => (typeof value === 'object' ? structuredClone(value) : value);
