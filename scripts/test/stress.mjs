import { existsSync } from 'node:fs';
import { availableParallelism } from 'node:os';
import { relative, resolve, sep } from 'node:path';
import { Worker } from 'node:worker_threads';
import { PROJECTS, runJest } from '../setup/jest.mjs';
import { repository } from '../setup/places.mjs';

const RUNS = 10;
const LATENCY_MS = '12';

/**
 * Keeps every core busy while `work` runs.
 *
 * @type {<T>(work: () => Promise<T>) => Promise<T>}
 */
async function underLoad(work) {
  const spin = () => new Worker('for (;;);', { eval: true });
  const loops = Array.from({ length: availableParallelism() }, spin);
  try {
    return await work();
  } finally {
    await Promise.all(loops.map((loop) => loop.terminate()));
  }
}

/**
 * Returns the runs of `npm test -- --stress <file>`. Each has new servers, added latency and busy cores.
 *
 * @type {(args: string[]) => import('./sideBySide.mjs').Part[]}
 */
export function stressRuns([file = '', ...args]) {
  // npm runs scripts in the repository, and names the user's folder in INIT_CWD.
  const path = resolve(process.env.INIT_CWD ?? '', file);
  const [folder, level] = relative(repository, path).split(sep);
  if (folder !== 'test' || !path.endsWith('.test.ts') || !existsSync(path)) {
    throw new Error(
      '--stress needs the path of a test file, such as test/integration/engine/consumer/pause.test.ts.',
    );
  }
  const part = Object.keys(PROJECTS).find((name) => PROJECTS[name].includes(level)) ?? level;
  const env = { AGENT_SWARM_LATENCY_MS: process.env.AGENT_SWARM_LATENCY_MS ?? LATENCY_MS };
  const options = { env, needs: [part, 'selection'] };
  return Array.from({ length: RUNS }, (_, index) => ({
    name: `run ${index + 1}`,
    run: () => underLoad(() => runJest(part, ['--runTestsByPath', path, ...args], options)),
  }));
}
