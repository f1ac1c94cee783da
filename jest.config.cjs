const { AGENT_SWARM_GATE: isGate, AGENT_SWARM_TEST_BROKER: broker } = process.env;
/** The matrix tries other versions of n8n in regular mode, also with files that are named for queue mode. */
const queueFiles = process.env.AGENT_SWARM_TEST_MODE === 'single' ? [] : ['queue'];

/** The libraries that ship only as ES modules. Jest converts them to CommonJS, as it does our own files. */
const ES_MODULES = '(?:commander|fast-check|hono|stream-chain|stream-json)';

const support = (file) => `<rootDir>/test/support/jest/${file}`;
const servers = (name) => ({
  globalSetup: support(`${name}Setup.ts`),
  globalTeardown: support(`${name}Teardown.ts`),
});

/**
 * Defines a level of tests. test/README.md describes the levels, and the marks in file names.
 *
 * @param waitSeconds the level's time limit for each wait. It only ends a failing test, so it allows for a busy machine.
 * @param without marks of files to leave out: `queue` stands for `*.queue.*`
 */
const level = (folder, waitSeconds, { n8nMode, without = [], ...extra } = {}) => ({
  displayName: n8nMode ? `${folder}:${n8nMode}` : folder,
  rootDir: __dirname,
  testEnvironment: support('jestEnvironment.cjs'),
  testMatch: [`<rootDir>/test/${folder}/**/*.test.ts`],
  testPathIgnorePatterns: [
    // macOS writes a `._name` beside each file on volumes that cannot hold its metadata.
    '/\\._',
    ...[...without, ...(isGate ? ['extended'] : [])].map((mark) => `\\.${mark}\\.[^/]+$`),
  ],
  globals: { waitLimitMs: waitSeconds * 1000, n8nMode },
  setupFiles: [support('seed.ts')],
  setupFilesAfterEnv: [support('testTimeout.ts')],
  transform: {
    '^.+\\.(ts|mjs)$': '@swc/jest',
    [`/node_modules/${ES_MODULES}/.+\\.js$`]: '@swc/jest',
    '^.+\\.tsx$': [
      '@swc/jest',
      { jsc: { transform: { react: { runtime: 'automatic', importSource: 'hono/jsx' } } } },
    ],
  },
  transformIgnorePatterns: [`/node_modules/(?!${ES_MODULES}/)`],
  modulePathIgnorePatterns: ['<rootDir>/dist/package.json'],
  ...extra,
});

const e2e = (n8nMode, without) => level('e2e', 300, { ...servers('e2e'), n8nMode, without });

module.exports = {
  testSequencer: support('longestFirst.cjs'),
  // On a busy machine, a worker without open handles needs more than the default of 500 ms to exit (measured). A leaked
  // socket, server or interval never lets it exit, and is still reported.
  workerGracefulExitTimeout: 5_000,
  projects: [
    level('unit', 60),
    level('repository', 120),
    // A cluster creates each of a trigger's roughly twenty queues on three nodes.
    level('integration', broker === 'cluster' ? 240 : 120, servers('integration')),
    level('model', 240, servers('integration')),
    level('contract', 120, servers('e2e')),
    e2e('queue', ['single']),
    e2e('single', [...queueFiles, ...(isGate ? ['both'] : [])]),
  ],
};
