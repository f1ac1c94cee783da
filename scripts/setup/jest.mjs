import { cpSync, existsSync, mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, relative } from 'node:path';
import { cleanedUp } from './cleanUp.mjs';
import { isolatedEnvironment } from './environment.mjs';
import { repository } from './places.mjs';
import { prepare } from './prepare.mjs';
import { runVisibly } from './run.mjs';

const JEST = join(repository, 'node_modules', 'jest', 'bin', 'jest.js');

/** The projects of jest.config.cjs that each part of the suite runs. The projects of one part share their servers. */
export const PROJECTS = {
  unit: ['unit'],
  repository: ['repository'],
  integration: ['integration', 'model'],
  e2e: ['e2e:queue', 'e2e:single', 'contract'],
};

/**
 * Returns the Jest arguments for tests that use servers. `--forceExit` is needed because leftover clients would keep
 * reconnecting for minutes after the servers stop.
 */
const withServers = (projects, workers) => [
  '--selectProjects',
  ...projects,
  `--maxWorkers=${workers}`,
  '--forceExit',
];

/**
 * Jest arguments for each part of the test suite. The worker counts are tuned for two cores, shared with the servers.
 * Most tests are idle half of the time, so there are more workers than cores.
 */
const PARTS = {
  unit: ['--selectProjects', ...PROJECTS.unit],
  repository: ['--selectProjects', ...PROJECTS.repository],
  // These tests close all their clients, and `--forceExit` would print a warning.
  guarantees: ['--selectProjects', 'integration', '--maxWorkers=2', 'test/integration/guarantees/'],
  integration: withServers(PROJECTS.integration, 4),
  e2e: withServers(PROJECTS.e2e, 4),
};

const unchanged = (command) => command;

/**
 * Installs what a part of the test suite needs, runs that part and counts the results. Jest's report is kept in
 * `test-results/`.
 *
 * @param needs the stage to prepare (see stages.mjs); defaults to `part`
 * @param env extra environment variables, which override those from the set-up
 * @param enter wraps the command's argument list, for example to run it in a mount namespace
 * @param stdio as in `spawn`; defaults to the terminal
 * @param write receives Jest's output
 * @returns {Promise<{code: number, passed: number, failed: number, failures: string[], files?: {file: string, ms: number}[]}>}
 */
export async function runJest(
  part,
  args = [],
  { needs = part, env = {}, enter = unchanged, stdio, write } = {},
) {
  const found = await prepare(needs);
  const results = mkdtempSync(join(tmpdir(), 'agent-swarm-results-'));
  return await cleanedUp(
    async () => {
      const file = join(results, `${part}.json`);
      const options = ['--ci', ...PARTS[part], '--json', `--outputFile=${file}`];
      // The tests start n8n and its engine dozens of times. With this cache, Node compiles their modules only once.
      const cache = { NODE_COMPILE_CACHE: join(results, 'compiled') };
      const [command, ...all] = enter([process.execPath, JEST, ...options, ...args]);
      const code = await runVisibly(command, all, {
        cwd: repository,
        env: { ...isolatedEnvironment(), ...cache, ...found, ...env },
        ...(stdio && { stdio }),
        write,
      });
      const kept = join(repository, 'test-results', `${part}.json`);
      rmSync(kept, { force: true });
      if (existsSync(file)) cpSync(file, kept);
      return { code, ...counted(file, code) };
    },
    () => rmSync(results, { recursive: true, force: true }),
  );
}

function counted(file, code) {
  try {
    const report = JSON.parse(readFileSync(file, 'utf8'));
    // A test file that cannot be loaded has no tests to count, but is a failure.
    const failed = report.numFailedTests + report.numRuntimeErrorTestSuites;
    return {
      passed: report.numPassedTests,
      failed,
      failures: report.testResults.flatMap(failuresIn),
      files: report.testResults.map(({ name, startTime, endTime }) => ({
        file: relative(repository, name),
        ms: endTime - startTime,
      })),
    };
  } catch {
    // Jest writes no report when it fails before the tests.
    return { passed: 0, failed: code === 0 ? 0 : 1, failures: [] };
  }
}

/** One line for each failed test of a file. */
function failuresIn({ name, status, assertionResults }) {
  if (status !== 'failed') return [];
  const file = relative(repository, name);
  const failed = assertionResults.filter((test) => test.status === 'failed');
  return failed.length > 0 ? failed.map(({ fullName }) => `${file}: ${fullName}`) : [file];
}
