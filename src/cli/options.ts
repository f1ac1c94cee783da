import { type Command, InvalidArgumentError, Option } from 'commander';

import { Operator } from '../operations/actions/operator';
import { formatError, messageOf, ValidationError } from '../base/core/errors';
import {
  brokerSchema,
  type BrokerSettings,
  redisSchema,
  type RedisSettings,
} from '../base/domain/settings';
import { escapeControls } from '../base/core/text';
import { readSettings } from '../base/core/validation';
import { readServerUrl, type ServerUrl } from '../base/core/values/serverUrls';
import { splitList, unquoted } from '../base/core/values/text';
import { durationIn, numberIn, readDollars } from '../base/core/values/numbers';
import type { PricePerMillion } from '../operations/monitoring/metrics';
import { readManagementUrl } from '../base/rabbitmq/managementApi';
import { withRedisOf } from '../base/redis/client';

export type Environment = Readonly<Record<string, string | undefined>>;

/** Input and output of a command. */
export interface Terminal {
  readonly argv: readonly string[];
  readonly env: Environment;
  out(text: string): void;
  error(text: string): void;
  /**
   * Writes to stdout like `out`, but durably, for backups of data that is about to be deleted. Both methods throw if
   * the output may have been lost.
   */
  readonly archive?: {
    write(text: string): Promise<void>;
    /** Flushes the output to disk if stdout is a file. */
    sync(): void;
  };
  /** Redraws the whole screen. Undefined if stdout is not a terminal. */
  readonly draw?: ((text: string) => void) | undefined;
  /** Returns a signal that aborts on Ctrl-C, for long-running commands. */
  stop?(): AbortSignal;
}

/** Sets the exit code. */
export type Exit = (code: number) => void;

/** Options for RabbitMQ and Redis. They match the fields of the credentials in n8n. */
export interface ServerFlags {
  readonly rabbitmq?: string;
  readonly management?: string;
  readonly redis?: string;
  readonly prefix?: string;
  readonly cluster?: boolean;
  readonly sentinel?: string;
}

/** The options of a command that acts as an operator. */
export interface ActionFlags extends ServerFlags {
  readonly by?: string;
  readonly json?: boolean;
}

/** @throws ValidationError if the RabbitMQ URL is missing or invalid */
export function brokerSettings(flags: ServerFlags, env: Environment): BrokerSettings {
  const url = urlOf('rabbitmq', flags, env);
  const managementUrl = unquoted(flags.management ?? env.RABBITMQ_MANAGEMENT_URL);
  return readSettings(brokerSchema, {
    hosts: hostsOf(url, url.tls ? 5671 : 5672),
    ...url.settings,
    connectionName: 'agent-swarm',
    managementUrl: readManagementUrl('--management', managementUrl),
    tls: url.tls ? {} : undefined,
  });
}

export function withRedisFlags(command: Command): Command {
  return command
    .option(
      '--redis <url>',
      'redis://[user:password@]host[:port][/database], rediss:// for TLS; with --cluster or --sentinel, several hosts separated by commas (env: REDIS_URL; default without RABBITMQ_URL: localhost)',
    )
    .option('--prefix <prefix>', 'Redis Key Prefix of the credential in n8n')
    .option('--cluster', 'the hosts are nodes of a Redis Cluster')
    .option('--sentinel <name>', 'the hosts are Sentinels of the primary with this name');
}

/** @throws ValidationError if the Redis URL is missing or invalid */
export function redisSettings(flags: ServerFlags, env: Environment): RedisSettings {
  const url = urlOf('redis', flags, env);
  const { cluster, sentinel: name, prefix } = flags;
  const common = { ...url.settings, prefix: prefix?.trim(), tls: url.tls ? {} : undefined };
  const nodes = hostsOf(url, 6379);
  if (cluster) return readSettings(redisSchema, { kind: 'cluster', nodes, ...common });
  if (name !== undefined) {
    const sentinels = hostsOf(url, 26_379);
    return readSettings(redisSchema, { kind: 'sentinel', sentinels, name, ...common });
  }
  return readSettings(redisSchema, { kind: 'standalone', ...nodes[0], ...common });
}

const hostsOf = ({ hosts }: ServerUrl, port: number) => hosts.map((host) => ({ port, ...host }));

/** Adds the options of `ActionFlags`. */
export const withActionFlags = (command: Command): Command =>
  withRedisFlags(command.addOption(byOption()).option('--json', 'print JSON'));

export const byOption = () =>
  new Option('--by <name>', 'name to record in the audit log (default: your login name)');

/** Returns the operator of a command. If the audit log cannot be written, the command warns once and goes ahead. */
export function operatorOf(flags: ActionFlags, { env, error }: Terminal): Operator {
  // With --json and no Redis, the warning would corrupt the JSON that `dead-letters discard` writes to stderr.
  let warns = !flags.json || hasServer('redis', flags, env);
  return new Operator({
    name: flags.by || env.SUDO_USER || env.USER || null,
    withRedis: async (use) => await withRedisOf(redisSettings(flags, env))(use),
    onLogError(cause) {
      if (warns) error(`Could not write to the audit log: ${formatError(cause)}\n`);
      warns = false;
    },
  });
}

/** Adds the connection options for RabbitMQ and Redis. */
export function withServerFlags(command: Command): Command {
  command
    .option(
      '--rabbitmq <url>',
      'amqp://[user:password@]host[:port][/vhost], amqps:// for TLS, several hosts separated by commas (env: RABBITMQ_URL; default without REDIS_URL: guest on localhost)',
    )
    .option(
      '--management <url>',
      'management API URL, such as http://rabbit-1:15672 (env: RABBITMQ_MANAGEMENT_URL)',
    );
  return withRedisFlags(command);
}

/** Returns the RabbitMQ settings, or undefined if only Redis is configured. `--management` implies RabbitMQ. */
export const brokerIfConfigured = (
  flags: ServerFlags,
  env: Environment,
): BrokerSettings | undefined =>
  hasServer('rabbitmq', flags, env) || flags.management ? brokerSettings(flags, env) : undefined;

/** @throws ValidationError if a URL is invalid, or only that of RabbitMQ is given */
export const serverSettings = (flags: ServerFlags, env: Environment) =>
  [brokerIfConfigured(flags, env), redisSettings(flags, env)] as const;

type ServerUrls = Pick<ServerFlags, 'rabbitmq' | 'redis'>;

const urlsIn = (flags: ServerFlags, env: Environment): ServerUrls => ({
  rabbitmq: unquoted(flags.rabbitmq ?? env.RABBITMQ_URL),
  redis: unquoted(flags.redis ?? env.REDIS_URL),
});

/**
 * Returns whether a server is configured: either its URL is given, or no URL is given at all and both servers default
 * to localhost.
 */
export function hasServer(server: keyof ServerUrls, flags: ServerFlags, env: Environment): boolean {
  return Boolean(urlsIn(flags, env)[server]) || usesDefaultServers(flags, env);
}

export const usesDefaultServers = (flags: ServerFlags, env: Environment): boolean =>
  !Object.values(urlsIn(flags, env)).some(Boolean);

const LOCAL_URLS = { rabbitmq: 'amqp://guest:guest@localhost/', redis: 'redis://localhost' };

/**
 * RabbitMQ and Redis default to localhost only if both URLs are missing. A single missing URL gets no default, because
 * a remote server and a local server would hold unrelated tasks.
 */
function urlOf(server: keyof ServerUrls, flags: ServerFlags, env: Environment): ServerUrl {
  const option = `--${server}`;
  if (!hasServer(server, flags, env)) {
    const variable = `${server.toUpperCase()}_URL`;
    throw new ValidationError(option, 'is missing', `Add the option, or set ${variable}.`);
  }
  return readServerUrl(server, urlsIn(flags, env)[server] || LOCAL_URLS[server], option);
}

/** Names the query parameters that have no effect. Refusing them would break commands that worked in 1.2.0. */
export function warnOfUrlParameters(command: Command, terminal: Terminal): void {
  for (const server of ['rabbitmq', 'redis'] as const) {
    if (!command.options.some(({ long }) => long === `--${server}`)) continue;
    try {
      const names = urlOf(server, command.opts(), terminal.env).unsupported.join(', ');
      if (names) terminal.error(`Ignoring URL parameters in --${server}: ${names}\n`);
    } catch {
      // A command that needs the server reports its missing or invalid URL.
    }
  }
}

export type Prices = ReadonlyMap<string, PricePerMillion>;

export const priceOption = () =>
  new Option(
    '--price <rate limit=input/output...>',
    'price per million tokens for a rate limit or model, such as gpt-6-luna=0.1/0.5; affects only the cost metrics of rate limits and tenants',
  ).argParser(parsePrice);

/** Parses one `--price` argument and merges it into the prices from earlier arguments. */
function parsePrice(text: string, before: Prices = new Map()): Prices {
  // Split only at commas between prices: a rate limit name or an amount may also contain a comma.
  const prices = text.split(/(?<=\/[\d$., ]{1,20}),(?!\d+(?:,|$))/).map((one) => {
    const at = one.lastIndexOf('=');
    const rateLimit = one.slice(0, Math.max(at, 0)).trim();
    const [input, output, ...more] = one
      .slice(at + 1)
      .split('/')
      .map(parseDollars);
    if (rateLimit === '' || input === undefined || output === undefined || more.length > 0) {
      throw new InvalidArgumentError(PRICE_FORMAT);
    }
    return [rateLimit, { input, output }] as const;
  });
  return new Map([...before, ...prices]);
}

const PRICE_FORMAT = 'Use <rate limit>=<input>/<output>.';

function parseDollars(text: string): number | undefined {
  try {
    return readDollars(text, 'The price');
  } catch (error) {
    throw new InvalidArgumentError(`${PRICE_FORMAT} ${messageOf(error)}.`);
  }
}

/** Accumulates the values of a list option, which may be repeated or separated by spaces or commas. */
export const parseList = (text: string, before: readonly string[] = []): readonly string[] => [
  ...before,
  ...splitList(text),
];

export function parseNumber(text: string): number {
  const value = numberIn(text);
  if (value !== undefined) return value;
  throw new InvalidArgumentError('Use a number.');
}

export function parseCount(text: string): number {
  const value = parseNumber(text);
  if (Number.isInteger(value)) return value;
  throw new InvalidArgumentError('Use a whole number.');
}

/** Parses a duration such as `90s` or `2h` into milliseconds. */
export function parseDuration(text: string): number {
  const duration = durationIn(text);
  if (duration !== undefined && duration >= 0) return Math.round(duration);
  throw new InvalidArgumentError('Use a number with a unit, such as 90s, 15m, 2h or 7d.');
}

const UNITS = [
  ['d', 86_400_000],
  ['h', 3_600_000],
  ['m', 60_000],
  ['s', 1000],
] as const;

/** Formats a duration in the largest unit that fits, such as 1.5d, 25m, 3.2s or 14ms. */
export function formatDuration(ms: number): string {
  const [unit, size] = UNITS.find(([, min]) => ms >= min) ?? ['ms', 1];
  return `${Math.round((ms / size) * 10) / 10}${unit}`;
}

/**
 * Formats a value as JSON with control characters escaped, so that the CLI's output sanitiser does not alter the data.
 */
export function formatJson(value: unknown, indent?: number): string {
  return `${escapeControls(JSON.stringify(value, null, indent))}\n`;
}

export type Cell = string | number | null | undefined;

const UNKNOWN = '-';

/**
 * Joins lines for output. Embedded line breaks become spaces, so that untrusted text such as an error message cannot
 * forge extra lines.
 */
export const formatLines = (lines: readonly string[]): string =>
  lines.map((line) => `${line.replaceAll('\n', ' ')}\n`).join('');

/**
 * Formats a table as lines with aligned columns.
 *
 * @param left number of leading columns that are left-aligned; the remaining, numeric columns are right-aligned
 */
export function formatTable(head: readonly string[], rows: readonly Cell[][], left = 1): string[] {
  const lines = [head, ...rows.map((row) => row.map((cell) => String(cell ?? UNKNOWN)))];
  const widths = head.map((_name, at) => Math.max(...lines.map((line) => line[at]?.length ?? 0)));
  const pad = (cell: string, at: number) =>
    at < left ? cell.padEnd(widths[at] ?? 0) : cell.padStart(widths[at] ?? 0);
  return lines.map((line) => line.map(pad).join('  ').trimEnd());
}
