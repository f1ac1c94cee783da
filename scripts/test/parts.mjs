import { join } from 'node:path';
import { buildCommand } from '../setup/build.mjs';
import { runJest } from '../setup/jest.mjs';
import { repository } from '../setup/places.mjs';
import { prepare } from '../setup/prepare.mjs';
import { runVisibly } from '../setup/run.mjs';
import { stressRuns } from './stress.mjs';

const tool = (path) => join(repository, 'node_modules', path);

/** Enlarges V8's young generation, which cuts the compilers' garbage collection time by a fifth. */
const NODE = '--max-semi-space-size=64';

/**
 * Runs Node programs in sequence and stops at the first failure. They run at low CPU priority, so as not to slow down
 * concurrent tests.
 */
const inTurn =
  (...commands) =>
  async (write, env) => {
    for (const command of commands) {
      const code = await runVisibly(process.execPath, command, {
        cwd: repository,
        env: { ...process.env, ...env },
        isPatient: true,
        write,
      });
      if (code !== 0) return { code };
    }
    return { code: 0 };
  };

const KNOWN_TYPES = join(repository, 'node_modules', '.cache', 'types.tsbuildinfo');

const CHECKS = {
  types: inTurn([
    ...[NODE, tool('typescript/bin/tsc'), '-p', 'tsconfig.json', '--noEmit'],
    ...['--incremental', '--tsBuildInfoFile', KNOWN_TYPES],
  ]),
  lint: inTurn(
    [tool('dependency-cruiser/bin/dependency-cruiser.mjs'), 'src', 'nodes', 'credentials'],
    // The gate omits some rules, so their entries in eslint-suppressions.json go unused. That must not fail the check.
    [NODE, tool('eslint/bin/eslint.js'), '.', '--pass-on-unpruned-suppressions'],
  ),
  format: inTurn([tool('prettier/bin/prettier.cjs'), '--check', '--cache', '.']),
  build: inTurn(buildCommand(repository)),
};
const check = (name, env) => ({
  name,
  run: (write) => CHECKS[name](write, env),
  isPrerequisite: name === 'build' || name === 'types',
});
const tests = (name, args, options) => ({
  name,
  run: (write) => runJest(name, args, { ...options, write }),
});

/** Installs the servers and n8n, which each test suite would otherwise do when it starts. */
const install = {
  name: 'install',
  run: () => prepare(['repository', 'integration', 'e2e']).then(() => ({ code: 0 })),
  isPrerequisite: true,
};

/**
 * Returns the stages of the gate or of the whole suite. The first part of each stage often waits for downloads or
 * servers, so CPU-bound checks run alongside it.
 *
 * @type {(tier: {isGate: boolean}) => import('./sideBySide.mjs').Part[][]}
 */
function suite({ isGate }) {
  // jest.config.cjs, eslint.config.mjs and test/support/jest/seed.ts read this variable.
  const env = { AGENT_SWARM_GATE: isGate ? '1' : '' };
  const all = (name) => tests(name, [], { env });
  return [
    [install, check('build'), check('types')],
    [all('integration'), all('unit'), all('repository'), check('format')],
    [all('e2e'), check('lint', env)],
  ];
}

const afterBuild = (name) => (args) => [[check('build')], [tests(name, args)]];

/**
 * Maps the first argument of `npm test` to a list of stages. A stage is a list of checks and test suites that run
 * concurrently.
 */
const STAGES = {
  // The unit tests come first, because they take longest and only the first part prints as it goes.
  quick: () => [[tests('unit'), tests('guarantees'), check('types')]],
  '--ci': () => suite({ isGate: true }),
  '--all': () => suite({ isGate: false }),
  '--stress': (args) => [check('build'), ...stressRuns(args)].map((part) => [part]),
  unit: (args) => [[tests('unit', args)]],
  repository: afterBuild('repository'),
  integration: afterBuild('integration'),
  e2e: afterBuild('e2e'),
};

/** Returns the groups of checks and test suites for an `npm test` argument, or undefined if the argument is unknown. */
export const stagesOf = (first = 'quick', args = []) => STAGES[first]?.(args);
