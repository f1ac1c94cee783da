import { join } from 'node:path';
import { buildCommands } from '../setup/build.mjs';
import { runJest } from '../setup/jest.mjs';
import { repository } from '../setup/places.mjs';
import { runVisibly } from '../setup/run.mjs';

const tool = (path) => join(repository, 'node_modules', path);

/** More memory for new objects: compilers spend a fifth less time on garbage collection. */
const NODE = '--max-semi-space-size=64';

/** Runs Node programs one after the other, until one fails. They do not slow down tests that run beside them. */
const inTurn =
  (...commands) =>
  async (write) => {
    for (const command of commands) {
      const code = await runVisibly(process.execPath, command, {
        cwd: repository,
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
    [tool('dependency-cruiser/bin/dependency-cruise.mjs'), 'src', 'nodes', 'credentials'],
    [NODE, tool('eslint/bin/eslint.js'), '.'],
  ),
  format: inTurn([tool('prettier/bin/prettier.cjs'), '--check', '--cache', '.']),
  build: inTurn(...buildCommands(repository)),
};
const check = (name) => ({ name, run: CHECKS[name] });
const tests = (name, args) => ({ name, run: (write) => runJest(name, args, { write }) });

/**
 * The parts of each command, by its first argument. The parts of one list run at the same time, after all earlier lists
 * have passed.
 */
const STAGES = {
  // The promises begin early, because they mostly wait for servers and use little processor time.
  quick: () => [[check('types'), tests('promises'), tests('unit'), check('lint'), check('format')]],
  '--all': () => [
    [check('types'), check('build')],
    // The integration tests wait for servers half of the time.
    [tests('integration'), check('format'), tests('unit'), check('lint')],
    [tests('e2e')],
  ],
  unit: (args) => [[tests('unit', args)]],
  // Both use the built pack.
  integration: (args) => [[check('build')], [tests('integration', args)]],
  e2e: (args) => [[check('build')], [tests('e2e', args)]],
};

/** @returns the lists, or undefined for an unknown command */
export const stagesOf = (first = 'quick', args = []) => STAGES[first]?.(args);
