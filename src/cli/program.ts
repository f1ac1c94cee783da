import { readFileSync } from 'node:fs';
import { basename, dirname, join } from 'node:path';

import { Command, CommanderError } from 'commander';

import { formatError } from '../base/core/errors';
import { replaceControls } from '../base/core/text';
import { closeIdlePublishers } from '../base/rabbitmq/publisher';
import { closeIdleRedisClients } from '../base/redis/client';
import { addDeadLettersCommand } from './deadLetters';
import { addDoctorCommand } from './doctor';
import { addMetricsCommand } from './metrics';
import { type Exit, type Terminal, warnOfUrlParameters } from './options';
import { addPricesCommand } from './prices';
import { addQueueCommand } from './queue';
import { addRateLimitCommand } from './rateLimit';
import { addServeCommand } from './serve';
import { addSigningKeyCommand } from './signingKey';
import { addTaskCommand } from './task';
import { addTopCommand } from './top';
import { addTopologyCommand } from './topology';

const FAILED = 1;
const INVALID_USAGE = 2;

/**
 * Runs the `agent-swarm` CLI.
 *
 * @returns the exit code: 0 on success, 1 if something failed or was not found, 2 for invalid usage
 */
export async function agentSwarm(given: Terminal): Promise<number> {
  const terminal = withoutControlCharacters(given);
  let code = 0;
  const exit: Exit = (wanted) => (code = wanted);
  // Configure the program before adding subcommands, because each subcommand copies these settings when it is added.
  const program = new Command('agent-swarm')
    .description('Inspect and manage the tasks of Agent Swarm nodes.')
    .exitOverride()
    .configureOutput({ writeOut: terminal.out, writeErr: terminal.error })
    .version(packageVersion(), '--version')
    // Show a short hint, because the full help would push the error off the screen.
    .showHelpAfterError('Run with --help for usage.')
    .hook('preAction', (_program, command) => refuseFlagsAsValues(command, terminal.argv))
    .hook('preAction', (_program, command) => warnOfUrlParameters(command, terminal));
  addTaskCommand(program, terminal, exit);
  addDeadLettersCommand(program, terminal, exit);
  addDoctorCommand(program, terminal, exit);
  addMetricsCommand(program, terminal);
  addPricesCommand(program, terminal);
  addQueueCommand(program, terminal, exit);
  addRateLimitCommand(program, terminal);
  addServeCommand(program, terminal);
  addSigningKeyCommand(program, terminal);
  addTopCommand(program, terminal);
  addTopologyCommand(program, terminal);
  try {
    await program.parseAsync(terminal.argv);
    return code;
  } catch (error) {
    if (error instanceof CommanderError) return error.exitCode === 0 ? 0 : INVALID_USAGE;
    terminal.error(`${formatError(error)}\n`);
    return FAILED;
  } finally {
    // Idle connections would keep the process running.
    await Promise.all([closeIdlePublishers(), closeIdleRedisClients()]);
  }
}

/**
 * Rejects an option whose value is another flag. With an empty `$NAME`, `--by $NAME --dry-run` would otherwise consume
 * `--dry-run` and really discard dead letters. Such a value can still be given as `--by=--dry-run`.
 */
function refuseFlagsAsValues(command: Command, argv: readonly string[]): void {
  const optionOf = (word = '') => command.options.find(({ long }) => long === word);
  for (const [at, word] of argv.entries()) {
    const next = optionOf(argv[at + 1]?.split('=')[0]);
    if (next && optionOf(word)?.required) {
      command.error(`error: option '${word}' has no value before '${next.long}'`);
    }
  }
}

/**
 * Reads the version from package.json, which is next to `src` when running from source, and next to `dist` in a build.
 */
function packageVersion(): string {
  const source = join(__dirname, '..', '..');
  const folder = basename(source) === 'dist' ? dirname(source) : source;
  const json = readFileSync(join(folder, 'package.json'), 'utf8');
  return (JSON.parse(json) as { version: string }).version;
}

/**
 * Wraps the terminal to replace control characters other than tabs and line breaks. Tasks contain untrusted text, which
 * could otherwise inject escape sequences or bidirectional overrides.
 */
function withoutControlCharacters(terminal: Terminal): Terminal {
  return {
    ...terminal,
    out: (text) => terminal.out(replaceControls(text)),
    error: (text) => terminal.error(replaceControls(text)),
    draw: terminal.draw && ((text) => terminal.draw?.(replaceControls(text))),
  };
}
