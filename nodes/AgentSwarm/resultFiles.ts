import type { IExecuteFunctions } from 'n8n-workflow';

import {
  formatError,
  isMissingFile,
  missingFiles,
  openFiles,
  type ResultReport,
  type WithRedis,
} from '../../src/internal';
import { attachFiles, type LoadedFile, loadFiles } from '../lib/files/itemFiles';
import { shownIf } from '../lib/forms/fields';
import { includeFilesField, includesFiles } from '../lib/forms/fileOptions';
import { fileStoreOf } from '../lib/n8nInternals/instance/fileStore';
import { isTool } from '../lib/n8nInternals/runningExecution/execution';
import type { Output } from './itemResults';

export const resultFilesOption = shownIf(
  { '@tool': [false] },
  includeFilesField("Whether to put the files of a task's result on its item"),
);

export interface WithFiles<Report> {
  readonly report: Report;
  readonly files: readonly LoadedFile[];
}

/**
 * Returns a function that copies a result's files into the execution, if Include Files is on. The report then no longer
 * lists them as omitted, unless they are missing.
 */
export function resultFileLoader(context: IExecuteFunctions, withRedis: WithRedis) {
  const areIncluded = !isTool(context) && includesFiles(context);
  return async <Report extends ResultReport>(given: Report): Promise<WithFiles<Report>> => {
    const { files_claim: claim, result_omitted: _omitted, ...report } = given;
    if (claim === undefined || !areIncluded) return { report: given, files: [] };
    try {
      const stored = await withRedis((redis) => openFiles(redis, fileStoreOf(context), [claim]));
      return { report: report as Report, files: await loadFiles(context, stored) };
    } catch (error) {
      if (!isMissingFile(error)) throw error;
      return {
        report: { ...report, result_omitted: missingFiles(formatError(error)) } as Report,
        files: [],
      };
    }
  };
}

/** Returns the item for a report, whose `result` is one item's JSON or a list of several, with all their files. */
export function withResultFiles<Item extends Output>(
  context: object,
  item: Item,
  files: readonly LoadedFile[],
): Item {
  const isList = Array.isArray(item.json.result);
  const placed = files.map((file) =>
    isList && file.path && file.item !== undefined
      ? { ...file, path: [file.item, ...file.path] }
      : file,
  );
  return attachFiles(context, item, placed, ['result']);
}
