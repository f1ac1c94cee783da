import { availableParallelism } from 'node:os';
import { join } from 'node:path';
import { parseArgs } from 'node:util';

import { brokerSchema, redisSchema } from '../../src/base/domain/settings';
import { startChild, type Child } from '../../test/support/process/childProcess';
import { BUILD } from '../engine/engine';

type Defaults = Readonly<Record<string, number | string | undefined>>;

/**
 * Parses a benchmark's command-line options as numbers or strings, according to the types of their defaults. `--json`
 * silences `say`, so that only the result is printed.
 */
export function readOptions<Values extends Defaults>(defaults: Values) {
  const names = Object.keys(defaults).map((name) => [name, { type: 'string' as const }]);
  const { values } = parseArgs({
    options: { ...Object.fromEntries(names), json: { type: 'boolean' } },
  }) as { values: Readonly<Record<string, string | boolean | undefined>> };
  const given = Object.entries(defaults).map(([name, value]) => {
    const text = values[name] ?? value;
    return [name, typeof value === 'number' ? Number(text) : text];
  });
  const json = values.json === true;
  const say = (text: string) => {
    if (!json) console.log(text);
  };
  return { ...(Object.fromEntries(given) as Values), json, say };
}

/** Returns the machine details that benchmarks include in the `settings` of their result. */
export const machine = () => ({ node: process.version, cpus: availableParallelism() });

export const rounded = (value: number, digits = 1): number =>
  Math.round(value * 10 ** digits) / 10 ** digits;

interface Ports {
  readonly rabbit: { readonly port: number };
  readonly redisServer: { readonly port: number };
}

/** Returns the engine's connection settings for a local RabbitMQ and Redis. */
export const settingsFor = ({ rabbit, redisServer }: Ports, prefix?: string) => ({
  broker: brokerSchema.parse({ hosts: [{ host: '127.0.0.1', port: rabbit.port }] }),
  redis: redisSchema.parse({
    kind: 'standalone',
    host: '127.0.0.1',
    port: redisServer.port,
    ...(prefix && { prefix }),
  }),
});

/**
 * Starts the compiled `agent-swarm serve`, and waits until it prints its URL.
 *
 * @param address matches the output line that contains the URL
 */
export async function startServe(
  { rabbit, redisServer }: Ports,
  address: RegExp,
  args: readonly string[] = [],
  env: NodeJS.ProcessEnv = {},
): Promise<{ child: Child; line: string }> {
  const servers = {
    '--listen': '127.0.0.1:0',
    '--rabbitmq': `amqp://guest:guest@127.0.0.1:${rabbit.port}`,
    '--redis': `redis://127.0.0.1:${redisServer.port}`,
  };
  const program = join(BUILD, 'src/cli/main.js');
  const child = await startChild({
    name: 'agent-swarm serve',
    command: process.execPath,
    args: [program, 'serve', ...Object.entries(servers).flat(), ...args],
    env: { ...process.env, ...env },
  });
  return { child, line: await child.waitForLine(address) };
}
