import type { IExecuteFunctions } from 'n8n-workflow';

import {
  type Attachments,
  checkFileLimits,
  type FileContent,
  type FileSource,
  infoOf,
  MINUTE_MS,
  readAttachments,
  sha256,
  sweepFiles,
  ValidationError,
  type WithRedis,
} from '../../src/internal';
import { type Detached, detachFiles } from '../lib/files/itemFiles';
import { FILES_FIELD, isCombinedMode } from '../lib/files/jsonFiles';
import { ownFilesOf } from '../lib/files/ownFiles';
import { includesFiles } from '../lib/forms/fileOptions';
import { hintOnce } from '../lib/forms/hints';
import { behaviourOf } from '../lib/forms/versions';
import { fileStoreOf } from '../lib/n8nInternals/instance/fileStore';
import { recordOf } from '../lib/n8nInternals/runData/nodeRuns';
import { isTool } from '../lib/n8nInternals/runningExecution/execution';

/** What is sent for an input item, as a task or as a result. */
interface Content {
  /** A reference to data that is stored elsewhere. */
  readonly ref?: unknown;
  readonly data?: unknown;
}

/** The files of a node's input items, which go with its tasks or its result if Include Files is on. */
export class InputFiles {
  /** Always false in a tool call, whose input an LLM has written. */
  readonly areIncluded: boolean;
  /** In combined binary mode, tells which IDs in an item's JSON are files. */
  readonly isOwn: ((id: string) => boolean) | undefined;
  private readonly attachments = new Map<unknown, Attachments>();
  private hasWarned: boolean;

  /** @param known the sizes and hashes of files that were read before, by `FileSource.key`. New ones are added. */
  constructor(
    private readonly context: IExecuteFunctions,
    private readonly known: Record<string, FileContent> = {},
  ) {
    this.hasWarned = isTool(context);
    this.areIncluded = !isTool(context) && includesFiles(context);
    this.isOwn = isCombinedMode(context) ? ownFilesOf(recordOf(context)) : undefined;
  }

  /** Whether any item may have files to send. */
  get areExpected(): boolean {
    if (!this.areIncluded) return false;
    return this.isOwn !== undefined || this.context.getInputData().some(({ binary }) => binary);
  }

  /** Returns an item's files, and the data without their IDs. If files are not included, warns instead. */
  take(index: number, { ref, data }: Content): Detached {
    const { context, isOwn } = this;
    const { json, binary } = context.getInputData()[index] ?? {};
    if (!binary && !isOwn) return { json: data, files: [] };
    // Data may leave out `_files`, as it always leaves out `binary`.
    const ofItem = detachFiles(
      context,
      { json: { [FILES_FIELD]: json?.[FILES_FIELD] }, binary },
      isOwn,
    ).files;
    if (!this.areIncluded) {
      this.warn(ofItem, { ref, data });
      return { json: data, files: [] };
    }
    const inData = detachFiles(context, { json: data }, isOwn);
    const fields = new Set(inData.files.map(({ field }) => field));
    return {
      json: inData.json,
      files: [...ofItem.filter(({ field }) => !fields.has(field)), ...inData.files],
    };
  }

  /**
   * Hashes the files of one task. Tasks with the same files get the same object, and so share one stored copy.
   *
   * @param index the input item that the files come from
   */
  async read(index: number, files: readonly FileSource[]): Promise<Attachments | undefined> {
    if (files.length === 0) return undefined;
    const name = sha256(JSON.stringify(files.map((file) => [infoOf(file), file.key ?? index])));
    const read =
      this.attachments.get(name) ??
      (await readAttachments(fileStoreOf(this.context), files, this.known));
    this.attachments.set(name, read);
    return read;
  }

  /** @throws ValidationError naming the item, if its files exceed a limit */
  async checkLimits(index: number, files: readonly FileSource[]): Promise<void> {
    // Files that were hashed before have passed this check, so do not ask n8n for their sizes again.
    if (files.every(({ key }) => key !== undefined && key in this.known)) return;
    await checkFileLimits(files).catch((error: unknown) => {
      if (!(error instanceof ValidationError)) throw error;
      throw new ValidationError(error.field, `of item ${index} ${error.problem}`, error.hint);
    });
  }

  /** There is no warning if the content already refers to stored data, as a `ref` or a claim. */
  private warn([file]: readonly FileSource[], { ref, data }: Content): void {
    const { context } = this;
    if (this.hasWarned || !file || ref != null || JSON.stringify(data ?? null).includes('claim:'))
      return;
    this.hasWarned = true;
    const name = file.fileName ? `The file "${file.fileName}"` : 'The file of this item';
    const remedy = behaviourOf(context.getNode()).hasGroupedForm
      ? 'turn on Options > Include Files'
      : 'replace this node with a new one';
    hintOnce(context, `${name} is not sent. To send it, ${remedy}.`, 'warning');
  }
}

const SWEEP_MS = 10 * MINUTE_MS;
let sweptAt = -Infinity;

/** Deletes expired files in the background, in case this installation has no trigger to do so. */
export function sweepNowAndThen(context: IExecuteFunctions, withRedis: WithRedis): void {
  if (performance.now() - sweptAt < SWEEP_MS) return;
  sweptAt = performance.now();
  withRedis((redis) => sweepFiles(redis, fileStoreOf(context))).catch(() => undefined);
}
