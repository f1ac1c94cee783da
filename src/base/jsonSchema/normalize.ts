import { isObject, type Json, type JsonObject } from '../core/json';
import { avoidAjvDefects } from './ajvWorkarounds';
import {
  AFTER_DRAFT_7,
  ANNOTATIONS,
  ASSERTIONS,
  IN_PLACE,
  mapSubschemas,
  type Path,
  REFERENCES,
} from './keywords';
import { SchemaError, showPath } from './problem';
import { type DynamicScope, type LocatedSchema, References } from './references';

/**
 * A schema of any draft, rewritten as draft 2020-12 with all references resolved. The validator, `Cleaner` and cycle
 * detection all use this form, so they need not handle drafts, base URIs or dynamic scopes. Ajv's own resolver is
 * avoided because it overflows the stack on some valid combinations of `$id` and `$dynamicRef`.
 */
export interface NormalizedSchema {
  /** The root schema and every referenced subschema, keyed by the generated names that the rewritten `$ref`s use. */
  readonly definitions: ReadonlyMap<string, Definition>;
  /** Every reachable subschema in its original form, with its location in the document. */
  readonly sources: ReadonlyMap<JsonObject, Path>;
  /** Whether the document uses `unevaluatedProperties` or `unevaluatedItems`. */
  readonly tracksEvaluated: boolean;
}

export interface Definition {
  readonly schema: Json;
  /** The definition's location in the original document. */
  readonly path: Path;
}

export const ROOT = 'schema0';

/**
 * A custom keyword that acts like `$ref` but memoises its results. It replaces each `$ref` that points back to the
 * current or an earlier definition. Every recursive schema has at least one such back reference.
 */
export const MEMOIZED_REF = 'memoizedRef';

/** Matches the URIs of the meta-schemas that Ajv can resolve itself. */
const META_SCHEMA = /^https?:\/\/json-schema\.org\/(?:draft-07\/schema|draft\/2020-12\/)/;

/** Whether the schema declares draft 7 or older. Without `$schema`, the keywords of all drafts apply. */
export const isDraft7OrOlder = ({ $schema }: JsonObject): boolean =>
  typeof $schema === 'string' && /draft-0[3-7]/.test($schema);

interface Target {
  readonly index: number;
  readonly located: LocatedSchema;
  readonly scope: DynamicScope;
  /**
   * The referenced subschemas that apply to the same value as this subschema, rather than to a field or item of it. A
   * cycle of such references would make validation loop forever.
   */
  readonly inPlace: Target[];
}

/** @throws SchemaError if a reference cannot be resolved, or if references would keep validation from ending */
export function normalize(document: JsonObject): NormalizedSchema {
  const references = new References(document);
  const ignored = isDraft7OrOlder(document) ? AFTER_DRAFT_7 : [];
  const tracksEvaluated = /"unevaluated(?:Properties|Items)":/.test(JSON.stringify(document));
  const targets = new Map<string, Target>();
  const sources = new Map<JsonObject, Path>();

  /**
   * Returns the `Target` entry for a referenced subschema, creating it on first use. Each dynamic scope gets its own
   * entry, because `$dynamicRef` may resolve differently in each.
   */
  function targetOf(located: LocatedSchema, scope: DynamicScope): Target {
    const anchors = [...scope].map(([name, { path }]) => [name, path]).sort();
    const key = JSON.stringify([located.path, anchors]);
    const target = targets.get(key) ?? { index: targets.size, located, scope, inPlace: [] };
    targets.set(key, target);
    return target;
  }

  function rewrite(
    at: LocatedSchema,
    outer: DynamicScope,
    owner: Target,
    isInPlace: boolean,
  ): Json {
    const { schema, path, base } = at;
    if (!isObject(schema)) return schema;
    sources.set(schema, path);
    const scope = references.enter(outer, at);
    const rewritten: JsonObject = {};
    const referred: JsonObject[] = [];
    for (const [keyword, value] of Object.entries(schema)) {
      if (!isInEffect(keyword, schema) || ignored.includes(keyword)) continue;
      if (!REFERENCES.includes(keyword)) {
        const staysInPlace = isInPlace && IN_PLACE.includes(keyword);
        rewritten[keyword] = mapSubschemas(keyword, value, (one, below) =>
          rewrite(references.locate(one, [...path, ...below], base), scope, owner, staysInPlace),
        );
      } else if (typeof value === 'string' && META_SCHEMA.test(value)) {
        referred.push({ $ref: value });
      } else {
        const target = targetOf(references.resolve(keyword, at, scope), scope);
        if (isInPlace) owner.inPlace.push(target);
        // Do not use `MEMOIZED_REF` if the schema has `unevaluatedProperties` or `unevaluatedItems`. For those, Ajv
        // must track which fields were validated, and it cannot do so inside a custom keyword.
        const isMemoized = !tracksEvaluated && target.index <= owner.index;
        referred.push({ [isMemoized ? MEMOIZED_REF : '$ref']: nameOf(target) });
      }
    }
    const [first, ...more] = referred;
    if (more.length > 0) rewritten.allOf = [rewritten.allOf ?? [], more].flat();
    return avoidAjvDefects({ ...asDraft2020(rewritten), ...first }, tracksEvaluated);
  }

  const definitions = new Map<string, Definition>();
  targetOf(references.root, references.enter(new Map(), references.root));
  // `rewrite` adds targets to the map, and this loop visits those too.
  for (const target of targets.values()) {
    const { located, scope } = target;
    const schema = rewrite(located, scope, target, true);
    definitions.set(nameOf(target), { schema, path: located.path });
  }
  checkReferences(targets.values());
  return { definitions, sources, tracksEvaluated };
}

const nameOf = ({ index }: Target): string => `schema${index}`;

/**
 * Whether a keyword has any effect in this schema. False for unknown keywords, and for keywords that lack a required
 * sibling, such as `then` without `if`.
 */
export function isInEffect(keyword: string, schema: JsonObject): boolean {
  if (keyword === 'then' || keyword === 'else') return 'if' in schema;
  if (keyword === 'additionalItems') return Array.isArray(schema.items);
  // Like OpenAPI, ignore `nullable` without `type`. Documents often put it next to `$ref` or `allOf`.
  if (keyword === 'nullable') return 'type' in schema;
  return ASSERTIONS.has(keyword) || ANNOTATIONS.includes(keyword);
}

/** Rewrites the tuples of draft 7, and the boolean `exclusiveMinimum` of draft 4 and OpenAPI 3.0. */
function asDraft2020(schema: JsonObject): JsonObject {
  const { items, additionalItems, ...result } = schema;
  if (Array.isArray(items)) {
    if (items.length > 0) result.prefixItems = items;
    if (additionalItems !== undefined) result.items = additionalItems;
  } else if (items !== undefined) result.items = items;
  for (const [exclusive, inclusive] of [
    ['exclusiveMinimum', 'minimum'],
    ['exclusiveMaximum', 'maximum'],
  ] as const) {
    const limit = schema[inclusive];
    if (typeof schema[exclusive] !== 'boolean' || limit === undefined) continue;
    if (schema[exclusive]) result[exclusive] = limit;
    else Reflect.deleteProperty(result, exclusive);
  }
  return result;
}

/**
 * Maximum number of references that validation may follow for one value. The number doubles with each definition that
 * refers to the next twice, so a small schema could block the process for hours.
 */
const MAX_FOLLOWED = 10_000_000;

function checkReferences(targets: Iterable<Target>): void {
  const counts = new Map<Target, 'open' | number>();
  const visit = (target: Target): number => {
    const known = counts.get(target);
    if (typeof known === 'number') return known;
    if (known === 'open') {
      throw new SchemaError(
        `${showPath(target.located.path)} refers to itself in an endless loop`,
        'A recursive "$ref" must be inside "properties" or "items", so that it applies to a part of the value.',
      );
    }
    counts.set(target, 'open');
    let count = 0;
    for (const next of target.inPlace) count += 1 + visit(next);
    if (count > MAX_FOLLOWED) {
      throw new SchemaError(
        `${showPath(target.located.path)} follows more than ${MAX_FOLLOWED} references for a single value`,
        'Remove repeated references to the same definition from "allOf", "anyOf" and "oneOf".',
      );
    }
    counts.set(target, count);
    return count;
  };
  for (const target of targets) visit(target);
}
