import type { IBinaryData, IExecuteFunctions } from 'n8n-workflow';

import { type LoadedPayload, loadPayload, ValidationError } from '../../../../src/internal';
import { field } from '../../../lib/forms/fields';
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
      const binary = await toBinary(context, file, contentType);
      return { json, binary: { [options.binaryField ?? 'data']: binary } };
    },
});

async function toBinary(
  context: IExecuteFunctions,
  { bytes, fileName }: NonNullable<LoadedPayload['file']>,
  contentType: string,
): Promise<IBinaryData> {
  // `prepareBinaryData` treats the file name as a path: it derives the extension from it and drops everything up to the
  // last slash. Replace slashes for that call, then restore the original name.
  const path = fileName?.replaceAll(/[/\\]/g, '_');
  const file = await context.helpers.prepareBinaryData(bytes, path, contentType);
  return fileName === undefined ? file : { ...file, fileName };
}

function notFound(claim: string): ValidationError {
  return new ValidationError(
    'Claim',
    `refers to a payload that does not exist: ${claim}`,
    'It was deleted, or it expired. Give payloads a Time to Live that outlasts their tasks.',
  );
}
