import { lookup } from 'node:dns';
import { promisify } from 'node:util';
import { cacheFolder } from './cache.mjs';
import { isOutdated } from './dependencies.mjs';
import { findN8n } from './n8nHost.mjs';
import { findNode24 } from './node24.mjs';
import { PROGRAMS, repository } from './places.mjs';
import { packagesToInstall } from './programs.mjs';
import { spaceFaults } from './space.mjs';
import { planFor, platformFault } from './stages.mjs';
import { formatMissing, nodeFault } from './start.mjs';
import { installLine, packageManager } from './system.mjs';

/**
 * Reports a problem if `localhost` does not resolve, as on some minimal systems. The RabbitMQ node names end in
 * `@localhost`.
 */
const localhostFault = () =>
  promisify(lookup)('localhost').then(
    () => undefined,
    () => ({
      text: 'localhost in /etc/hosts',
      paste: 'echo 127.0.0.1 localhost | sudo tee -a /etc/hosts',
    }),
  );

/**
 * Lists the missing programs, each with an install command. The command is omitted if an `AGENT_SWARM_*_BIN` variable
 * is set for the program, because then that variable needs fixing.
 */
function sourceFaults({ sources }) {
  const missing = Object.keys(sources).filter((name) => sources[name].kind === 'missing');
  const absent = missing.filter((name) => sources[name].named === false);
  const programs = absent.map((name) => PROGRAMS[name]);
  const paste = installLine(programs, packageManager());
  return missing.map((name) => ({
    text: sources[name].text,
    paste: absent.includes(name) && (paste ?? sources[name].paste),
  }));
}

/** The disk space that the installation needs. */
function neededSpace({ node, n8n, sources }) {
  const cached = [
    ...packagesToInstall(sources).map(() => 0.3e9),
    ...(node && !findNode24() ? [0.2e9] : []),
    ...(n8n && !findN8n() ? [4e9] : []),
  ];
  return [
    { folder: repository, bytes: isOutdated(repository) ? 0.5e9 : 0 },
    {
      folder: cacheFolder(),
      bytes: cached.reduce((sum, bytes) => sum + bytes, 0),
      variable: 'AGENT_SWARM_CACHE',
    },
  ];
}

/**
 * Returns the problems that the user must fix before these stages can run. Takes seconds, and downloads at most
 * apt's package lists.
 *
 * @param command the command that the user typed
 * @returns {Promise<{text: string, paste?: string}[]>} `paste` is a shell command that fixes the problem
 */
export async function missingFor(stages, command) {
  const unsupported = platformFault(stages);
  if (unsupported) return [unsupported];
  const plan = await planFor(stages);
  const faults = [
    ...sourceFaults(plan),
    await localhostFault(),
    ...spaceFaults(neededSpace(plan)).map((text) => ({ text })),
    nodeFault(command),
  ];
  return faults.filter(Boolean);
}

/** Throws if a prerequisite is missing. Scripts that use `start()` from start.mjs get this check automatically. */
export async function mustHave(stages, command) {
  const missing = await missingFor(stages, command);
  if (missing.length > 0) throw new Error(formatMissing(missing));
}
