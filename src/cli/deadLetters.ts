import { type Command, InvalidArgumentError, Option } from 'commander';

import { discardDeadLetters, replayDeadLetters } from '../operations/actions/deadLetters';
import {
  findDeadLetterQueue,
  describeLeftAlone,
  type LeftAlone,
} from '../engine/deadLetters/sources';
import { describeSuperseded } from '../engine/deadLetters/superseded';
import { parseJson } from '../base/messages/body';
import { messageOf, ValidationError } from '../base/core/errors';
import type { Delivery } from '../base/domain/message';
import { deadQueueOf } from '../base/domain/names';
import type { ReplayStart } from '../base/failures/startingPoint';
import type { JsonObject } from '../base/core/json';
import { escapeControls, shorten } from '../base/core/text';
import { formatUsage } from '../llm/costReports/format';
import {
  browse,
  type Browsed,
  type CountsByValue,
  type DeadLetterFilter,
  getDeadLetter,
  type Groups,
} from '../engine/deadLetters/browse';
import { formatDeadLetterJson, readOriginal } from '../engine/deadLetters/copy';
import type {
  DeadLetter,
  DeadLetterQueue,
  DeadLetterSummary,
} from '../engine/deadLetters/deadLetter';
import type { Discarded } from '../engine/deadLetters/discard';
import type { Replayed } from '../engine/deadLetters/replay';
import { STOP_WARNINGS, type WithStop } from '../engine/tasks/cancel/stopRequests';
import { readQueueSnapshots } from '../base/rabbitmq/brokerState';
import { withRedisOf } from '../base/redis/client';
import {
  type ActionFlags,
  brokerSettings,
  byOption,
  type Exit,
  formatJson,
  formatLines,
  formatTable,
  parseCount,
  parseDuration,
  parseList,
  parseNumber,
  operatorOf,
  redisSettings,
  type Terminal,
  withServerFlags,
} from './options';

/** The filters whose flag has the name and value of the setting. */
type TextFilters = Pick<DeadLetterFilter, 'cause' | 'intent' | 'tenant' | 'key' | 'error'>;

interface Flags extends ActionFlags, TextFilters {
  readonly deadQueue?: string;
  readonly onlySource?: boolean;
  readonly allSources?: boolean;
  readonly id?: readonly string[];
  readonly reason?: readonly string[];
  /** Minimum age in ms. `newerThan` is the maximum age in ms. */
  readonly olderThan?: number;
  readonly newerThan?: number;
  readonly all?: boolean;
  readonly limit?: number;
  readonly dryRun?: boolean;
  readonly to?: string;
  readonly yes?: boolean;
  readonly edit?: JsonObject;
  readonly withoutDeadline?: boolean;
  readonly continue?: boolean;
  readonly startOver?: boolean;
  readonly rate?: number;
}

/** Registers `agent-swarm dead-letters`. */
export function addDeadLettersCommand(program: Command, terminal: Terminal, exit: Exit): void {
  const command = program
    .command('dead-letters')
    .description('List, replay and discard dead letters.');
  const stopSignal = () => {
    const signal = terminal.stop?.();
    signal?.addEventListener('abort', () => {
      exit(1);
      terminal.error('Stopping. The remaining dead letters stay in the queue.\n');
    });
    return signal;
  };

  withFilters(command.command('list'))
    .description('List and count dead letters, oldest first, without removing them.')
    .option('--limit <count>', 'maximum number to list', parseCount, 50)
    .action(async (queue: string, flags: Flags) => {
      const options = { filter: filterOf(flags), limit: flags.limit };
      const browsed = await browse(await findSource(queue, flags, terminal), options);
      terminal.out(flags.json ? formatJson(browsed, 2) : formatList(browsed));
    });

  withSource(command.command('show'))
    .description('Show one dead letter with its reason, attempts, headers and body.')
    .argument('<id>', 'ID from the output of list')
    .action(async (queue: string, id: string, flags: Flags) => {
      const source = await findSource(queue, flags, terminal);
      const deadLetter = await getDeadLetter(source, id);
      if (deadLetter) {
        terminal.out(
          flags.json ? formatDeadLetterJson(deadLetter, 2) : formatDeadLetter(deadLetter),
        );
        return;
      }
      exit(1);
      terminal.error(
        `Dead letter "${id}" not found in queue "${source.queue}". Try again if another process is reading the queue.\n`,
      );
    });

  withSelection(command.command('replay'))
    .description(
      'Resend dead letters with a fresh set of attempts. Without --edit, skips tasks that are known to have succeeded since. By default, a task continues if it ran with Retry From at Last Write and the workflow did not end it itself. Any other task starts over.',
    )
    .addOption(
      new Option(
        '--continue',
        'repeat no finished write; a task whose steps are not stored stays dead-lettered',
      ).conflicts('startOver'),
    )
    .option('--start-over', 'run every node again, including finished writes')
    .option('--to <queue>', 'send to this queue instead of the original one')
    .option('--yes', 'confirm --to')
    .option('--edit <json>', 'JSON Merge Patch for each task, such as {"ref":"..."}', parseEdit)
    .option('--without-deadline', 'remove the deadline of the tasks')
    .option('--rate <number>', 'maximum replays per second', parseNumber)
    .action(async (queue: string, flags: Flags) => {
      const { to, edit, withoutDeadline, rate: perSecond } = flags;
      if (to !== undefined && !flags.yes && !flags.dryRun) {
        throw new ValidationError(
          '--to',
          `sends the tasks to "${to}", which may not be their original queue`,
          'Check them with --dry-run, then add --yes.',
        );
      }
      const target = { source: await findSource(queue, flags, terminal), logAs: { queue } };
      const start = startOf(flags);
      const options = { ...selectionOf(flags), to, edit, withoutDeadline, start, perSecond };
      // Replay needs Redis. Report a missing URL as the error, not as a warning about the audit log.
      redisSettings(flags, terminal.env);
      const control = { signal: stopSignal() };
      const result = await replayDeadLetters(operatorOf(flags, terminal), target, options, control);
      if (result.failed > 0) exit(1);
      terminal.out(flags.json ? formatJson(result, 2) : formatReplayed(result, flags));
    });

  withSelection(command.command('discard'))
    .description('Delete dead letters. Prints each as a line of JSON.')
    .action(async (queue: string, flags: Flags) => {
      const source = await findSource(queue, { ...flags, onlySource: true }, terminal);
      const { print, sync } = copyPrinter(terminal, source);
      const control = { signal: stopSignal(), beforeRemoval: sync };
      const [operator, target] = [operatorOf(flags, terminal), { source, logAs: { queue } }];
      const result = await discardDeadLetters(operator, target, selectionOf(flags), print, control);
      if (flags.json) terminal.error(formatJson(result));
      else terminal.error(formatResult(result, result.discarded, 'discarded', flags));
    });
}

/**
 * Without `--dead-queue`, the command reads `<queue>.dead` while that has messages, and otherwise the trigger's
 * dead-letter queue. The user may not know that the latter is shared, so other sources are then left out by default.
 */
async function findSource(
  queue: string,
  flags: Flags,
  { env }: Terminal,
): Promise<DeadLetterQueue> {
  const broker = brokerSettings(flags, env);
  const withRedis =
    (flags.redis ?? env.REDIS_URL) ? withRedisOf(redisSettings(flags, env)) : undefined;
  const named = flags.deadQueue ?? deadQueueOf(queue);
  let source = await findDeadLetterQueue({ broker, withRedis }, queue, flags.deadQueue);
  if (
    source.queue !== named &&
    (await readQueueSnapshots(broker, [named])).queues.get(named)?.ready
  )
    source = await findDeadLetterQueue({ broker, withRedis }, queue, named);
  const isForAll = flags.allSources ?? (!flags.onlySource && source.queue === named);
  return isForAll ? { ...source, only: undefined } : source;
}

function formatLeftAlone(result: LeftAlone): string[] {
  const text = describeLeftAlone(result);
  return text ? [`${text} To include them, use --all-sources.`] : [];
}

/**
 * Returns hooks that print a backup copy of each dead letter being discarded. A write error aborts the discard before
 * anything is removed.
 */
function copyPrinter({ archive, out, error }: Terminal, { withRedis }: DeadLetterQueue) {
  const fail = (cause: unknown): never => {
    throw new ValidationError(
      'The output',
      `cannot be written, so nothing was discarded: ${messageOf(cause)}`,
      'Redirect it to a file on a disk with enough space.',
    );
  };
  return {
    async print(deadLetter: DeadLetter, message: Delivery) {
      const copy = { ...deadLetter, original: await readOriginal(message, withRedis) };
      const line = formatDeadLetterJson(copy);
      if (archive) await archive.write(line).catch(fail);
      else out(line);
      for (const [claim, payload] of Object.entries(copy.original.payloads ?? {})) {
        if (payload) continue;
        const why = withRedis
          ? 'it holds files in the store of n8n, has expired, or the message is not signed for this Redis and --prefix'
          : 'without --redis it stays in Redis until it expires';
        error(
          formatLines([`The copy of ${deadLetter.id} is missing the payload ${claim}: ${why}.`]),
        );
      }
    },
    sync() {
      try {
        archive?.sync();
      } catch (cause) {
        fail(cause);
      }
    },
  };
}

const withSource = (command: Command): Command =>
  withServerFlags(
    command
      .argument('<queue>', 'task queue')
      .option(
        '--dead-queue <queue>',
        'dead-letter queue (default: <queue>.dead or, if that is empty, the one that the trigger uses)',
      )
      .addOption(
        new Option(
          '--only-source',
          'in a shared dead-letter queue, only the dead letters of <queue>',
        ).conflicts('allSources'),
      )
      .option(
        '--all-sources',
        'in a shared dead-letter queue, the dead letters of all queues; the default for <queue>.dead and with --dead-queue, except in discard',
      )
      .option('--json', 'print JSON'),
  );

const withFilters = (command: Command): Command =>
  withSource(command)
    .option('--id <id...>', 'with one of these IDs', parseIds)
    .option(
      '--reason <reason...>',
      'with one of these reasons, such as execution_failed',
      parseList,
    )
    .option('--cause <cause>', 'with this cause, as printed by list')
    .option('--intent <intent>', 'with this intent')
    .option('--tenant <tenant>', 'with this tenant')
    .option('--key <key>', 'with this idempotency key')
    .option('--error <text>', 'with this text in the error name or message')
    .option(
      '--older-than <time>',
      'dead-lettered more than this long ago, such as 90m, 2h or 7d',
      parseDuration,
    )
    .option('--newer-than <time>', 'dead-lettered within this period, such as 15m', parseDuration);

const withSelection = (command: Command): Command =>
  withFilters(command)
    .option('--all', 'all dead letters of the queue')
    .option('--limit <count>', 'maximum number, oldest first', parseCount)
    .option('--dry-run', 'only count the matching dead letters')
    .addOption(byOption());

function filterOf(flags: Flags): DeadLetterFilter {
  const { cause, intent, tenant, key, error } = flags;
  const times = { olderThanMs: flags.olderThan, newerThanMs: flags.newerThan };
  const [ids, reasons] = [flags.id, flags.reason].map((all) => all && [...all]);
  return { ids, reasons, cause, intent, tenant, key, error, ...times };
}

function startOf(flags: Flags): ReplayStart | undefined {
  if (flags.continue) return 'continue';
  return flags.startOver ? 'start_over' : undefined;
}

/** @throws ValidationError unless exactly one of a filter and `--all` is given */
function selectionOf(flags: Flags) {
  const { all = false, limit, dryRun } = flags;
  const filter = filterOf(flags);
  const hasFilter = Object.values(filter).some((value) => value !== undefined);
  if (hasFilter !== all) return { filter, limit, dryRun };
  throw new ValidationError(
    '--all',
    hasFilter ? 'cannot be combined with a filter' : 'or a filter is required',
    'Select dead letters with a filter such as --reason or --id, or use --all.',
  );
}

/**
 * Parses a comma-separated list of IDs. The raw argument is kept too, because an external publisher's message ID may
 * contain commas or surrounding spaces.
 */
const parseIds = (text: string, before: readonly string[] = []): readonly string[] =>
  parseList(text, text.includes(',') || text !== text.trim() ? [...before, text] : before);

function parseEdit(text: string): JsonObject {
  try {
    return parseJson(text) as JsonObject;
  } catch (error) {
    throw new InvalidArgumentError(`Use JSON such as {"ref":"..."}. ${messageOf(error)}`);
  }
}

function formatList(browsed: Browsed<DeadLetterSummary>): string {
  const { deadLetters, matched } = browsed;
  const more = matched - deadLetters.length;
  const head = ['FAILED', 'ID', 'TASK KEY', 'REASON', 'MESSAGE'];
  const rows = deadLetters.map(({ id, failed_at: at, key, reason, message }) => [
    at,
    id,
    key,
    reason,
    brief(message ?? ''),
  ]);
  return formatLines([
    ...(rows.length > 0 ? formatTable(head, rows, head.length) : []),
    ...(more > 0 ? [`... and ${more} more (--limit)`] : []),
    ...formatGroups(browsed.groups),
    `${matched} of ${browsed.looked_at} dead letters`,
    ...formatLeftAlone(browsed),
  ]);
}

function formatDeadLetter(deadLetter: DeadLetter): string {
  const { attempts, body, body_is, body_json, headers, stack, usage, ...fields } = deadLetter;
  const text = (value: unknown) =>
    typeof value === 'string' ? value : escapeControls(JSON.stringify(value));
  const row = (label: string, value: string) => `${label.padEnd(12)} ${value}`;
  return formatLines([
    ...Object.entries(fields).flatMap(([name, value]) =>
      value === null ? [] : row(name, String(value)),
    ),
    ...(usage ? [row('usage', formatUsage(usage))] : []),
    ...attempts.map(({ at, error, delay_ms: delay, execution }, index) => {
      const retry = delay === undefined ? '' : `, retried after ${delay} ms`;
      const id = execution === undefined ? '' : `, execution ${execution}`;
      return row(`attempt ${index + 1}`, `${at}  ${error}${retry}${id}`);
    }),
    ...(stack ?? '').split('\n').flatMap((line, index) => {
      return line === '' ? [] : row(index === 0 ? 'stack' : '', line);
    }),
    ...Object.entries(headers).map(([name, value]) => `${name}: ${text(value)}`),
    `body (${body_is})`,
    ...(body_json === undefined ? text(body) : escapeControls(body_json)).split('\n'),
  ]);
}

function formatReplayed(result: WithStop<Replayed>, flags: Flags): string {
  const { replayed, done, failed, too_late: tooLate, problem, batch, superseded = 0 } = result;
  const notes = [
    tooLate > 0 &&
      `${tooLate} too late: the parents of these subtasks no longer wait, and will not get the results.`,
    superseded > 0 && describeSuperseded(superseded),
    done > 0 && `${done} skipped: their tasks have succeeded since. Discard them.`,
    failed > 0 && `${failed} failed and remain in the queue. First error: ${problem ?? ''}`,
  ].filter((note) => note !== false);
  const outcome = flags.dryRun ? 'replayed' : `replayed, batch ${batch}`;
  return formatResult(result, replayed, outcome, flags) + formatLines(notes);
}

/** @param count how many dead letters had the outcome. A dry run shows the number of matches instead */
function formatResult(
  { groups, matched, looked_at, stop, ...result }: WithStop<Replayed | Discarded>,
  count: number,
  outcome: string,
  { dryRun }: Flags,
): string {
  const line = dryRun
    ? `${matched} of ${looked_at} dead letters would be ${outcome}.`
    : `${count} of ${looked_at} dead letters ${outcome}.`;
  const warning = stop && STOP_WARNINGS[stop];
  return formatLines([
    ...formatGroups(groups),
    line,
    ...formatLeftAlone(result),
    ...(warning ? [warning] : []),
  ]);
}

const MAX_GROUP_VALUES = 8;

function formatGroups({ causes, ...groups }: Groups): string[] {
  const counted = Object.entries<CountsByValue>(groups).flatMap(([group, counts]) => {
    const values = Object.entries(counts).map(([value, count]) => `${count} ${brief(value)}`);
    if (values.length === 0) return [];
    const more = values.length - MAX_GROUP_VALUES;
    const rest = more > 0 ? `, and ${more} more` : '';
    return [`${group}: ${values.slice(0, MAX_GROUP_VALUES).join(', ')}${rest}`];
  });
  // Print each cause untruncated, so that it can be passed to `--cause`.
  const commonest = causes
    .slice(0, MAX_GROUP_VALUES)
    .flatMap((one) => [
      `cause: ${one.count} (${one.first ?? '-'} to ${one.last ?? '-'})  ${one.cause}`,
      ...(one.example ? [`  for example: ${one.example}`] : []),
    ]);
  return [...counted, ...commonest];
}

const MAX_LENGTH = 100;

const brief = (text: string): string => shorten(text.replace(/\s+/g, ' '), MAX_LENGTH);
