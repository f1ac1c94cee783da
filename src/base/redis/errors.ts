import {
  type AgentSwarmError,
  isAgentSwarmError,
  messageOf,
  UnavailableError,
} from '../core/errors';
import type { RedisSettings } from '../domain/settings';
import { explain, explainSocketError, type KnownError } from '../core/socketErrors';
import { redisWord } from '../core/commands';

export interface ServerAddress {
  readonly host: string;
  readonly port: number;
}

/** A Redis server or Sentinel that is probed individually. */
export interface ProbedServer {
  readonly at: ServerAddress;
  readonly by: 'server' | 'sentinel';
}

/**
 * The keys' Cluster slot is migrating to another node. A script fails while its keys are split across both nodes, but
 * separate single-key calls may still work.
 */
export class SlotMigratingError extends UnavailableError {}

/** ioredis errors for a connection that was missing or closed mid-call. The command may or may not have run. */
const LOST =
  /^(Reached the max retries|Connection is closed|Stream isn't writeable|Cluster isn't ready|Command aborted|None of startup nodes|Failed to refresh slots|All sentinels are unreachable)/;
const TIMED_OUT = /^Command timed out/;
/** Prefixes that ioredis adds to a server's error reply. */
const PREFIX = /^(Too many Cluster redirections\. Last error: (\w*Error: )?|Ready check failed: )/;
const BY_SENTINEL = /^failed to connect to sentinel (\S+):(\d+) because (.*)$/s;

const RETRIED = 'The connection is retried automatically.';
const HOST_FIELDS = { standalone: 'Host', sentinel: 'Sentinels', cluster: 'Nodes' } as const;

/**
 * Translates an ioredis error into an `AgentSwarmError` with a hint for the user. Unknown errors count as temporary.
 *
 * @param target the server to name in the message; defaults to all servers in the settings
 */
export function redisCause(
  error: unknown,
  settings: RedisSettings,
  target?: ProbedServer,
): AgentSwarmError {
  if (isAgentSwarmError(error)) return error;
  const message = messageOf(error);
  const [, host, port, reason] = BY_SENTINEL.exec(message) ?? [];
  if (host !== undefined) {
    const at = { host, port: Number(port) };
    return redisCause(new Error(reason, { cause: error }), settings, { at, by: 'sentinel' });
  }
  const text = message.replace(PREFIX, '');
  const { by = 'server' } = target ?? {};
  const where = target ? addressOf(target.at) : addressesOf(settings);
  const server = `${by === 'sentinel' ? 'The Sentinel' : 'Redis'} at ${where}`;
  const hostField = HOST_FIELDS[settings.kind];
  const tls = settings.tls !== undefined;
  const unwrapped = text === message ? error : new Error(text, { cause: error });
  return (
    (settings.kind === 'cluster'
      ? explainCluster(withoutLocation(text), where, error)
      : undefined) ??
    explain(REDIS_ERRORS, text, { server, where, by, settings, text }, error) ??
    explainSocketError(unwrapped, { name: 'Redis', where, tls, hostField }) ??
    new UnavailableError('disconnected', `${server}: ${text}`, RETRIED, { cause: error })
  );
}

/** Returns whether a call failed because the connection was closed or not ready, and so can be retried at once. */
export function lostConnection(error: unknown): boolean {
  return LOST.test(messageOf(error));
}

/** Returns whether an error only says that there is no connection, without the underlying reason. */
export function hasNoReason(error: unknown): boolean {
  return LOST.test(messageOf(error).replace(PREFIX, ''));
}

/** Returns whether an error is a command timeout. */
export function timedOut(error: unknown): boolean {
  return TIMED_OUT.test(messageOf(error));
}

function explainCluster(text: string, where: string, cause: unknown): UnavailableError | undefined {
  if (/^CLUSTERDOWN\b/.test(text)) {
    return new UnavailableError(
      'disconnected',
      `Redis Cluster at ${where} is down: ${text}`,
      'Check that a running node serves each slot: redis-cli --cluster check <host:port>.',
      { cause },
    );
  }
  // After TRYAGAIN, ioredis retries on a random node, so a slot migration can also surface as MOVED or ASK.
  if (!/^(TRYAGAIN|MOVED|ASK)\b/.test(text)) return undefined;
  return new SlotMigratingError(
    'disconnected',
    `Redis Cluster at ${where} cannot serve these keys now: ${text}`,
    'This resolves when the slot migration ends or the node recovers. To check: redis-cli --cluster check <host:port>.',
    { cause },
  );
}

interface ErrorReply {
  /** The server that replied, worded to start a sentence: `Redis at <host:port>`. */
  readonly server: string;
  readonly where: string;
  readonly by: ProbedServer['by'];
  readonly settings: RedisSettings;
  readonly text: string;
}

/** Known errors: first the replies of Redis 7.0 (and of 7.2 and later where they differ), then errors from ioredis. */
const REDIS_ERRORS: readonly KnownError<ErrorReply>[] = [
  {
    seen: /WRONGPASS|invalid password|invalid username-password/i,
    code: 'authentication_failed',
    problem: (reply) => {
      const user = userOf(reply);
      return `${reply.server} rejected the password${user ? ` of user "${user}"` : ''}.`;
    },
    hint: ({ by }) =>
      `Check ${by === 'server' ? 'Username and Password' : 'Sentinel Username and Sentinel Password'}. If you do not use ACL users, leave Username empty.`,
  },
  {
    seen: /NOAUTH/,
    code: 'authentication_failed',
    problem: ({ server }) => `${server} requires a password.`,
    hint: ({ by }) => `Fill in ${by === 'server' ? 'Password' : 'Sentinel Password'}.`,
  },
  {
    seen: /without any password configured/,
    code: 'authentication_failed',
    problem: ({ server }) => `${server} has no password configured, but one was provided.`,
    hint: 'Leave user and password empty, or set a password on the server.',
  },
  {
    // Inside a Lua script, Redis reports a missing permission without the NOPERM code, as "can't run this command"
    // (Redis 7.0) or "ACL failure in script" (Redis 7.2).
    seen: /NOPERM|user executing the script can't|ACL failure in script/,
    code: 'permission_denied',
    problem: (reply) =>
      `User "${userOf(reply) || 'default'}" lacks a permission at ${reply.where}: ${withoutLocation(reply.text)}`,
    hint: grantHint,
  },
  {
    seen: /DB index is out of range|invalid DB index|SELECT is not allowed/,
    code: 'not_found',
    problem: ({ server, settings }) =>
      `${server} has no database ${settings.kind === 'cluster' ? 0 : settings.database}.`,
    hint: 'Choose a lower Database number. A Cluster has only database 0.',
  },
  {
    // Treated as temporary: after a failover, the old primary replies READONLY until the client has reconnected.
    seen: /READONLY/,
    code: 'disconnected',
    problem: ({ server }) => `${server} is a replica and does not accept writes.`,
    hint: ({ settings }) =>
      settings.kind === 'standalone'
        ? 'Enter the host and port of the primary.'
        : `A new primary is being elected. ${RETRIED}`,
  },
  {
    seen: /^(MOVED|ASK|CLUSTERDOWN|CROSSSLOT)\b/,
    code: 'unsupported',
    problem: ({ server, text }) => `${server} is a Cluster node (${withoutLocation(text)}).`,
    hint: 'Set Connection to Cluster.',
  },
  {
    seen: /cluster support disabled/,
    code: 'unsupported',
    problem: ({ server }) => `${server} is not a Cluster node.`,
    hint: 'Set Connection to Standalone or Sentinel.',
  },
  {
    seen: /unknown command ['`]sentinel/i,
    code: 'unsupported',
    problem: ({ where }) => `The server at ${where} is not a Sentinel.`,
    hint: 'Enter the Sentinel port, usually 26379, or change Connection.',
  },
  {
    seen: /unknown command ['`](select|cluster|eval)/i,
    code: 'unsupported',
    problem: ({ where }) => `The server at ${where} cannot store data; it may be a Sentinel.`,
    hint: 'Set Connection to Sentinel, or enter the port of the Redis server.',
  },
  {
    seen: /^(OOM|MISCONF|LOADING|BUSY|NOREPLICAS|MASTERDOWN)\b/,
    code: 'disconnected',
    problem: ({ server, text }) =>
      `${server} cannot run commands at the moment: ${withoutLocation(text)}`,
    hint: 'Check its memory, disk, replicas and log. The connection settings are correct.',
  },
  {
    seen: /^(ERR (Error running script|.*user_script)|WRONGTYPE|ERR wrong number)/,
    code: 'conflict',
    problem: ({ server, text }) => `${server}: ${text}`,
    hint: 'Another application may be using the same keys: use a unique Key Prefix.',
  },
  {
    seen: /^connected to sentinel (\S+) successfully, but got an invalid reply: null/,
    code: 'not_found',
    problem: ({ settings }, where) =>
      `The Sentinel at ${where} monitors no primary named "${settings.kind === 'sentinel' ? settings.name : ''}".`,
    hint: 'Correct Master Name: redis-cli -p 26379 SENTINEL MASTERS lists them.',
  },
  {
    seen: TIMED_OUT,
    code: 'timeout',
    problem: ({ server }) => `${server} did not respond in time.`,
    hint: RETRIED,
  },
  {
    seen: LOST,
    code: 'disconnected',
    problem: ({ server }) => `${server} cannot be reached, or dropped the connection.`,
    hint: RETRIED,
  },
  {
    seen: /^Protocol error/,
    code: 'disconnected',
    problem: ({ where, by }) =>
      `The server at ${where} is not ${by === 'server' ? 'Redis' : 'a Sentinel'}.`,
    hint: ({ settings }) =>
      `Check ${HOST_FIELDS[settings.kind]} and the port: the default is 6379 for Redis and 26379 for Sentinel.`,
  },
];

function userOf({ by, settings }: ErrorReply): string {
  if (by === 'server') return settings.username;
  return settings.kind === 'sentinel' ? settings.sentinelUsername : '';
}

/** Returns a hint with the ACL command that allows all safe commands, restricted to the configured key prefix. */
function grantHint(reply: ErrorReply): string {
  const { by, settings } = reply;
  const user = redisWord(userOf(reply) || 'default');
  if (by === 'sentinel') return `Grant it at the redis-cli prompt: ACL SETUSER ${user} +sentinel.`;
  const { kind, prefix } = settings;
  // Allow CLUSTER SLOTS and CLUSTER INFO explicitly. The suggested rule denies the ACL category `@dangerous`, which
  // before Redis 7.0 includes every CLUSTER subcommand.
  const cluster = kind === 'cluster' ? ' +cluster|slots +cluster|info' : '';
  // `resetkeys` is needed because Redis rejects adding a key pattern to a user who has `allkeys`.
  return `To allow safe commands on this key prefix only, run at the redis-cli prompt: ACL SETUSER ${user} resetkeys ${redisWord(`~${prefix}:*`)} resetchannels ${redisWord(`&${prefix}:*`)} +@all -@admin -@dangerous +info${cluster}.`;
}

/** Strips the NOPERM code and the script location from an error message, because neither helps the user. */
function withoutLocation(text: string): string {
  return text.replace(/^NOPERM /, '').replace(/ script: [0-9a-f]+, on @user_script:\d+\.?$/, '');
}

function addressesOf(settings: RedisSettings): string {
  if (settings.kind === 'standalone') return addressOf(settings);
  if (settings.kind === 'cluster') return settings.nodes.map(addressOf).join(', ');
  return `${settings.sentinels.map(addressOf).join(', ')} (Sentinels of "${settings.name}")`;
}

function addressOf({ host, port }: ServerAddress): string {
  return `${host}:${port}`;
}
