/**
 * The set-up of tests, benchmarks and the demo from a fresh clone, in this order:
 *
 * 1. `start` here: what is missing that cannot be installed (missing.mjs) is listed, with the commands that fix it.
 * 2. stages.mjs: what each kind of test needs. places.mjs and programs.mjs find it where it is installed.
 * 3. prepare.mjs: says what will be installed and how large it is, then installs it: npm packages, Node 24, n8n, and
 *    servers as unpacked system packages or Docker images.
 *
 * Nothing is installed outside node_modules and the cache folder (cache.mjs), and nothing needs root. Tests get the
 * places in AGENT_SWARM_... variables; where.mjs prints them.
 */
import { readFileSync } from 'fs';
import { nodeRelease } from './nodeRelease.mjs';

const { engines } = JSON.parse(
  readFileSync(new URL('../../package.json', import.meta.url), 'utf8'),
);
const [oldest] = /\d+\.\d+/.exec(engines.node);

/**
 * The problem when this Node is too old, else undefined. The suggested command unpacks a newer Node into the home folder
 * and runs with it.
 */
export function nodeFault(command, version = process.versions.node) {
  if (version.localeCompare(oldest, 'en', { numeric: true }) >= 0) return undefined;
  const text = `Node ${oldest} or newer: this is ${version}`;
  const newer = nodeRelease();
  if (!newer) return { text };
  const paste = `curl -fsS ${newer.url} | tar -xzC ~ && PATH=~/${newer.name}/bin:$PATH ${command}`;
  return { text, paste };
}

/** Lists everything that is missing, and the commands that fix it. */
export function formatMissing(faults) {
  const lines = (texts) => texts.map((text) => `  ${text}`);
  const pastes = Array.from(new Set(faults.map((fault) => fault.paste).filter(Boolean)));
  return ['Missing:']
    .concat(lines(faults.map((fault) => fault.text)))
    .concat(pastes.length > 0 ? ['Run this:'].concat(lines(pastes)) : [])
    .join('\n');
}

/**
 * Entry point of `npm test` and `npm run demo`. Lists everything that is missing before any download, or loads the
 * module that does the work.
 *
 * This file, its importers and their static imports must also run in Node 12, which Ubuntu 22.04 has, to say that it is
 * too old. So they use no `?.`, no `??` and no `await` outside of functions. From Node 14 on, everything else that is
 * missing is listed, too.
 *
 * @param command the command that was typed
 * @param stages names of stages.mjs
 * @param load returns the module whose `main` does the work
 */
export async function start(command, stages, load) {
  try {
    const missing = await import('./missing.mjs')
      .then(({ missingFor }) => missingFor(stages, command))
      .catch((error) => {
        const fault = nodeFault(command);
        if (!fault) throw error;
        return [fault];
      });
    if (missing.length > 0) throw new Error(formatMissing(missing));
    const { main } = await load();
    process.exitCode = await main(process.argv.slice(2), stages);
  } catch (error) {
    console.error(error.message);
    process.exitCode = 1;
  }
}
