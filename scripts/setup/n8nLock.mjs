/**
 * n8n-lock.json pins the dependencies of the default n8n version. Without it npm spends about a third of the
 * installation on resolving 2,300 packages. Like the repository's own lock file, it names no registry.
 */
import { readFileSync } from 'node:fs';
import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { repository } from './places.mjs';
import { npm } from './run.mjs';

/** @typedef {{name?: string, version: string, inBundle?: boolean, resolved?: string}} LockedPackage */

const FILE = join(repository, 'scripts', 'setup', 'n8n-lock.json');

/** @type {() => {lockfileVersion: number, packages: Record<string, LockedPackage>}} */
const readLock = () => JSON.parse(readFileSync(FILE, 'utf8'));

/** @type {(name: string) => string} */
export const lockedVersion = (name) => readLock().packages[`node_modules/${name}`].version;

/**
 * Returns the registry URL that npm uses in `folder`. Returns undefined if npm does not print it, as when the URL
 * contains a password.
 *
 * @type {(folder: string) => Promise<string | undefined>}
 */
async function registryIn(folder) {
  const output = await npm(['config', 'get', 'registry'], { cwd: folder }).catch(() => '');
  return /^(https?:\/\/\S+?)\/?$/m.exec(output)?.[1];
}

/**
 * Writes the lock file into `folder`. Each package gets a tarball URL that points to the user's registry. This saves
 * npm from downloading every package's metadata to look up the URL.
 *
 * @type {(folder: string) => Promise<void>}
 */
export async function copyLockTo(folder) {
  const lock = readLock();
  const registry = await registryIn(folder);
  for (const [path, entry] of Object.entries(lock.packages)) {
    if (!registry || path === '' || entry.inBundle) continue;
    const name = entry.name ?? path.split('node_modules/').at(-1);
    entry.resolved = `${registry}/${name}/-/${name.split('/').at(-1)}-${entry.version}.tgz`;
  }
  await writeFile(join(folder, 'package-lock.json'), JSON.stringify(lock));
}

/**
 * Replaces n8n-lock.json with the lock file in `folder`: one package per line, without fields that npm does not need.
 *
 * @type {(folder: string) => Promise<void>}
 */
export async function saveLockFrom(folder) {
  const lock = JSON.parse(await readFile(join(folder, 'package-lock.json'), 'utf8'));
  const lines = Object.entries(lock.packages).map(([path, entry]) => {
    for (const field of ['resolved', 'deprecated', 'funding', 'license']) delete entry[field];
    return `${JSON.stringify(path)}:${JSON.stringify(entry)}`;
  });
  const head = `"lockfileVersion":${lock.lockfileVersion},"requires":true`;
  await writeFile(FILE, `{${head},"packages":{\n${lines.join(',\n')}\n}}\n`);
}
