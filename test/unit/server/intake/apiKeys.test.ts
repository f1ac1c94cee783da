import { execFileSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, renameSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import files from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';

import { ApiKeys } from '../../../../src/server/intake/apiKeys';
import { intakeSchema } from '../../../../src/server/intake/intakeSettings';
import { eventually } from '../../../support/time/until';

const [SHOP, NEXT, DESK, OLD] = ['s', 'n', 'd', 'o'].map((letter) => letter.repeat(32)) as [
  string,
  string,
  string,
  string,
];

let [folder, shop, desk] = ['', '', ''];
let logged: string[];
let skippedMs: number;
beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), 'api-keys-'));
  [shop, desk] = [join(folder, 'shop'), join(folder, 'desk')];
  writeFileSync(shop, `${SHOP}\n`);
  writeFileSync(desk, `${DESK}\n${OLD}\n`);
  [logged, skippedMs] = [[], 0];
  const now = performance.now.bind(performance);
  jest.spyOn(performance, 'now').mockImplementation(() => now() + skippedMs);
});
afterEach(() => {
  jest.restoreAllMocks();
  rmSync(folder, { recursive: true });
  for (const key of [SHOP, NEXT, DESK, OLD]) expect(logged.join()).not.toContain(key.slice(0, 8));
});

/**
 * Loads the API keys of the clients `shop` and `desk`.
 *
 * @returns a function that advances the clock by a second, so that key files are reloaded, and returns the client name
 *   for each key (`-` for none)
 */
async function start(clients: object = {}, env: Record<string, string> = {}) {
  const settings = intakeSchema.parse({
    queues: {},
    clients: { shop: { key_file: shop }, desk: { key_file: desk }, ...clients },
  });
  const apiKeys = await ApiKeys.read(settings, env, (text) => logged.push(text));
  return async (...keys: string[]) => {
    skippedMs += 1001;
    // Also look up an unknown key, because that lookup waits until all key files have been reloaded.
    const found = await Promise.all(
      ['', ...keys].map((key) => apiKeys.authenticate(`Bearer ${key}`)),
    );
    return found
      .slice(1)
      .map((client) => client?.name ?? '-')
      .join(' ');
  };
}

const saved = (content: string | Buffer) => () => writeFileSync(shop, content);

describe.each([
  ['is empty', saved(''), 'contains no key'],
  ['has only whitespace', saved('\ufeff \r\n'), 'contains no key'],
  ['is missing', () => undefined, 'does not exist'],
  ['is a dangling link', () => symlinkSync('gone', shop), 'does not exist'],
  ['is a link to itself', () => symlinkSync('shop', shop), 'cannot be read (ELOOP)'],
  ['is a directory', () => mkdirSync(shop), 'is not a regular file'],
  ['is a named pipe', () => execFileSync('mkfifo', [shop]), 'is not a regular file'],
  ['is huge', saved(`${SHOP}\n`.repeat(40_000)), 'is larger than 1 MiB'],
  ['has a short key', saved('\nssssssss'), 'line 2 is ignored'],
  ['has its key commented out with #', saved(`# ${SHOP}\n#${SHOP}`), 'contains no key'],
  ['has its key commented out with //', saved(`// ${SHOP}`), 'line 1 is ignored'],
  ['is not UTF-8', saved(Buffer.from(`${SHOP} # München`, 'latin1')), 'Save the file as UTF-8'],
  [
    'is UTF-16 without a byte order mark',
    saved(Buffer.from(SHOP, 'utf16le')),
    'Save the file as UTF-8',
  ],
  ["has only another client's key", saved(DESK), 'has the API key of "desk"'],
])('an API key file that %s', (_what, damage, problem) => {
  const replace = (write: () => unknown) => {
    rmSync(shop, { recursive: true, force: true });
    write();
  };
  const told = [expect.stringContaining(problem)];

  test('locks out only the client that owns the file, until the file is repaired', async () => {
    const clientsOf = await start();
    replace(damage);
    expect(await clientsOf(SHOP, `#${SHOP}`, DESK, OLD)).toBe('- - desk desk');
    writeFileSync(desk, DESK);
    expect(await clientsOf(SHOP, DESK, OLD)).toBe('- desk -');
    expect(logged).toEqual(told);
    expect(logged[0]).toMatch(/^clients\.shop\.key_file.*"shop" is locked out/);
    replace(saved(SHOP));
    expect(await clientsOf(SHOP, DESK)).toBe('shop desk');
    expect(logged.slice(1)).toEqual(['clients.shop.key_file is valid again.']);
  });

  test('does not prevent startup, and is logged immediately', async () => {
    replace(damage);
    const clientsOf = await start();
    expect(logged.slice(0, 1)).toEqual(told);
    expect(await clientsOf(SHOP, OLD)).toBe('- desk');
  });
});

test.each([
  ['a byte order mark and CRLF', `\ufeff${SHOP}\r\n${NEXT}\r\n`],
  ['UTF-16', Buffer.from(`\ufeff${SHOP}\r\n${NEXT}\r\n`, 'utf16le')],
  ['comments', `# ${OLD}-until-friday\n${SHOP} # ${OLD}-until-friday\n\n  ${NEXT}`],
  ['quotes', `"${SHOP}" \r\n'${NEXT}'`],
  ['both keys in one line', `${SHOP} ${NEXT}`],
])('an API key file with %s yields exactly its two keys', async (_what, content) => {
  writeFileSync(shop, content);
  const clientsOf = await start();
  expect(await clientsOf(SHOP, NEXT, `${OLD}-until-friday`)).toBe('shop shop -');
  expect(logged).toEqual([]);
});

test('an invalid line leaves the other keys of its file valid, and a key may contain #', async () => {
  writeFileSync(shop, `${SHOP}#1\nrevoked ${NEXT}`);
  expect(await (await start())(`${SHOP}#1`, SHOP, NEXT)).toBe('shop - -');
  expect(logged).toEqual([expect.stringMatching(/line 2.*other keys of "shop" stay valid/)]);
});

test('a key file is reloaded when its symlink is swapped, as in a Kubernetes secret mount', async () => {
  const publish = (version: string, content: string) => {
    mkdirSync(join(folder, version));
    writeFileSync(join(folder, version, 'key'), content);
    symlinkSync(version, join(folder, '..next'));
    renameSync(join(folder, '..next'), join(folder, '..data'));
  };
  publish('1', SHOP);
  rmSync(shop);
  symlinkSync('..data/key', shop);
  const clientsOf = await start();
  publish('2', NEXT);
  expect(await clientsOf(SHOP, NEXT)).toBe('- shop');
});

test('a key stays valid when its file is read between being emptied and rewritten', async () => {
  const clientsOf = await start({ desk: { key_env: 'DESK' } }, { DESK });
  jest.spyOn(files, 'readFile').mockResolvedValueOnce(Buffer.alloc(0));
  expect([await clientsOf(SHOP), logged]).toEqual(['shop', []]);
});

test("if reading a client's key file hangs, only that client is locked out", async () => {
  const clientsOf = await start();
  const { readFile } = files;
  const hanging: (() => void)[] = [];
  jest.spyOn(files, 'readFile').mockImplementation(async (path) => {
    if (path === shop) await new Promise<void>((resolve) => hanging.push(resolve));
    return await readFile(path);
  });
  expect(await clientsOf(SHOP, DESK)).toBe('- desk');
  writeFileSync(desk, DESK);
  expect(await clientsOf(SHOP, DESK, OLD)).toBe('- desk -');
  expect([hanging.length, logged]).toEqual([1, [expect.stringContaining('timeout')]]);
  jest.mocked(files.readFile).mockImplementation(readFile);
  hanging[0]?.();
  await eventually(async () => expect(await clientsOf(SHOP)).toBe('shop'));
});

describe('an API key that appears in the files of two clients', () => {
  test.each(['', NEXT])(
    "stops working for both clients when the first client's file is overwritten with %j",
    async (content) => {
      const clientsOf = await start();
      writeFileSync(desk, `${DESK}\n${SHOP}`);
      expect(await clientsOf(SHOP, DESK)).toBe('shop desk');
      writeFileSync(shop, content);
      expect([await clientsOf(SHOP, DESK), await clientsOf(SHOP)]).toEqual(['- desk', '-']);
      writeFileSync(shop, SHOP);
      expect(await clientsOf(SHOP)).toBe('shop');
    },
  );

  test("does not pass to the second client while its owner's file is missing", async () => {
    const clientsOf = await start();
    rmSync(shop);
    expect(await clientsOf(SHOP)).toBe('-');
    writeFileSync(desk, `${DESK}\n${SHOP}`);
    expect(await clientsOf(SHOP, DESK)).toBe('- desk');
    writeFileSync(shop, SHOP);
    expect(await clientsOf(SHOP, DESK)).toBe('shop desk');
  });

  test('is valid for neither client if it is in both files at startup, until one file is corrected', async () => {
    writeFileSync(desk, `${DESK}\n${SHOP}`);
    const clientsOf = await start();
    expect(await clientsOf(SHOP, DESK)).toBe('- desk');
    writeFileSync(desk, DESK);
    expect(await clientsOf(SHOP, DESK)).toBe('shop desk');
  });
});

test('an API key can move to another client if its previous file still has other keys', async () => {
  const clientsOf = await start();
  writeFileSync(desk, DESK);
  writeFileSync(shop, OLD);
  expect([await clientsOf(OLD), logged]).toEqual(['shop', []]);
});

test("an API key that is set through key_env keeps its owner, even if another client's key file contains it", async () => {
  const clientsOf = await start(
    { desk: { key_env: 'DESK', key_file: desk } },
    { DESK: `${SHOP}\n` },
  );
  expect(await clientsOf(SHOP, DESK)).toBe('desk desk');
  rmSync(desk);
  expect(await clientsOf(SHOP, DESK)).toBe('desk -');
  expect(logged.at(-1)).toContain('Only the key in key_env is valid for "desk"');
});

test.each([
  [{ A: ' '.repeat(16), B: DESK }, 'A has fewer than 16 characters'],
  [{ A: DESK, B: DESK }, 'B has the same API key as "shop"'],
])(
  'invalid API keys in environment variables prevent startup (variables: %j, error: %s)',
  async (env, problem) => {
    const clients = { shop: { key_env: 'A' }, desk: { key_env: 'B' } };
    await expect(start(clients, env)).rejects.toThrow(problem);
  },
);

test('an API key mistakenly entered as the key_file path is not logged', async () => {
  await start({ shop: { key_file: SHOP } });
  expect(logged).toEqual([expect.stringContaining('clients.shop.key_file does not exist')]);
});
