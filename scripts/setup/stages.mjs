import { planProgram } from './programs.mjs';
import { planServers } from './servers.mjs';

/**
 * What each stage needs besides node_modules. A stage is the demo or a kind of test run.
 *
 * - `node`: a Node version that is new enough for n8n.
 * - `n8n`: an n8n installation.
 * - `servers`: RabbitMQ and Redis, in Docker or as local processes.
 * - `urls`: servers that are already running. Their URLs come from environment variables.
 * - `programs`: local executables. Docker is not an option, because tests kill, freeze and cluster the processes.
 * - `tools`: local executables that only a few test files use.
 * - `linux`: a few test files need Linux, for /proc or the address 127.0.0.2.
 */
const STAGES = {
  unit: {},
  repository: { node: true, tools: ['compose', 'actionlint'], linux: true },
  guarantees: { servers: true },
  demo: { node: true, n8n: true, servers: true },
  // The demo adds these stages when it is run with --rabbitmq or --redis.
  existingRabbitMq: { urls: ['rabbitmq'] },
  existingRedis: { urls: ['redis'] },
  integration: {
    node: true,
    programs: ['rabbitmq', 'redis'],
    tools: ['openssl', 'prometheus'],
    linux: true,
  },
  e2e: {
    node: true,
    n8n: true,
    programs: ['rabbitmq', 'redis', 'postgres'],
    tools: ['openssl', 'chromium', 'compose', 'valkey'],
    linux: true,
  },
  // Added when the user selects tests. It makes `tools` and `linux` optional: a test that lacks a tool says so.
  selection: {},
  // End-to-end smoke tests, against an n8n that the caller provides.
  smoke: { node: true, programs: ['rabbitmq', 'redis'] },
  // End-to-end tests against an n8n Docker image.
  image: { programs: ['rabbitmq', 'redis', 'postgres'] },
  // Benchmarks and chaos tests.
  tool: { node: true, n8n: true, programs: ['rabbitmq', 'redis', 'postgres'] },
};

/**
 * Reports a problem if the named stages cannot run on this operating system, whatever is installed on it.
 *
 * @type {(names: string[]) => {text: string, paste?: string} | undefined}
 */
export function platformFault(names) {
  const stages = names.map((name) => STAGES[name]);
  // The tests and the demo control their servers through shell scripts, signals and process groups.
  if (process.platform === 'win32' && stages.some((stage) => stage.servers || stage.programs)) {
    return {
      text: 'Linux or macOS: on Windows, use WSL 2. Install Node and clone this repository inside WSL.',
      paste: 'wsl --install -d Ubuntu-24.04',
    };
  }
  const needsLinux = !names.includes('selection') && stages.some((stage) => stage.linux);
  if (!needsLinux || process.platform === 'linux') return undefined;
  return {
    text: 'Linux, for the whole suite: use a node:26-bookworm container. Here, run npm test, or select files: npm run test:integration -- <file>',
  };
}

/** Returns the combined prerequisites of the named stages. `sources` says where each program and server comes from. */
export async function planFor(names) {
  const stages = names.map((name) => STAGES[name]);
  const some = (need) => stages.some((stage) => stage[need]);
  const programs = new Set(stages.flatMap((stage) => stage.programs ?? []));
  const urls = stages.flatMap((stage) => stage.urls ?? []);
  const sources = some('servers') ? await planServers({ urls }) : {};
  for (const name of programs) sources[name] = await planProgram(name);
  for (const name of new Set(stages.flatMap((stage) => stage.tools ?? []))) {
    const source = await planProgram(name);
    if (source.kind !== 'missing' || !names.includes('selection')) sources[name] = source;
  }
  return { node: some('node'), n8n: some('n8n'), servers: some('servers'), sources };
}
