import { planProgram } from './programs.mjs';
import { planServers } from './servers.mjs';

/**
 * What each stage needs besides node_modules. `node`: a Node that is new enough for n8n. `servers`: RabbitMQ and Redis
 * in Docker or on this machine, except those listed in `urls`, which already run at an exported URL. `programs`:
 * programs on this machine, because tests kill, freeze and cluster them.
 */
const STAGES = {
  unit: {},
  promises: { servers: true },
  demo: { node: true, n8n: true, servers: true },
  // Added to `demo` by its flags --rabbitmq and --redis.
  existingRabbitMq: { urls: ['rabbitmq'] },
  existingRedis: { urls: ['redis'] },
  integration: {
    node: true,
    programs: ['rabbitmq', 'redis', 'openssl', 'compose', 'prometheus'],
  },
  e2e: {
    node: true,
    n8n: true,
    programs: ['rabbitmq', 'redis', 'postgres', 'openssl', 'chromium'],
  },
  // Some of the end-to-end tests, with an n8n that the caller provides.
  smoke: { node: true, programs: ['rabbitmq', 'redis'] },
  // The same with an n8n in Docker.
  image: { programs: ['rabbitmq', 'redis', 'postgres'] },
  // Benchmarks and chaos tests.
  tool: { node: true, n8n: true, programs: ['rabbitmq', 'redis', 'postgres'] },
};

/** What these stages need together. `sources` says where each program and server comes from. */
export async function planFor(names) {
  const stages = names.map((name) => STAGES[name]);
  const some = (need) => stages.some((stage) => stage[need]);
  const programs = new Set(stages.flatMap((stage) => stage.programs ?? []));
  const urls = stages.flatMap((stage) => stage.urls ?? []);
  const sources = {
    ...(some('servers') && (await planServers({ urls }))),
    ...Object.fromEntries([...programs].map((name) => [name, planProgram(name)])),
  };
  return { node: some('node'), n8n: some('n8n'), servers: some('servers'), sources };
}
