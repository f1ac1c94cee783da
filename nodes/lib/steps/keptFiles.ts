import type { IExecuteFunctions } from 'n8n-workflow';

import {
  type FileAccess,
  isMissingFile,
  type JournalContent,
  openFiles,
  ROOT,
  type WithRedis,
} from '../../../src/internal';
import { loadFiles, sourceOf } from '../files/itemFiles';
import { mapFiles } from '../files/jsonFiles';
import { fileStoreOf, withAccessOf } from '../n8nInternals/instance/fileStore';

/* A recorded step names its files by IDs of its own execution, which n8n may have deleted by the next attempt. */

export const fileAccessOf = (context: IExecuteFunctions): FileAccess => ({
  store: fileStoreOf(context),
  open: ({ id, workflows }) =>
    sourceOf(withAccessOf(context, workflows), { field: id }, { id, data: '', mimeType: '' }),
});

function noneIfMissing(error: unknown): [] {
  if (isMissingFile(error)) return [];
  throw error;
}

/**
 * Gives a journal's steps files of the current execution: the task's own files, and copies of those that the journal has
 * kept. A file whose copy is gone keeps its ID.
 *
 * @param inputFiles the IDs that the task's files have in the current execution
 * @throws UnavailableError while Redis or the file store is unavailable
 */
export async function restoreFiles(
  context: IExecuteFunctions,
  withRedis: WithRedis,
  { head, steps, files: claim }: JournalContent,
  inputFiles: readonly string[],
): Promise<void> {
  const ids = new Map((head.inputFiles ?? []).map((id, at) => [id, inputFiles[at] ?? id]));
  const open = () =>
    withRedis((redis) => openFiles(redis, fileStoreOf(context), claim ? [claim] : []));
  const kept = claim === undefined ? [] : await open().catch(noneIfMissing);
  const all = steps.below(ROOT);
  for (const file of kept) {
    const result = all.find(({ files }) => files?.includes(file.field))?.result;
    if (result === undefined) continue;
    // n8n stores a file's name and type with it, for downloads.
    const [copy] = await loadFiles(context, [{ ...file, ...findFile(result, file.field) }]).catch(
      noneIfMissing,
    );
    if (copy?.binary.id) ids.set(file.field, copy.binary.id);
  }
  for (const step of all) {
    for (const id of step.files ?? [])
      step.result &&= step.result.replaceAll(id, ids.get(id) ?? id);
    step.files &&= step.files.map((id) => ids.get(id) ?? id);
  }
}

function findFile(result: string, id: string): { mimeType?: string; fileName?: string } {
  let found = {};
  mapFiles(JSON.parse(result), (file) => {
    if (file.id === id) found = { mimeType: file.mimeType, fileName: file.fileName };
    return file;
  });
  return found;
}
