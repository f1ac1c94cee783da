import type { Readable } from 'node:stream';
import { finished } from 'node:stream/promises';

import type { IExecuteFunctions, IRunExecutionData } from 'n8n-workflow';

import {
  type FileStore,
  isAgentSwarmError,
  messageOf,
  RejectedError,
  UnavailableError,
} from '../../../../src/internal';
import { additionalData } from '../access/context';
import { n8nVersion } from '../access/environment';
import { wordingsOf } from '../access/n8nTexts';
import { type ReportContext, reportMissing } from '../access/report';
import { n8nService } from '../access/services';

/*
 * Keeps files in n8n's own storage, at a location that belongs to no execution, so that n8n never prunes them. The
 * editor cannot open such a file, and an item must always get a copy.
 *
 * n8n 3's helpers let a node read only the files of its own workflow. The service checks nothing, so it must never get
 * an ID from an item before n8n's rule has allowed that ID.
 */

interface BinaryDataService {
  store(location: object, content: Readable, file: object): Promise<{ readonly id?: string }>;
  getAsStream(id: string): Promise<Readable>;
  getMetadata: IExecuteFunctions['helpers']['getBinaryMetadata'];
  deleteMany(locations: readonly object[]): Promise<void>;
  deleteManyByBinaryDataId(ids: readonly string[]): Promise<void>;
}

export type FileContext = ReportContext &
  Pick<IExecuteFunctions, 'getInstanceId'> & {
    readonly helpers: Pick<IExecuteFunctions['helpers'], 'getBinaryStream' | 'getBinaryMetadata'>;
  };

const ROOT = 'agent-swarm';

/** Database mode accepts only n8n's own source types, so the source is an execution with an ID that none can have. */
const sourceOf = (folder: string): string => `${ROOT}-${folder}`;

const locationOf = (folder: string) => ({
  type: 'custom',
  pathSegments: [ROOT, folder],
  sourceType: 'execution',
  sourceId: sourceOf(folder),
});

const METHODS = [
  'store',
  'getAsStream',
  'getMetadata',
  'deleteMany',
  'deleteManyByBinaryDataId',
] as const;

function findService(context: FileContext): BinaryDataService | undefined {
  // Outside n8n, looking for the service would create n8n's folder in the user's home.
  if (n8nVersion() === undefined) return undefined;
  const service = n8nService<BinaryDataService>('BinaryDataService');
  if (METHODS.every((method) => service?.[method])) return service as BinaryDataService;
  reportMissing(context, 'file_store');
  return undefined;
}

export function fileStoreOf(context: FileContext): FileStore {
  return {
    get installation() {
      return context.getInstanceId();
    },
    async put(folder, content) {
      const service = findService(context);
      if (!service) return await finished(content.resume()).then(() => undefined);
      const file = { mimeType: 'application/octet-stream' };
      return (await inStore(() => service.store(locationOf(folder), content, file))).id;
    },
    open: (id) =>
      inStore(() => findService(context)?.getAsStream(id) ?? context.helpers.getBinaryStream(id)),
    remove: (folder, ids) =>
      inStore(async () => {
        const service = findService(context);
        // S3 deletes only by ID. Filesystem mode also deletes by location, and database mode by source.
        if (ids.length > 0) await service?.deleteManyByBinaryDataId(ids);
        const source = { type: 'execution', workflowId: ROOT, executionId: sourceOf(folder) };
        await service?.deleteMany([locationOf(folder), source]);
      }),
  };
}

/**
 * Returns a view of a context for the files of another execution. It also reads the files that n8n's rule allows to one
 * of `workflows`, or that n8n has granted to that execution.
 */
export function withAccessOf(
  context: FileContext,
  workflows: readonly string[],
  granted?: string[],
): FileContext {
  async function serviceFor(id: string): Promise<BinaryDataService | undefined> {
    const rule = additionalData(context).binaryDataAccess;
    for (const workflow of workflows)
      if (await rule?.isAllowed(id, workflow, granted)) return findService(context);
    return undefined;
  }
  const helpers: FileContext['helpers'] = {
    getBinaryStream: async (id) =>
      await ((await serviceFor(id))?.getAsStream(id) ?? context.helpers.getBinaryStream(id)),
    getBinaryMetadata: async (id) =>
      await ((await serviceFor(id))?.getMetadata(id) ?? context.helpers.getBinaryMetadata(id)),
  };
  return Object.create(context, { helpers: { value: helpers } }) as FileContext;
}

/** Lets a sub-workflow read those of `ids` that n8n has granted to its caller. */
export function passGrants(
  caller: IRunExecutionData,
  callee: IRunExecutionData,
  ids: readonly string[],
): void {
  const passed = new Set(ids).intersection(new Set(caller.binaryDataAccess));
  if (passed.size > 0) callee.binaryDataAccess = [...(callee.binaryDataAccess ?? []), ...passed];
}

/** The errors for an ID that names no file. The last is for an ID of a storage mode that this n8n does not use. */
const NOT_FOUND = /^(?:(?:BinaryData)?FileNotFound|EntityNotFound|InvalidManager)Error$/;
const UUID = /[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}/g;

/** Runs an operation on n8n's storage. Replaces n8n's errors, because their messages contain secret file IDs. */
export async function inStore<T>(operation: () => Promise<T>): Promise<T> {
  try {
    return await operation();
  } catch (error) {
    if (isAgentSwarmError(error)) throw error;
    const { code, constructor: type } = Object(error) as { code?: unknown } & object;
    if (NOT_FOUND.test(type.name)) {
      const hint =
        'n8n may have pruned the execution that it came from. Run the node that produces it again.';
      throw new RejectedError('not_found', "A file is no longer in n8n's file store.", hint);
    }
    if (wordingsOf('fileRefused').includes(messageOf(error))) {
      const hint =
        'It belongs to another workflow, or to an execution that n8n has pruned. Load the file in this workflow.';
      throw new RejectedError('not_found', 'n8n does not let this workflow read a file.', hint);
    }
    const cause =
      code === 'ENOENT' ? 'a folder has disappeared' : messageOf(error).replace(UUID, '…');
    throw new UnavailableError(
      'disconnected',
      `n8n's file store failed: ${cause}`,
      'Check the free space and the availability of the storage that N8N_DEFAULT_BINARY_DATA_MODE selects.',
    );
  }
}
