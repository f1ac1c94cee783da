import { join } from 'node:path';
import { isolatedEnvironment } from './environment.mjs';
import { mustHave } from './missing.mjs';
import { repository } from './places.mjs';
import { announce, prepare } from './prepare.mjs';
import { runVisibly } from './run.mjs';

/**
 * Prepares a stage, builds the pack and runs a program of `test/`. Only the program writes to standard output, because
 * it may print JSON.
 */
export async function runTool(file, args, stage = 'tool') {
  await mustHave([stage]);
  await announce([stage]);
  const env = { ...isolatedEnvironment(), ...(await prepare(stage, { build: true })) };
  const tsx = join(repository, 'node_modules', 'tsx', 'dist', 'cli.mjs');
  const all = [tsx, join(repository, 'test', file), ...args];
  return await runVisibly(env.AGENT_SWARM_NODE, all, { cwd: repository, env });
}

/** For the last line of a script: sets its exit code, and prints an error. */
export async function endWith(running) {
  try {
    process.exitCode = await running;
  } catch (error) {
    console.error(error.message);
    process.exitCode = 1;
  }
}
