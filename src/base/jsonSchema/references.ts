import { isObject, type Json, type JsonObject } from '../core/json';
import { type Path, SCHEMA_MAPS, splitPointer, valueAt } from './keywords';
import { SchemaError, show, showPath } from './problem';

/** A subschema together with its location in the document. */
export interface LocatedSchema {
  readonly schema: Json;
  readonly path: Path;
  /** The URI of the nearest `$id`, against which the references of the subschema are resolved. */
  readonly base: string;
}

/**
 * Maps each dynamic anchor on the evaluation path to the outermost subschema that declares it. `$recursiveAnchor` uses
 * the name ''.
 */
export type DynamicScope = ReadonlyMap<string, LocatedSchema>;

const DEFAULT_BASE = 'schema://document/root';
const DEFINITIONS = [...SCHEMA_MAPS, '$defs', 'definitions'];
/** Keywords whose values are data, so that an `$id` inside them has no meaning. */
const LITERALS = ['const', 'enum', 'default', 'examples'];

/** Resolves references within one document. Other documents are never loaded. */
export class References {
  readonly root: LocatedSchema;
  private readonly byUri = new Map<string, LocatedSchema>();
  private readonly bases = new Map<Json, string>();
  private readonly dynamicAnchors = new Map<string, Map<string, LocatedSchema>>();

  constructor(document: JsonObject) {
    this.index(document, [], DEFAULT_BASE);
    this.root = this.locate(document, [], DEFAULT_BASE);
  }

  /** @param base the parent schema's base URI */
  locate(schema: Json, path: Path, base: string): LocatedSchema {
    return { schema, path, base: this.bases.get(schema) ?? base };
  }

  /**
   * Returns `scope` plus the dynamic anchors that are declared under the URI `base`. If `scope` already has an anchor
   * with the same name, the existing anchor is kept.
   */
  enter(scope: DynamicScope, { base }: LocatedSchema): DynamicScope {
    const anchors = this.dynamicAnchors.get(base);
    return anchors ? new Map([...anchors, ...scope]) : scope;
  }

  /** @throws SchemaError if the reference cannot be resolved within this document */
  resolve(keyword: string, from: LocatedSchema, scope: DynamicScope): LocatedSchema {
    const reference = valueAt(from.schema, [keyword]);
    const parts = typeof reference === 'string' ? splitUri(reference, from.base) : undefined;
    const target = parts && this.find(...parts);
    if (!parts || !target) {
      throw new SchemaError(
        `${showPath([...from.path, keyword])} can't resolve reference ${show(reference)}`,
        'Correct the reference. Other documents are not loaded: copy their schemas into "$defs".',
      );
    }
    const [, anchor] = parts;
    const isDynamic =
      keyword !== '$ref' && this.dynamicAnchors.get(target.base)?.get(anchor) === target;
    return (isDynamic && scope.get(anchor)) || target;
  }

  private find(uri: string, fragment: string): LocatedSchema | undefined {
    const resource = this.byUri.get(uri);
    if (fragment === '' || fragment === '/') return resource;
    if (!fragment.startsWith('/')) return this.byUri.get(`${uri}#${fragment}`);
    const path = splitPointer(fragment);
    const schema = valueAt(resource?.schema, path);
    if (!resource || schema === undefined) return undefined;
    return this.locate(schema, [...resource.path, ...path], resource.base);
  }

  /**
   * Recursively indexes `$id`s and anchors. Unknown keywords are searched too, because OpenAPI keeps schemas in
   * `components`.
   */
  private index(schema: Json, path: Path, parentBase: string): void {
    if (Array.isArray(schema)) {
      schema.forEach((one, index) => this.index(one, [...path, String(index)], parentBase));
    }
    if (!isObject(schema)) return;
    const { $id, $anchor, $dynamicAnchor, $recursiveAnchor } = schema;
    const [base = parentBase, idAnchor] =
      (typeof $id === 'string' ? splitUri($id, parentBase) : undefined) ?? [];
    const located = { schema, path, base };
    this.bases.set(schema, base);
    const anchors = [idAnchor, $anchor, $dynamicAnchor].filter((name) => typeof name === 'string');
    for (const uri of [base, ...anchors.map((name) => `${base}#${name}`)]) {
      if (!this.byUri.has(uri)) this.byUri.set(uri, located);
    }
    const dynamic = $recursiveAnchor === true ? '' : $dynamicAnchor;
    if (typeof dynamic === 'string') {
      const known = this.dynamicAnchors.get(base) ?? new Map<string, LocatedSchema>();
      this.dynamicAnchors.set(base, known.set(dynamic, located));
    }
    for (const [keyword, value] of Object.entries(schema)) {
      if (isObject(value) && DEFINITIONS.includes(keyword)) {
        for (const [name, one] of Object.entries(value)) {
          this.index(one, [...path, keyword, name], base);
        }
      } else if (!LITERALS.includes(keyword)) this.index(value, [...path, keyword], base);
    }
  }
}

function splitUri(reference: string, base: string): [uri: string, fragment: string] | undefined {
  try {
    const url = new URL(reference, base);
    const fragment = decodeURIComponent(url.hash.slice(1));
    url.hash = '';
    return [url.href, fragment];
  } catch {
    return undefined;
  }
}
