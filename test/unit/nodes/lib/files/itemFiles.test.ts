import type { IBinaryData } from 'n8n-workflow';

import {
  attachFiles,
  detachFiles,
  type LoadedFile,
  prepareFile,
} from '../../../../../nodes/lib/files/itemFiles';
import { withoutFileIds } from '../../../../../nodes/lib/files/jsonFiles';
import { inStore } from '../../../../../nodes/lib/n8nInternals/instance/fileStore';

const about = (fileName: string) => ({ mimeType: 'application/pdf', fileName });
const stored = (name: string): IBinaryData => ({
  ...about(name),
  id: `database:${name}`,
  data: 'database',
});
const inMode = (binaryMode: string) => ({ getWorkflowSettings: () => ({ binaryMode }) });

function detach(json: unknown, binary = {}, isOwn: ((id: string) => boolean) | null = () => true) {
  const found = detachFiles({} as never, { json, binary }, isOwn ?? undefined);
  return [found.json, found.files.map(({ field, path, fileName }) => [field, fileName, path])];
}

describe('in combined binary mode', () => {
  test('the files in _files become binary fields, and those elsewhere leave their description behind', () => {
    const json = {
      _files: { data: stored('a') },
      'My CV': [stored('b')],
      rows: [{ _files: { data: stored('c') } }],
    };
    expect(detach(json)).toEqual([
      { 'My CV': [about('b')], rows: [{ _files: { data: about('c') } }] },
      [
        ['data', 'a', undefined],
        ['My_CV_0', 'b', ['My CV', 0]],
        ['rows_0__files_data', 'c', ['rows', 0, '_files', 'data']],
      ],
    ]);
  });

  test.each([
    ['a file of Google Drive', { id: '1AbC', mimeType: 'application/pdf' }],
    ['an empty _files', { _files: {} }],
    ['a _files with other data', { _files: ['a.pdf'], n: NaN }],
  ])('%s stays as it is', (_what, json) => {
    const [rest, files] = detach(json);
    expect([rest === json, files]).toEqual([true, []]);
  });

  test('an ID that may not be read stays data', () => {
    const json = { mine: stored('a') };
    expect(detach(json, {}, () => false)).toEqual([json, []]);
  });

  test('a file returns to its place, or gets a field if that place is gone', () => {
    const loaded = (field: string, path?: (string | number)[]): LoadedFile => ({
      ...about(field),
      field,
      path,
      binary: stored(field),
    });
    const item = { json: { data: { cv: [about('a')], name: 'Ada' } } };
    const files = [
      loaded('a', ['cv', 0]),
      loaded('b', ['gone', 0]),
      loaded('c', ['name']),
      loaded('d', ['__proto__']),
    ];
    expect(attachFiles(inMode('combined'), item, files, ['data'])).toEqual({
      json: { data: { cv: [stored('a')], name: 'Ada' } },
      binary: { b: stored('b'), c: stored('c'), d: stored('d') },
    });
    expect(item.json.data.cv).toEqual([about('a')]);
    expect(attachFiles(inMode('separate'), item, files.slice(0, 1), ['data'])).toEqual({
      ...item,
      binary: { a: stored('a') },
    });
  });

  test('two copies of an item differ only in their file IDs', () => {
    const copy = (id: string) =>
      withoutFileIds(JSON.stringify({ id: 7, _files: { data: { ...stored('a'), id } } }));
    expect(copy('filesystem-v2:workflows/1/a')).toBe(copy('database:b'));
  });
});

test('in separate binary mode, nothing in the JSON is a file', () => {
  const json = { _files: { data: stored('a') } };
  expect(detach(json, { scan: stored('b') }, null)).toEqual([json, [['scan', 'b', undefined]]]);
});

test.each([
  '../../etc/passwd',
  'C:\\a\\b.pdf',
  'a\u0000b\n.pdf',
  `${'ä'.repeat(300)}.pdf`,
  '<b>=1+1</b>',
])('the file name %j reaches the item unchanged, and never n8n as a path', async (fileName) => {
  const prepareBinaryData = jest.fn(async (_content: unknown, name?: string) => stored(name ?? ''));
  const file = await prepareFile({ helpers: { prepareBinaryData } }, Buffer.of(), about(fileName));
  expect(file.fileName).toBe(fileName);
  expect(prepareBinaryData.mock.calls[0]?.[1]).toMatch(/^[^/\\\p{Cc}]{1,200}$/u);
});

test("an error of n8n's storage has no file ID, and says whether a retry can help", async () => {
  const id = '046e367d-e512-4262-8de6-ddc45306e7a2';
  class EntityNotFoundError extends Error {}
  const errorFor = (error: Error) =>
    inStore(() => Promise.reject(error)).catch((thrown: unknown) => thrown as Error);
  const errors = [
    await errorFor(new EntityNotFoundError(id)),
    await errorFor(new Error(`EACCES: open '/a/${id}'`)),
  ];
  expect(errors).toMatchObject([
    { name: 'RejectedError', code: 'not_found' },
    { name: 'UnavailableError', message: expect.stringContaining('EACCES') },
  ]);
  expect(errors.map(({ message, cause }) => [message, String(cause)]).join()).not.toContain(id);
});
