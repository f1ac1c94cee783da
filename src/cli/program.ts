import { readFileSync } from 'node:fs';
import { basename, dirname, join } from 'node:path';

import { Command, CommanderError } from 'commander';

import { formatError } from '../core/errors';
import { replaceControls } from '../core/text';
import { closeIdlePublishers } from '../rabbitmq/publisher';
import { closeIdleRedisClients } from '../redis/client';
import { addDeadLettersCommand } from './deadLetters';
import { addDoctorCommand } from './doctor';
import { addMetricsCommand } from './metrics';
import type { Exit, Terminal } from './options';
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
 * The program `agent-swarm`.
 *
 * @returns its exit code: 0, 1 when something failed or was not found, 2 for invalid usage
 */
export async function agentSwarm(given: Terminal): Promise<number> {
  const terminal = withoutControlCharacters(given);
  let code = 0;
  const exit: Exit = (wanted) => (code = wanted);
  // Commands copy these settings when they are added.
  const program = new Command('agent-swarm')
    .description('Inspect and manage the tasks of Agent Swarm nodes.')
    .exitOverride()
    .configureOutput({ writeOut: terminal.out, writeErr: terminal.error })
    .version(packageVersion(), '--version')
    // All of the help would push the error off the screen.
    .showHelpAfterError('Run with --help for usage.')
    .hook('preAction', (_program, command) => refuseFlagsAsValues(command, terminal.argv));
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
 * An empty shell variable without quotes makes the next flag the value of an option: `--by $NAME --dry-run` would really
 * discard. Such a value can still be given as `--by=--dry-run`.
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

/** The file is beside `src`, or beside `dist` when this is the built program. */
function packageVersion(): string {
  const source = join(__dirname, '..', '..');
  const folder = basename(source) === 'dist' ? dirname(source) : source;
  const json = readFileSync(join(folder, 'package.json'), 'utf8');
  return (JSON.parse(json) as { version: string }).version;
}

/**
 * Tasks contain text from other people. It must not control the terminal or reverse the direction of a line, so only
 * tabs and line ends stay.
 */
function withoutControlCharacters(terminal: Terminal): Terminal {
  return {
    ...terminal,
    out: (text) => terminal.out(replaceControls(text)),
    error: (text) => terminal.error(replaceControls(text)),
    draw: terminal.draw && ((text) => terminal.draw?.(replaceControls(text))),
  };
}
