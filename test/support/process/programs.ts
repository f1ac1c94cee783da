import { execFileSync } from 'node:child_process';
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';

type Variable =
  | 'AGENT_SWARM_NODE'
  | 'AGENT_SWARM_N8N'
  | 'AGENT_SWARM_RABBITMQ_BIN'
  | 'AGENT_SWARM_REDIS_BIN'
  | 'AGENT_SWARM_POSTGRES_BIN'
  | 'AGENT_SWARM_CHROMIUM_BIN'
  | 'AGENT_SWARM_OPENSSL_BIN'
  | 'AGENT_SWARM_COMPOSE_BIN'
  | 'AGENT_SWARM_ACTIONLINT_BIN'
  | 'AGENT_SWARM_VALKEY_BIN'
  | 'AGENT_SWARM_PROMETHEUS_BIN';

const WHERE = join(__dirname, '../../../scripts/setup/where.mjs');
let installed: Partial<Record<Variable, string>> | undefined;

/**
 * Returns a program's location from the environment variable that `npm test` sets. If Jest was started directly, falls
 * back to the set-up scripts.
 */
function place(variable: Variable, what: string): string {
  const named = process.env[variable];
  if (named) return named;
  installed ??= JSON.parse(execFileSync(process.execPath, [WHERE], { encoding: 'utf8' }));
  const found = installed?.[variable];
  if (found) return found;
  throw new Error(
    `${what} was not found: install it, or name it in ${variable}. See docs/development/tests.md.`,
  );
}

/**
 * Returns the folder of the real `rabbitmq-server` script. Debian's wrapper on the PATH would switch to another user.
 */
export const rabbitMqBin = (): string => place('AGENT_SWARM_RABBITMQ_BIN', 'RabbitMQ');

/**
 * Returns the optional chroot in which test servers run, such as another Debian release. Server program paths are
 * relative to it. The temporary folder must be the same inside and outside the chroot.
 */
const serversRoot = (): string | undefined => process.env.AGENT_SWARM_SERVERS_ROOT || undefined;

/** Builds the command for a RabbitMQ or Redis program, inside the chroot if one is configured. */
export function serverCommand(
  program: string,
  args: readonly string[] = [],
): { command: string; args: string[] } {
  const root = serversRoot();
  return root
    ? { command: 'chroot', args: [root, program, ...args] }
    : { command: program, args: [...args] };
}

/** Returns the path of `redis-server` or `redis-cli`, or of the Valkey equivalent if it is installed. */
export function redisProgram(what: 'server' | 'cli'): string {
  const folder = place('AGENT_SWARM_REDIS_BIN', 'Redis or Valkey');
  const valkey = join(folder, `valkey-${what}`);
  return existsSync(join(serversRoot() ?? '/', valkey)) ? valkey : join(folder, `redis-${what}`);
}

/** Returns the folder that contains `initdb` and `postgres`. */
export const postgresBin = (): string => place('AGENT_SWARM_POSTGRES_BIN', 'PostgreSQL');

/** Returns the path of the Chromium or Chrome executable. */
export function chromium(): string {
  const folder = place('AGENT_SWARM_CHROMIUM_BIN', 'Chromium');
  const names = ['chromium-headless-shell', 'chromium', 'chromium-browser', 'google-chrome'];
  const found = names.map((name) => join(folder, name)).find((path) => existsSync(path));
  if (!found) throw new Error(`There is no ${names.join(' or ')} in ${folder}.`);
  return found;
}

/** Returns the path of `openssl`, which tests use to create certificates and keys. */
export const openssl = (): string => join(place('AGENT_SWARM_OPENSSL_BIN', 'openssl'), 'openssl');

export const dockerCompose = (): string =>
  join(place('AGENT_SWARM_COMPOSE_BIN', 'The client of Docker Compose'), 'docker-compose');

export const actionlint = (): string =>
  join(place('AGENT_SWARM_ACTIONLINT_BIN', 'actionlint'), 'actionlint');

/** Returns the folder that contains `valkey-server`. */
export const valkeyBin = (): string => place('AGENT_SWARM_VALKEY_BIN', 'Valkey');

/** Returns the path of `promtool`, which validates Prometheus rules, configuration and metrics output. */
export const promtool = (): string =>
  join(place('AGENT_SWARM_PROMETHEUS_BIN', "Prometheus' promtool"), 'promtool');

/** Returns the path of a Node.js binary that is new enough for n8n: version 24 or later. */
export const node24 = (): string => place('AGENT_SWARM_NODE', 'Node 24');

/** Returns the folder whose `node_modules` contains n8n. */
export function n8nFolder(): string {
  // Fail on every machine, because `npm test` runs the unit tests without installing n8n.
  const test = typeof expect === 'undefined' ? undefined : expect.getState().testPath;
  if (test?.includes('/test/unit/')) throw new Error('A unit test must not need an installed n8n.');
  return place('AGENT_SWARM_N8N', 'n8n');
}

export function n8nVersion(): string {
  const manifest = join(n8nFolder(), 'node_modules', 'n8n', 'package.json');
  return (JSON.parse(readFileSync(manifest, 'utf8')) as { version: string }).version;
}
