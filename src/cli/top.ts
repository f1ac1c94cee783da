import { type Command, InvalidArgumentError } from 'commander';

import { sleep } from '../core/retryWhileUnavailable';
import { durationIn, numberIn } from '../core/values/numbers';
import { formatUsage, priceListWarning } from '../costs/format';
import { describeResumeProblem } from '../monitoring/resumeHealth';
import {
  collectSnapshot,
  type QueueSnapshot,
  type RateLimitSnapshot,
  type Snapshot,
  waitingIn,
} from '../monitoring/snapshot';
import { describePause, pausedSince } from '../queues/controls';
import { listNames } from '../queues/missingTopology';
import { SHORTAGE_REMEDIES } from '../queues/spillLanes';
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

/** `agent-swarm top` */
export function addTopCommand(program: Command, terminal: Terminal): void {
  const command = program
    .command('top')
    .description('Show queues, consumers, rate limits and dead letters until Ctrl-C.')
    .option('--every <seconds>', 'refresh interval', parseInterval, 2)
    .option('--once', 'print once and exit')
    .option('--json', 'print JSON, one line for each refresh');
  withServerFlags(command).action(async (flags: Flags) => {
    const [broker, redis] = serverSettings(flags, terminal.env);
    const print = (!flags.once && terminal.draw) || terminal.out;
    const stopped = flags.once ? undefined : terminal.stop?.();
    let before: Snapshot | undefined;
    do {
      const snapshot = await collectSnapshot(redis, broker);
      if (flags.json) terminal.out(formatJson(snapshot));
      else print(formatSnapshot(snapshot, before));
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

/** @param before the snapshot before this one, to calculate rates */
function formatSnapshot(snapshot: Snapshot, before?: Snapshot): string {
  const { at, sources, queues, rateLimits, today, timeZone, resumeProblem } = snapshot;
  const seconds = before ? (at.getTime() - before.at.getTime()) / 1000 : 0;
  const states = Object.entries(sources).map(([name, source]) =>
    source ? `${name} ${source.ok ? 'ok' : 'UNAVAILABLE'}` : `${name} not configured`,
  );
  const errors = Object.values(sources).flatMap((one) => (one && !one.ok ? [one.error] : []));
  return formatLines([
    `agent-swarm top  ${at.toISOString()}  ${states.join(', ')}`,
    ...errors,
    ...(today ? [`Models today (${timeZone}): ${formatUsage(today)}`] : []),
    ...priceListWarning(today),
    ...(resumeProblem ? [`${describeResumeProblem(resumeProblem)} ${resumeProblem.hint}`] : []),
    ...queues.flatMap(({ queue, paused, consumers }) =>
      paused ? [`${pausedSince(queue, paused)} ${describePause(paused, consumers)}`] : [],
    ),
    ...queues.flatMap(({ queue, outage }) =>
      outage ? [`OUTAGE of "${queue}" since ${outage.since}: ${outage.error}`] : [],
    ),
    ...queues.flatMap(({ queue, missing }) =>
      missing ? [`MISSING for "${queue}": ${listNames(missing.names)}. ${missing.reason}`] : [],
    ),
    ...queues.flatMap(({ queue, laneShortage }) =>
      laneShortage ? [`NO SPILL LANE for "${queue}". ${SHORTAGE_REMEDIES[laneShortage]}`] : [],
    ),
    '',
    ...(queues.length === 0
      ? ['No trigger has consumed a queue of this virtual host with this Redis and --prefix.']
      : formatTable(
          [
            'QUEUE',
            'WAITING',
            'IN FLIGHT',
            'CONSUMERS',
            'IN/s',
            'DONE/s',
            'RETRIED/s',
            'DEAD',
            'OLDEST',
            'RUNNING',
            'RETRYING',
          ],
          queues.map((queue) => {
            const earlier = before?.queues.find(
              (one) => one.queue === queue.queue && one.vhost === queue.vhost,
            );
            return queueRow(queue, earlier, seconds);
          }),
        )),
    '',
    ...(rateLimits.length === 0
      ? ['No rate limits.']
      : formatTable(
          [
            'RATE LIMIT',
            'CALLS',
            'WAITING',
            'REQUESTS/min',
            'TOKENS/min',
            'PARALLEL TASKS',
            'STATE',
          ],
          rateLimits.map((rateLimit) => rateLimitRow(rateLimit, queues)),
        )),
  ]);
}

function queueRow(now: QueueSnapshot, before: QueueSnapshot | undefined, seconds: number): Cell[] {
  const rate = (name: string) => {
    if (!before || seconds <= 0) return undefined;
    const passed = (now.counts[name] ?? 0) - (before.counts[name] ?? 0);
    return (Math.max(0, passed) / seconds).toFixed(1);
  };
  const { queue, inFlight, consumers, deadLetters, oldest } = now;
  const rates = ['received', 'done', 'retried'].map(rate);
  const age = oldest === undefined ? undefined : `${Math.round(oldest)}s`;
  const { running, retrying } = now.now ?? {};
  const consuming = now.paused && !consumers ? 'paused' : consumers;
  return [
    queue,
    waitingIn(now),
    inFlight,
    consuming,
    ...rates,
    deadLetters,
    age,
    running,
    retrying,
  ];
}

function rateLimitRow(rateLimit: RateLimitSnapshot, queues: readonly QueueSnapshot[]): Cell[] {
  const { name, state } = rateLimit;
  if (!state) return [name, ...Array<undefined>(5).fill(undefined), 'deleted'];
  const { calls, waiting, minute, limits } = state;
  const { input, output, requests, total } = limits.minute;
  const sum = input === undefined || output === undefined ? undefined : input + output;
  const requestUse = formatUse(minute.requests, requests);
  const tokenUse = formatUse(minute.input + minute.output, total ?? sum);
  const tasks = parallelTasks(rateLimit, queues);
  const parallel = tasks === undefined ? undefined : Number(tasks.toPrecision(2));
  return [name, calls, waiting, requestUse, tokenUse, parallel, formatState(state)];
}

const formatUse = (used: number, limit: number | undefined): Cell =>
  limit === undefined ? used : `${used}/${limit}`;

function formatState({
  paused,
  blockedMs,
  warmUpMs,
}: NonNullable<RateLimitSnapshot['state']>): string {
  if (paused) return 'paused';
  if (blockedMs > 0) return `blocked ${Math.ceil(blockedMs / 1000)}s`;
  return warmUpMs > 0 ? `warm-up ${Math.ceil(warmUpMs / 1000)}s` : 'open';
}

const SPANS = [
  ['minute', 60_000],
  ['day', 86_400_000],
] as const;

/**
 * How many parallel tasks a rate limit can feed, by Little's law: the rate at which it lets tasks start, times how long
 * they run. Both come from what tasks have used so far. If tasks that ran for T minutes in total used U, a limit of L
 * per minute is enough for L x T / U tasks at a time.
 *
 * @param queues only those whose trigger uses this rate limit count
 * @returns undefined if nothing has been used yet, or nothing is limited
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
  const { limits } = state;
  const found = SPANS.flatMap(([span, ms]) =>
    (['requests', 'input', 'output', 'total'] as const).flatMap((amount) => {
      const limit = limits[span][amount];
      if (limit === undefined || used[amount] === 0 || ranMs === 0) return [];
      return [(limit * ranMs) / used[amount] / (ms + limits.guardMs)];
    }),
  );
  return found.length === 0 ? undefined : Math.min(...found);
}
