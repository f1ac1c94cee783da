import type { Readable } from 'node:stream';
import { finished } from 'node:stream/promises';

import type { IExecuteFunctions } from 'n8n-workflow';

import {
  type FileStore,
  isAgentSwarmError,
  messageOf,
  RejectedError,
  UnavailableError,
} from '../../../../src/internal';
import { n8nVersion } from '../access/environment';
import { type ReportContext, reportMissing } from '../access/report';
import { n8nService } from '../access/services';

/*
 * Keeps files in n8n's own storage, at a location that belongs to no execution, so that n8n never prunes them. The
 * editor cannot open such a file, and an item must always get a copy.
 */

interface BinaryDataService {
  store(location: object, content: Readable, file: object): Promise<{ readonly id?: string }>;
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

function findService(context: FileContext): BinaryDataService | undefined {
  // Outside n8n, looking for the service would create n8n's folder in the user's home.
  if (n8nVersion() === undefined) return undefined;
  const service = n8nService<BinaryDataService>('BinaryDataService');
  if (service?.store && service.deleteMany && service.deleteManyByBinaryDataId)
    return service as BinaryDataService;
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
    open: (id) => inStore(() => context.helpers.getBinaryStream(id)),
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
    const cause =
      code === 'ENOENT' ? 'a folder has disappeared' : messageOf(error).replace(UUID, '…');
    throw new UnavailableError(
      'disconnected',
      `n8n's file store failed: ${cause}`,
      'Check the free space and the availability of the storage that N8N_DEFAULT_BINARY_DATA_MODE selects.',
    );
  }
}
