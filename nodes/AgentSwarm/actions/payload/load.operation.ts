import type { IExecuteFunctions } from 'n8n-workflow';

import {
  filesOfPayload,
  loadPayload,
  readFilePayload,
  sum,
  ValidationError,
  type WithRedis,
} from '../../../../src/internal';
import { attachFiles, loadFiles, prepareFile } from '../../../lib/files/itemFiles';
import { field } from '../../../lib/forms/fields';
import { fileStoreOf } from '../../../lib/n8nInternals/instance/fileStore';
import type { Output } from '../../itemResults';
import { itemOperation } from '../../operation';
import { reachOption } from '../../reach';
import { claimField } from './fields';

/** Loads a stored payload. JSON is returned in the `payload` field, and a file as binary data. */
export const loadPayloadOperation = itemOperation({
  name: 'Load',
  action: 'Load payload',
  description: 'Get a stored payload by its claim',
  toolDescription: 'Read data that was stored under a claim.',
  done: 'loaded',
  fields: {
    claim: claimField,
    options: field.options({
      ifMissing: field.choice('If Missing', 'What to do when the payload was deleted or expired', {
        choices: {
          continue: ['Continue', 'Return "found": false'],
          fail: 'Fail',
        },
        default: 'continue',
      }),
      binaryField: field.text('Put Output File in Field', '', {
        default: 'data',
        hint: 'The name of the output binary field to put the file in',
      }),
      reach: reachOption,
    }),
  },
  prepare:
    ({ context, values, reach }, withRedis) =>
    async (index) => {
      const { claim = '', options } = values(index);
      await reach.check({ kind: 'claim', name: claim });
      const loaded = await withRedis((redis) => loadPayload(redis, claim));
      if (!loaded) {
        const stored = await loadStoredFiles(context, withRedis, claim, options.binaryField);
        if (stored) return stored;
        if (options.ifMissing === 'fail') throw notFound(claim);
        return { json: { claim, found: false } };
      }
      const { payload, file, contentType, bytes, leftMs } = loaded;
      await reach.addClaims(payload.claims ?? []);
      const json = {
        claim,
        found: true,
        content_type: contentType,
        bytes,
        ...(file?.fileName !== undefined && { file_name: file.fileName }),
        expires_at: new Date(Date.now() + leftMs).toISOString(),
        ...(payload.kind === 'json' && { payload: payload.value }),
      };
      if (!file) return { json };
      const binary = await prepareFile(context, file.bytes, {
        mimeType: contentType,
        fileName: file.fileName,
      });
      return { json, binary: { [options.binaryField ?? 'data']: binary } };
    },
});

/** Loads a payload whose files are in the file store: a large file, or all files of a task or result. */
async function loadStoredFiles(
  context: IExecuteFunctions,
  withRedis: WithRedis,
  claim: string,
  binaryField = 'data',
): Promise<Output | undefined> {
  const payload = await withRedis((redis) => readFilePayload(redis, claim));
  if (!payload) return undefined;
  const stored = filesOfPayload(fileStoreOf(context), payload);
  const [first] = stored;
  const only = stored.length === 1 ? first : undefined;
  const json = {
    claim,
    found: true,
    ...(only && { content_type: only.mimeType }),
    bytes: sum(stored.map(({ bytes }) => bytes)),
    ...(only?.fileName !== undefined && { file_name: only.fileName }),
    expires_at: new Date(Date.now() + payload.leftMs).toISOString(),
  };
  const files = await loadFiles(context, only ? [{ ...only, field: binaryField }] : stored);
  return attachFiles(
    context,
    { json },
    files.map((file) => ({ ...file, path: undefined })),
  );
}

function notFound(claim: string): ValidationError {
  return new ValidationError(
    'Claim',
    `refers to a payload that does not exist: ${claim}`,
    'It was deleted, or it expired. Give payloads a Time to Live that outlasts their tasks.',
  );
}
