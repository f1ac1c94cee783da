import { Readable } from 'node:stream';

import type {
  IBinaryData,
  IBinaryKeyData,
  IExecuteFunctions,
  INodeExecutionData,
} from 'n8n-workflow';

import {
  copyFile,
  type FileInfo,
  type FileSource,
  fieldsIn,
  type PayloadFile,
  stringIn,
  withDistinctFields,
} from '../../../src/internal';
import { type FileContext, inStore } from '../n8nInternals/instance/fileStore';
import {
  FILES_FIELD,
  isCombinedMode,
  mapFiles,
  type Path,
  withoutId,
  withValueAt,
} from './jsonFiles';

/* Takes files off n8n items, and puts copies of stored files on them. */

export function sourceOf(
  context: FileContext,
  place: Pick<FileInfo, 'field' | 'path' | 'item'>,
  { id, data, mimeType, fileName, fileExtension, directory }: IBinaryData,
): FileSource {
  const about = {
    ...place,
    // A Code node can build a file from any values.
    mimeType: stringIn(mimeType) || 'application/octet-stream',
    fileName: stringIn(fileName),
    fileExtension: stringIn(fileExtension),
    directory: stringIn(directory),
  };
  if (!id) {
    const content = () => Buffer.from(data ?? '', 'base64');
    return {
      ...about,
      size: () => Promise.resolve(Buffer.byteLength(data ?? '', 'base64')),
      open: () => Promise.resolve(Readable.from(content())),
    };
  }
  let size: number | undefined;
  return {
    ...about,
    // When n8n saves a webhook's execution, it moves its files to another folder.
    key: id.slice(id.lastIndexOf('/') + 1),
    async size() {
      // Some databases return the size as text.
      const read = (): Promise<{ fileSize: unknown }> => context.helpers.getBinaryMetadata(id);
      return (size ??= Number((await inStore(read)).fileSize));
    },
    // Anybody can put an ID on an item, so read through the helper, in which n8n checks access.
    open: () => inStore(() => context.helpers.getBinaryStream(id)),
  };
}

export interface Detached {
  /** The JSON without file IDs. */
  readonly json: unknown;
  readonly files: FileSource[];
}

/**
 * Separates an item's files from its JSON. Of two files for one field, the one in `binary` is taken.
 *
 * @param isOwn in combined binary mode, whether an ID in the JSON may be read. Without it, the JSON has no files.
 */
export function detachFiles(
  context: FileContext,
  { json, binary = {} }: { readonly json: unknown; readonly binary?: IBinaryKeyData | undefined },
  isOwn?: (id: string) => boolean,
): Detached {
  const byField = new Map<string, FileSource>();
  const inFields: FileSource[] = [];
  const rest =
    isOwn &&
    mapFiles(json, (file, path) => {
      if (!isOwn(file.id)) return file;
      const field = path.length === 2 && path[0] === FILES_FIELD ? String(path[1]) : undefined;
      if (field !== undefined) return void byField.set(field, sourceOf(context, { field }, file));
      inFields.push(sourceOf(context, { field: fieldAt(path), path }, file));
      return withoutId(file);
    });
  for (const [field, file] of Object.entries(binary))
    if (file) byField.set(field, sourceOf(context, { field }, file));
  return {
    json: isOwn ? rest : json,
    files: withDistinctFields([...byField.values(), ...inFields]),
  };
}

/** Names a binary field after a path, as n8n's form does: `My_Documents_0`. */
const fieldAt = (path: Path): string => path.join('_').replace(/\W/g, '_') || 'data';

/** A file of the current execution, and where it belongs. */
export interface LoadedFile extends FileInfo {
  readonly binary: IBinaryData;
}

type Preparer = { readonly helpers: Pick<IExecuteFunctions['helpers'], 'prepareBinaryData'> };

/** The length of a name that n8n's database can hold. */
const MAX_STORED_NAME = 200;

/** Makes `content` a file of the current execution. */
export async function prepareFile(
  context: Preparer,
  content: Buffer | Readable,
  { mimeType, fileName, fileExtension, directory }: Omit<FileInfo, 'field'>,
): Promise<IBinaryData> {
  // n8n treats the name as a path, and drops everything up to the last slash. It gets a harmless name for its storage,
  // and the item gets the original.
  const harmless = fileName?.replace(/[/\\\p{Cc}]/gu, '_').slice(-MAX_STORED_NAME);
  const file = await inStore(() => context.helpers.prepareBinaryData(content, harmless, mimeType));
  const about = Object.entries({ fileName, fileExtension, directory });
  return { ...file, ...Object.fromEntries(about.filter(([, value]) => value !== undefined)) };
}

/**
 * Copies stored files into the current execution, where they no longer depend on their payload.
 *
 * @throws the errors of `copyFile`
 */
export async function loadFiles(
  context: Preparer,
  files: readonly PayloadFile[],
): Promise<LoadedFile[]> {
  const loaded: LoadedFile[] = [];
  for (const file of files)
    loaded.push({
      ...file,
      binary: await copyFile(file, (content) => prepareFile(context, content, file)),
    });
  return loaded;
}

/**
 * Returns an item with the given files. In combined binary mode, a file returns to its place in the JSON, and n8n moves
 * the others to `_files`.
 *
 * @param base the path in the item's JSON at which the JSON that had the files now is
 */
export function attachFiles<Item extends Pick<INodeExecutionData, 'json' | 'binary'>>(
  context: object,
  item: Item,
  files: readonly LoadedFile[],
  base: Path = [],
): Item {
  if (files.length === 0) return item;
  let json: unknown = item.json;
  const others = withDistinctFields(files).filter(({ path, binary }) => {
    const placed = path && isCombinedMode(context) && withValueAt(json, [...base, ...path], binary);
    if (placed) json = placed;
    return !placed;
  });
  const binary = Object.fromEntries(others.map((file) => [file.field, file.binary]));
  return { ...item, json: fieldsIn(json), binary: others.length > 0 ? binary : undefined };
}
