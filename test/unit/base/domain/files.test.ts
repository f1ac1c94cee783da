import {
  checkFileLimits,
  digestOfFiles,
  MAX_FILE_BYTES,
  withDistinctFields,
} from '../../../../src/base/domain/files';
import { FILES_AT_ONCE, transfer } from '../../../../src/engine/payloads/fileTransfer';
import { fileOf } from '../../../support/engine/files';

const file = (field: string, fileName?: string) => ({
  field,
  fileName,
  mimeType: 'text/plain',
  bytes: 1,
  sha256: field,
});

test("the digest of files ignores their order and a name that n8n's Webhook has made up", () => {
  const [a, b] = [file('a', 'a.txt'), file('b')];
  expect(digestOfFiles([b, a])).toBe(
    digestOfFiles([a, file('b', '046e367d-e512-4262-8de6-ddc45306e7a2')]),
  );
  expect(digestOfFiles([b, a])).not.toBe(
    digestOfFiles([a, file('b', '046e367d-e512-4262-8de6-ddc45306e7a2.txt')]),
  );
});

test('a repeated field gets a number that no other file has', () => {
  const fields = withDistinctFields(['data', 'data', 'data_1', 'data'].map((field) => file(field)));
  expect(fields.map(({ field }) => field)).toEqual(['data', 'data_2', 'data_1', 'data_3']);
});

test('the size limit applies to all files of a task together', async () => {
  const sized = (bytes: number) => fileOf('', { size: async () => bytes });
  await checkFileLimits([sized(MAX_FILE_BYTES - 1), sized(1)]);
  await expect(checkFileLimits([sized(MAX_FILE_BYTES), sized(MAX_FILE_BYTES / 2)])).rejects.toThrow(
    'Files are too large: 1.5 GiB, and the limit is 1 GiB',
  );
});

test.each([
  ['a few small files', 1000, FILES_AT_ONCE],
  ['one large file', 100_000_000, 1],
])('a process copies %s at a time', async (_what, bytes, most) => {
  let [running, peak] = [0, 0];
  const consume = async () => {
    peak = Math.max(peak, (running += 1));
    await new Promise(setImmediate);
    running -= 1;
  };
  await Promise.all(
    Array.from({ length: 20 }, () => transfer(fileOf('', { size: async () => bytes }), consume)),
  );
  expect(peak).toBe(most);
});
