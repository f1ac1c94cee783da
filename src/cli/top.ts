import { type Command, InvalidArgumentError } from 'commander';

import { counted, duration } from '../base/core/format';
import { sleep } from '../base/core/timers';
import { durationIn, numberIn } from '../base/core/values/numbers';
import { formatUsage } from '../llm/costReports/format';
import { datedTextOf } from '../operations/monitoring/problems/catalog';
import { type Problem, ProblemFinder } from '../operations/monitoring/problems/finder';
import { describeBudget } from '../operations/monitoring/problems/limits';
import {
  QUEUE_COLUMN_ORDER,
  QUEUE_COLUMNS,
  queueCounts,
  readTaskCounts,
  type TaskCounts,
} from '../operations/monitoring/queueCounts';
import {
  collectSnapshot,
  type QueueSnapshot,
  type RateLimitFigures,
  type RateLimitSnapshot,
  type Snapshot,
  usedLimits,
  usesQueues,
  withDetails,
} from '../operations/monitoring/snapshot';
import { queueStatus, rateLimitStatus } from '../operations/monitoring/statusLabels';
import {
  type Cell,
  formatJson,
  formatLines,
  formatTable,
  type ServerFlags,
  serverSettings,
  type Terminal,
  withServerFlags,
} from './options';

interface Flags extends ServerFlags {
  readonly every: number;
  readonly once?: boolean;
  readonly json?: boolean;
}

interface Status {
  readonly snapshot: Snapshot;
  readonly taskCounts: ReadonlyMap<string, TaskCounts> | undefined;
  readonly problems: readonly Problem[];
}

/** Registers `agent-swarm top`. */
export function addTopCommand(program: Command, terminal: Terminal): void {
  const command = program
    .command('top')
    .description('Show queues, consumers, dead letters, rate limits and budgets until Ctrl-C.')
    .option('--every <seconds>', 'refresh interval', parseInterval, 2)
    .option('--once', 'print once and exit')
    .option('--json', 'print JSON, one line for each refresh');
  withServerFlags(command).action(async (flags: Flags) => {
    const [broker, redis] = serverSettings(flags, terminal.env);
    const print = (!flags.once && terminal.draw) || terminal.out;
    const stopped = flags.once ? undefined : terminal.stop?.();
    let before: Snapshot | undefined;
    const finder = new ProblemFinder();
    do {
      const seen = await collectSnapshot(redis, broker);
      const [snapshot, taskCounts] = await withDetails(seen, redis, readTaskCounts);
      const status = { snapshot, taskCounts, problems: finder.find(snapshot) };
      if (flags.json) terminal.out(formatJson(toJson(status)));
      else print(formatStatus(status, before));
      if (flags.once) return;
      before = snapshot;
      await sleep(flags.every * 1000, stopped);
    } while (!stopped?.aborted);
  });
}

function parseInterval(text: string): number {
  const seconds = numberIn(text) ?? (durationIn(text) ?? NaN) / 1000;
  if (seconds >= 0.2 && seconds <= 3600) return seconds;
  throw new InvalidArgumentError('Use 0.2 to 3600 seconds.');
}

function toJson(status: Status) {
  const queues = status.snapshot.queues.map((queue) => ({
    ...queue,
    status: queueStatus(queue, status.problems).label,
    tasks: queueCounts(queue, status.taskCounts),
  }));
  const problems = status.problems.map((problem) => {
    const { type, severity, of, name, hint } = problem;
    return { type, severity, of, name, text: datedTextOf(problem), hint };
  });
  return { ...status.snapshot, queues, problems };
}

/**
 * Formats the status for the terminal.
 *
 * @param before the previous snapshot, used to calculate rates
 */
function formatStatus(status: Status, before?: Snapshot): string {
  const { at, sources, today, timeZone, priceWarnings = [] } = status.snapshot;
  const states = Object.entries(sources).map(([name, source]) =>
    source ? `${name} ${source.ok ? 'ok' : 'UNAVAILABLE'}` : `${name} not configured`,
  );
  return formatLines([
    `agent-swarm top  ${at.toISOString()}  ${states.join(', ')}`,
    ...(sources.management?.ok === false ? [sources.management.error] : []),
    ...(today ? [`LLM usage today (${timeZone}): ${formatUsage(today)}`] : []),
    ...priceWarnings,
    ...problemLines(status.problems),
    // Without Redis, neither queues nor rate limits are known.
    ...(sources.redis.ok ? tables(status, before) : []),
  ]);
}

function tables(status: Status, before: Snapshot | undefined): string[] {
  const { snapshot } = status;
  return [
    usesQueues(snapshot) ? queueTable(status, before) : [],
    rateLimitTable(snapshot),
    budgetLines(snapshot),
  ].flatMap((lines) => (lines.length > 0 ? ['', ...lines] : []));
}

const MAX_BUDGETS = 5;

function budgetLines({ listedBudgets = [] }: Snapshot): string[] {
  const lines = listedBudgets.slice(0, MAX_BUDGETS).map(describeBudget);
  return listedBudgets.length > MAX_BUDGETS ? [...lines, 'More budgets: see --json.'] : lines;
}

/** More problems, such as the budgets of many tenants, would push the tables off the screen. */
const MAX_PROBLEMS = 8;

function problemLines(problems: readonly Problem[]): string[] {
  const lines = problems
    .slice(0, MAX_PROBLEMS)
    .flatMap((problem) => [
      `${problem.severity.toUpperCase().padEnd(8)} ${datedTextOf(problem)}`,
      `         -> ${problem.hint}`,
    ]);
  const more = problems.length - MAX_PROBLEMS;
  return more > 0 ? [...lines, `${counted(more, 'more problem')}: see --json.`] : lines;
}

type Column<Row = QueueSnapshot> = readonly [title: string, cell: (row: Row) => Cell];

function tableOf<Row>(rows: readonly Row[], columns: readonly Column<Row>[]): string[] {
  const titles = columns.map(([title]) => title);
  const cells = rows.map((row) => columns.map(([, cell]) => cell(row)));
  return formatTable(titles, cells, 2);
}

/**
 * Formats the queue table: the same columns as the dashboard, followed by extra details. Columns without a data source
 * are omitted.
 */
function queueTable(status: Status, before: Snapshot | undefined): string[] {
  const { queues, sources, at } = status.snapshot;
  if (queues.length === 0) {
    return ['No trigger has consumed a queue in this virtual host with this Redis and --prefix.'];
  }
  const columns: Column[] = [
    ['QUEUE', ({ queue }) => queue],
    ['STATUS', (queue) => queueStatus(queue, status.problems).label],
    ...QUEUE_COLUMN_ORDER.map((column): Column => [
      QUEUE_COLUMNS[column].toUpperCase(),
      (queue) => queueCounts(queue, status.taskCounts)[column],
    ]),
    ['CONSUMERS', ({ consumers }) => consumers],
    ['OLDEST', ({ oldest }) => (oldest === undefined ? undefined : `${Math.round(oldest)}s`)],
    ...(before ? rateColumns(before, at) : []),
  ];
  if (sources.management) columns.push(['UNACKED', ({ inFlight }) => inFlight]);
  const sorted = queues.toSorted((one, other) => one.queue.localeCompare(other.queue));
  return tableOf(sorted, columns);
}

function rateColumns(before: Snapshot, at: Date): Column[] {
  const seconds = (at.getTime() - before.at.getTime()) / 1000;
  const rateOf =
    (name: string) =>
    ({ queueId, counts }: QueueSnapshot) => {
      const earlier = before.queues.find((one) => one.queueId === queueId);
      if (!earlier || seconds <= 0) return undefined;
      return (Math.max(0, (counts[name] ?? 0) - (earlier.counts[name] ?? 0)) / seconds).toFixed(1);
    };
  return [
    ['IN/s', rateOf('received')],
    ['DONE/s', rateOf('done')],
    ['RETRIED/s', rateOf('retried')],
  ];
}

function rateLimitTable(snapshot: Snapshot): string[] {
  const { rateLimits, queues } = snapshot;
  if (rateLimits.length === 0) return ['No rate limits.'];
  const rounded = (tasks: number | undefined) => tasks && Number(tasks.toPrecision(2));
  const columns: Column<RateLimitSnapshot>[] = [
    ['RATE LIMIT', ({ name }) => name],
    ['STATUS', statusWithWarmUp],
    ['IN FLIGHT', ({ state }) => state?.calls],
    ['WAITING', ({ state }) => state?.waiting],
    ['REQUESTS/min', ({ state }) => state && requestUse(state)],
    ['TOKENS/min', ({ state }) => state && tokenUse(state)],
  ];
  if (usesQueues(snapshot))
    columns.push(['PARALLEL TASKS', (rateLimit) => rounded(parallelTasks(rateLimit, queues))]);
  return tableOf(rateLimits, columns);
}

function statusWithWarmUp(rateLimit: RateLimitSnapshot): string {
  const { label } = rateLimitStatus(rateLimit);
  const warmUpMs = rateLimit.state?.warmUpMs ?? 0;
  return warmUpMs > 0 ? `${label} (warm-up ${duration(warmUpMs)})` : label;
}

const requestUse = ({ minute, limits }: RateLimitFigures): Cell =>
  formatUse(minute.requests, limits.minute.requests);

function tokenUse({ minute, limits }: RateLimitFigures): Cell {
  const { input, output, total } = limits.minute;
  const sum = input === undefined || output === undefined ? undefined : input + output;
  return formatUse(minute.input + minute.output, total ?? sum);
}

const formatUse = (used: number, limit: number | undefined): Cell =>
  limit === undefined ? used : `${used}/${limit}`;

const SPAN_MS = { minute: 60_000, day: 86_400_000 };

/**
 * Estimates how many concurrent tasks a rate limit can sustain, by Little's law (start rate times duration). If tasks
 * have run for T minutes in total and used U requests or tokens, a limit of L per minute sustains L x T / U tasks.
 *
 * @param queues all queues; only queues whose trigger uses this rate limit are counted
 * @returns undefined if there is no usage yet, or no limit is set
 */
export function parallelTasks(
  { name, state, counts }: RateLimitSnapshot,
  queues: readonly QueueSnapshot[],
): number | undefined {
  if (!state) return undefined;
  const own = queues.filter(({ rateLimit }) => rateLimit === name);
  const ranMs = own.reduce((sum, queue) => sum + (queue.counts['run:ms'] ?? 0), 0);
  const { granted: requests = 0, 'used:i': input = 0, 'used:o': output = 0 } = counts;
  const used = { requests, input, output, total: input + output };
  const found = usedLimits(state)
    .filter(({ amount }) => used[amount] !== 0 && ranMs !== 0)
    .map(
      ({ span, amount, limit }) =>
        (limit * ranMs) / used[amount] / (SPAN_MS[span] + state.limits.guardMs),
    );
  return found.length === 0 ? undefined : Math.min(...found);
}
