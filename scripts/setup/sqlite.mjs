import { existsSync } from 'node:fs';
import { copyFile, rm, writeFile } from 'node:fs/promises';
import { delimiter, dirname, join } from 'node:path';
import { installedOnce } from './cache.mjs';
import { hasPackages, unpacked } from './debianPackages.mjs';
import { hasProgram } from './places.mjs';
import { npm } from './run.mjs';
import { step } from './say.mjs';

/** @typedef {import('./node24.mjs').NodeInstallation} NodeInstallation */

/** Programs that node-gyp needs. Their packages have the same names. */
const COMPILERS = ['python3', 'make', 'g++'];
const ADDON = 'node_sqlite3.node';

/**
 * Where sqlite3 loads its native addon from, in a folder with node_modules.
 *
 * @type {(folder: string) => string}
 */
export const addonIn = (folder) =>
  join(folder, 'node_modules', 'sqlite3', 'build', 'Release', ADDON);

/**
 * Runs the install script of sqlite3, which downloads a prebuilt addon if it can, and compiles one otherwise.
 *
 * @type {(folder: string, node: NodeInstallation) => Promise<void>}
 */
async function build(folder, node) {
  const include = join(node.dir, 'include');
  const env = {
    PATH: [dirname(node.bin), process.env.PATH].join(delimiter),
    // -O1 compiles several times faster than the default -O3. -w makes the output of a failed build end with its cause.
    CFLAGS: '-O1 -w',
    // Node from conda-forge has the headers of libuv in this folder, official builds have them one below.
    CXXFLAGS: `-O1 -w -I${include}`,
  };
  if (existsSync(join(include, 'node', 'node.h'))) env.npm_config_nodedir = node.dir;
  const rebuild = (within) =>
    npm(['rebuild', 'sqlite3', '--ignore-scripts=false'], { cwd: folder, env, within });
  try {
    await rebuild();
  } catch (error) {
    if (COMPILERS.every((name) => hasProgram(name))) throw error;
    if (!hasPackages()) {
      const names = COMPILERS.join(', ');
      throw new Error(`n8n's sqlite3 must be compiled: install ${names}`, { cause: error });
    }
    // With all dependencies, because a compiler expects its parts in one folder.
    await rebuild(join(await unpacked(COMPILERS.join(' '), { whole: true }), 'run'));
  }
}

/**
 * The path of the native addon of this sqlite3 version, the only one that n8n needs. It is built in a cache folder of
 * its own, so that the build can run while n8n is installed and serves every n8n version.
 *
 * @type {(node: NodeInstallation, version: string) => Promise<string>}
 */
export async function sqliteAddon(node, version) {
  const installed = await installedOnce(`sqlite3-${version}`, (folder) =>
    step(`Installing sqlite3@${version} for n8n`, async () => {
      const manifest = { private: true, dependencies: { sqlite3: version } };
      await writeFile(join(folder, 'package.json'), JSON.stringify(manifest));
      // The optional dependency is an old node-gyp. npm has its own.
      const options = ['--ignore-scripts', '--omit=optional', '--no-audit', '--no-fund'];
      await npm(['install', ...options], { cwd: folder });
      await build(folder, node);
      await copyFile(addonIn(folder), join(folder, ADDON));
      await rm(join(folder, 'node_modules'), { recursive: true });
    }),
  );
  return join(installed, ADDON);
}
