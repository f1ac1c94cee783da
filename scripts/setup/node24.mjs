import { createWriteStream, existsSync } from 'node:fs';
import { mkdir, rm } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { Readable } from 'node:stream';
import { pipeline } from 'node:stream/promises';
import { cacheFolder, installedOnce } from './cache.mjs';
import { createIn, findMicromamba } from './condaForge.mjs';
import { nodeRelease } from './nodeRelease.mjs';
import { run } from './run.mjs';
import { step } from './say.mjs';

/**
 * @typedef {object} NodeInstallation
 * @property {string} bin the path of the `node` executable
 * @property {string} dir the folder that contains bin/ and include/. It is needed to compile native modules.
 */

/** @type {(bin: string) => NodeInstallation} */
const at = (bin) => ({ bin, dir: dirname(dirname(bin)) });

const cached = ({ version }) => join(cacheFolder(), `node-${version}`, 'node', 'bin', 'node');

/**
 * Returns the installed Node that runs n8n, or undefined. Installs nothing. The caller's own Node is used only if Node 24
 * cannot be downloaded for this platform, because n8n's native modules lack binaries for some versions, such as 25.
 */
export function findNode24() {
  if (process.env.AGENT_SWARM_NODE) return at(process.env.AGENT_SWARM_NODE);
  const wanted = nodeRelease();
  if (!wanted) return at(process.execPath);
  return existsSync(cached(wanted)) ? at(cached(wanted)) : undefined;
}

/** Downloads a Node.js release archive and unpacks it into `folder`. */
export async function fromArchive(url, folder) {
  const response = await fetch(url);
  if (!response.ok) throw new Error(`${url} returned HTTP ${response.status}`);
  const archive = `${folder}.tar.gz`;
  await pipeline(Readable.fromWeb(response.body), createWriteStream(archive));
  await mkdir(folder);
  await run('tar', ['-xzf', archive, '-C', folder, '--strip-components=1']);
  await rm(archive);
}

export async function node24() {
  const found = findNode24();
  if (found) return found;
  const { version, url } = nodeRelease();
  const install = async (folder) => {
    await (findMicromamba() ? createIn(folder, [`nodejs=${version}`]) : fromArchive(url, folder));
    // The build does not start on Alpine, or on an old Linux or macOS.
    await run(join(folder, 'bin', 'node'), ['--version']);
  };
  await installedOnce(`node-${version}`, (partial) =>
    step(`Installing Node ${version} for n8n (200 MB)`, () => install(join(partial, 'node'))),
  ).catch((cause) => {
    const remedy = `Install Node 24 yourself, and set AGENT_SWARM_NODE to its executable.`;
    throw new Error(`Cannot install Node ${version}: ${cause.message}\n${remedy}`, { cause });
  });
  return at(cached({ version }));
}
