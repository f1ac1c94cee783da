import { mkdir, symlink, writeFile } from 'node:fs/promises';
import { join } from 'node:path';

import {
  n8nSetting,
  n8nVersion,
} from '../../../../../../nodes/lib/n8nInternals/access/environment';
import { temporaryFolder } from '../../../../../support/process/temporaryFolder';

let folder: Awaited<ReturnType<typeof temporaryFolder>>;
beforeEach(async () => {
  folder = await temporaryFolder('environment');
});
afterEach(() => folder.remove());

test('an n8n setting is read from its environment variable, falling back to the *_FILE variable', async () => {
  const file = join(folder.path, 'mode');
  await writeFile(file, 'queue\n');
  const read = (env: Record<string, string>) => n8nSetting('EXECUTIONS_MODE', env);
  expect(read({})).toBeUndefined();
  expect(read({ EXECUTIONS_MODE_FILE: file })).toBe('queue');
  expect(read({ EXECUTIONS_MODE: 'regular', EXECUTIONS_MODE_FILE: file })).toBe('regular');
  expect(read({ EXECUTIONS_MODE: ' "queue" ' })).toBe('queue');
});

test("the n8n version is read from the running binary's package, following symlinks, or else from N8N_VERSION", async () => {
  const home = join(folder.path, 'n8n');
  await mkdir(join(home, 'bin'), { recursive: true });
  await writeFile(join(home, 'bin', 'n8n'), '');
  await writeFile(join(home, 'package.json'), '{"name": "n8n", "version": "2.40.7"}');
  await symlink(join(home, 'bin', 'n8n'), join(folder.path, 'link'));
  expect(n8nVersion(join(folder.path, 'link'), { N8N_VERSION: 'latest' })).toBe('2.40.7');
  expect(n8nVersion(join(folder.path, 'pm2'), { N8N_VERSION: '3.0.0' })).toBe('3.0.0');
  expect(n8nVersion(join(folder.path, 'pm2'), {})).toBeUndefined();
});
