/**
 * Sets up a fresh clone for tests, benchmarks and the demo:
 *
 * 1. stages.mjs defines the prerequisites.
 * 2. places.mjs and programs.mjs check which of them are already installed.
 * 3. missing.mjs finds those that the user must install by hand. `start` prints them, with the commands to run.
 * 4. prepare.mjs announces and installs the rest: npm packages, Node 24, n8n and the servers. The servers come from
 *    unpacked system packages, conda-forge or Docker images.
 *
 * Nothing is installed outside node_modules and the cache folder (cache.mjs), and nothing needs root. Tests receive the
 * installation paths in `AGENT_SWARM_*` variables, which where.mjs prints.
 */
import { readFileSync } from 'fs';
import { nodeRelease, TOOLS_NODE } from './nodeRelease.mjs';

const { devEngines } = JSON.parse(
  readFileSync(new URL('../../package.json', import.meta.url), 'utf8'),
);
const [oldest] = /\d+/.exec(devEngines.runtime.version);

/**
 * Reports a problem if this Node version is too old. The suggested fix unpacks a newer Node into the home folder and
 * reruns `command` with it.
 */
export function nodeFault(command, version = process.versions.node) {
  if (version.localeCompare(oldest, 'en', { numeric: true }) >= 0) return undefined;
  const text = `Node ${oldest} or newer: this is ${version}`;
  const newer = nodeRelease(TOOLS_NODE);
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
 * Entry point of `npm test` and `npm run demo`. Checks the prerequisites before anything is installed, and reports any
 * that are missing. If none are missing, runs the main module.
 *
 * The "Node is too old" report must work even on Node 12, which Ubuntu 22.04 ships. So do not use `?.`, `??` or
 * top-level `await` in this file, in its importers, or in anything that they import statically. On Node 14 and later,
 * the report also lists the other missing prerequisites.
 *
 * @param command the command that the user typed
 * @param stages stage names, as defined in stages.mjs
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
