import type { IBinaryData } from 'n8n-workflow';

import { fieldsIn, isObject, MAX_LEVELS } from '../../../src/internal';
import { workflowSettings } from '../n8nInternals/runningExecution/execution';

/*
 * In n8n's combined binary mode, an item has no `binary`. n8n moves a node's files to `json._files`, and a form or Edit
 * Fields puts them into any field. Such a file is an object with its ID, which must not leave the execution.
 */

export const FILES_FIELD = '_files';

export type Path = readonly (string | number)[];
export type StoredBinary = IBinaryData & { readonly id: string };

export const isCombinedMode = (context: object): boolean =>
  workflowSettings(context).binaryMode === 'combined';

/** n8n's IDs start with the storage mode. Other objects can have an `id` and a `mimeType` too, as in Google Drive. */
const FILE_ID = '(?:filesystem(?:-v2)?|database|s3|azure):';
const IS_FILE_ID = new RegExp(`^${FILE_ID}`);
const ID_IN_JSON = new RegExp(`"id":"${FILE_ID}[^"]*"`, 'g');

function isStoredBinary(value: unknown): value is StoredBinary {
  const { id, mimeType } = fieldsIn(value);
  return typeof id === 'string' && typeof mimeType === 'string' && IS_FILE_ID.test(id);
}

/** Blanks the file IDs in a JSON text, because a file gets a new ID with each copy. */
export const withoutFileIds = (json: string): string => json.replace(ID_IN_JSON, '"id":""');

/**
 * Returns `json` with each file replaced by the result of `replace`. Unchanged parts are not copied.
 *
 * @param replace returns undefined to remove the file
 */
export function mapFiles(
  json: unknown,
  replace: (file: StoredBinary, path: Path) => unknown,
  path: Path = [],
): unknown {
  if (typeof json !== 'object' || json === null || path.length > MAX_LEVELS) return json;
  if (isStoredBinary(json)) return replace(json, path);
  const isList = Array.isArray(json);
  const before = Object.entries(json as Record<string, unknown>);
  const after = before.map(
    ([name, value]) =>
      [name, mapFiles(value, replace, [...path, isList ? Number(name) : name])] as const,
  );
  if (after.every(([, value], at) => Object.is(value, before[at]?.[1]))) return json;
  if (isList) return after.map(([, value]) => value);
  const kept = after.filter(([, value]) => value !== undefined);
  return kept.length === 0 && path.at(-1) === FILES_FIELD ? undefined : Object.fromEntries(kept);
}

export function fileIdsIn(json: unknown): string[] {
  const ids: string[] = [];
  mapFiles(json, (file) => (ids.push(file.id), file));
  return ids;
}

/** Returns what a file shows of itself, without what lets n8n read it. */
export const withoutId = ({ id: _id, data: _data, ...about }: StoredBinary): object => about;

/** Returns a copy of `json` that has `value` at `path`, or undefined if there is no object at that path. */
export function withValueAt(json: unknown, [step, ...rest]: Path, value: unknown): unknown {
  if (step === undefined) return isObject(json) ? value : undefined;
  if (typeof json !== 'object' || json === null || !Object.hasOwn(json, step)) return undefined;
  const inner = withValueAt((json as Record<string | number, unknown>)[step], rest, value);
  if (inner === undefined) return undefined;
  return Array.isArray(json) ? json.with(Number(step), inner) : { ...json, [step]: inner };
}
