import { Readable } from 'node:stream';

import { reportMissing } from '../../../../../../nodes/lib/n8nInternals/access/report';
import { fileStoreOf } from '../../../../../../nodes/lib/n8nInternals/instance/fileStore';

let mockService: object;
jest.mock('../../../../../../nodes/lib/n8nInternals/access/services', () => ({
  n8nService: () => mockService,
}));
jest.mock('../../../../../../nodes/lib/n8nInternals/access/environment', () => ({
  n8nVersion: () => '3.8.3',
}));
jest.mock('../../../../../../nodes/lib/n8nInternals/access/report', () => ({
  reportMissing: jest.fn(),
}));

const METHODS = ['store', 'getAsStream', 'getMetadata', 'deleteMany', 'deleteManyByBinaryDataId'];

test.each(METHODS)(
  'if BinaryDataService lacks %s, no file is put there, and file_store is reported',
  async (missing) => {
    const others = METHODS.filter((name) => name !== missing);
    mockService = Object.fromEntries(others.map((name) => [name, async () => ({ id: 'stored' })]));
    const context = { missing };
    expect(await fileStoreOf(context as never).put('folder', Readable.from('a'))).toBeUndefined();
    expect(reportMissing).toHaveBeenCalledWith(context, 'file_store');
  },
);
