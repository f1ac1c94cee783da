import type { Command } from 'commander';

import { ValidationError } from '../core/errors';
import { logAct } from '../deadLetters/auditLog';
import { modelOf, titlesOf } from '../monitoring/snapshot';
import { RateLimits } from '../rateLimiter/rateLimits';
import { withRedis } from '../redis/client';
import {
  formatJson,
  operatorOf,
  redisSettings,
  type ServerFlags,
  type Terminal,
  withRedisFlags,
} from './options';

interface Flags extends ServerFlags {
  readonly by?: string;
  readonly json?: boolean;
  readonly ignoreWait?: boolean;
}

/** Registers `agent-swarm rate-limit pause | resume`. */
export function addRateLimitCommand(program: Command, terminal: Terminal): void {
  const parent = program.command('rate-limit').description('Pause or resume a rate limit.');
  const add = (action: 'pause' | 'resume', description: string) =>
    withRedisFlags(
      parent
        .command(action)
        .description(description)
        .argument('<name>', 'rate limit name or model')
        .option('--by <name>', 'name to record in the audit log (default: your login name)')
        .option('--json', 'print JSON'),
    ).action((name: string, flags: Flags) => change(action, name, flags, terminal));
  add('pause', 'Hold new LLM requests that use this rate limit until it is resumed.');
  add('resume', 'Allow LLM requests again.').option(
    '--ignore-wait',
    'also lift a block that the provider requested (Retry-After)',
  );
}

async function change(
  action: 'pause' | 'resume',
  given: string,
  flags: Flags,
  { env, out }: Terminal,
): Promise<void> {
  await withRedis(redisSettings(flags, env), async (redis) => {
    const rateLimits = new RateLimits(redis);
    const name = resolveName(given, await rateLimits.names());
    if (!(await rateLimits.setPaused(name, action))) {
      const hint = 'Check the name, --redis and --prefix. agent-swarm top lists the rate limits.';
      throw new ValidationError('Rate limit', `"${given}" does not exist`, hint);
    }
    if (flags.ignoreWait) await rateLimits.setPaused(name, 'unblock');
    const by = operatorOf(flags, env);
    await logAct(redis, { act: `${action} rate limit`, by, queue: '', rate_limit: name });
    const json = { rate_limit: name, paused: action === 'pause' };
    out(flags.json ? formatJson(json, 2) : `Rate limit "${name}" ${action}d.\n`);
  });
}

/**
 * Resolves a rate limit by its exact name, or by the title or model that the dashboard shows in place of an
 * auto-generated name.
 */
function resolveName(given: string, names: readonly string[]): string {
  if (names.includes(given)) return given;
  const titles = titlesOf(names);
  const matches = names.filter((name) => titles.get(name) === given || modelOf(name) === given);
  if (matches.length <= 1) return matches[0] ?? given;
  throw new ValidationError(
    'Rate limit',
    `"${given}" is ambiguous`,
    `Use one of ${matches.join(', ')}.`,
  );
}
