import { isObject, type Json, type JsonObject } from '../../core/json';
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
import { type DynamicScope, type Located, References } from './references';

/**
 * A schema of any draft, rewritten as 2020-12 with all references resolved. Ajv, Clean Data and the loop check share
 * this form, so none of them needs to know drafts, base URIs or dynamic scopes. Ajv's own resolver overflows the stack
 * on some valid combinations of `$id` and `$dynamicRef`.
 */
export interface NormalizedSchema {
  /** The root and each target of a reference, by the name that `$ref` now has. */
  readonly definitions: ReadonlyMap<string, Definition>;
  /** The subschemas in use, as they were written. */
  readonly sources: ReadonlyMap<JsonObject, Path>;
  /** Whether it uses `unevaluatedProperties` or `unevaluatedItems`. */
  readonly tracksEvaluated: boolean;
}

export interface Definition {
  readonly schema: Json;
  /** Where it was written. */
  readonly path: Path;
}

export const ROOT = 'schema0';

/** Replaces `$ref` where a definition refers to itself or an earlier one, as every recursive schema does. */
export const MEMOIZED_REF = 'memoizedRef';

/** Ajv has these documents built in. */
const META_SCHEMA = /^https?:\/\/json-schema\.org\/(?:draft-07\/schema|draft\/2020-12\/)/;

/** Without `$schema` the keywords of all drafts apply. */
export const isDraft7OrOlder = ({ $schema }: JsonObject): boolean =>
  typeof $schema === 'string' && /draft-0[3-7]/.test($schema);

interface Target {
  readonly index: number;
  readonly located: Located;
  readonly scope: DynamicScope;
  /** The targets that apply to the same value as this one. */
  readonly inPlace: Set<Target>;
}

/** @throws SchemaError when a reference leads nowhere, or loops without consuming data */
export function normalize(document: JsonObject): NormalizedSchema {
  const references = new References(document);
  const ignored = isDraft7OrOlder(document) ? AFTER_DRAFT_7 : [];
  const tracksEvaluated = /"unevaluated(?:Properties|Items)":/.test(JSON.stringify(document));
  const targets = new Map<string, Target>();
  const sources = new Map<JsonObject, Path>();

  /** A subschema is rewritten once for each dynamic scope in which it is used. */
  function targetOf(located: Located, scope: DynamicScope): Target {
    const anchors = [...scope].map(([name, { path }]) => [name, path]).sort();
    const key = JSON.stringify([located.path, anchors]);
    const target = targets.get(key) ?? { index: targets.size, located, scope, inPlace: new Set() };
    targets.set(key, target);
    return target;
  }

  function rewrite(at: Located, outer: DynamicScope, owner: Target, isInPlace: boolean): Json {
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
        if (isInPlace) owner.inPlace.add(target);
        // Ajv tracks the evaluated fields and items only through its own `$ref`.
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
  // The iteration includes the targets that `rewrite` adds.
  for (const target of targets.values()) {
    const { located, scope } = target;
    const schema = rewrite(located, scope, target, true);
    definitions.set(nameOf(target), { schema, path: located.path });
  }
  refuseLoops(targets.values());
  return { definitions, sources, tracksEvaluated };
}

const nameOf = ({ index }: Target): string => `schema${index}`;

/** Whether a keyword is known and has the companion keyword that it needs. */
export function isInEffect(keyword: string, schema: JsonObject): boolean {
  if (keyword === 'then' || keyword === 'else') return 'if' in schema;
  if (keyword === 'additionalItems') return Array.isArray(schema.items);
  // OpenAPI documents put it beside `$ref` and `allOf`, where OpenAPI ignores it.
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

function refuseLoops(targets: Iterable<Target>): void {
  const states = new Map<Target, 'open' | 'done'>();
  const visit = (target: Target): void => {
    if (states.get(target) === 'done') return;
    if (states.get(target) === 'open') {
      throw new SchemaError(
        `${showPath(target.located.path)} refers to itself in an endless loop`,
        'A recursive "$ref" must be inside "properties" or "items", so that it applies to a part of the value.',
      );
    }
    states.set(target, 'open');
    target.inPlace.forEach(visit);
    states.set(target, 'done');
  };
  for (const target of targets) visit(target);
}
