import type { Command } from 'commander';

import type { Operator } from '../actions/operator';
import { retryQueue, retryTasks } from '../actions/tasks';
import { ValidationError } from '../core/errors';
import { logAct } from '../actions/auditLog';
import { describePause, pauseAndConfirm, pausedSince, resumeQueue } from '../queues/controls';
import { consumedQueues, queueIdOfQueue } from '../queues/queues';
import { type RedisClient, withRedis } from '../redis/client';
import { ANY_NAME, locate } from '../tasks/locate';
import { describeRetryNow, isReleased, reportRetryNow, keyToRetry } from '../tasks/retryNow';
import {
  type Exit,
  formatJson,
  formatLines,
  operatorOf,
  redisSettings,
  type ServerFlags,
  type Terminal,
  withRedisFlags,
} from './options';

interface Flags extends ServerFlags {
  readonly vhost?: string;
  readonly by?: string;
  readonly json?: boolean;
  readonly all?: boolean;
}

interface Target {
  readonly redis: RedisClient;
  readonly queue: string;
  readonly queueId: string;
  readonly by: string | null;
  readonly operator: Operator;
}

interface Report {
  readonly json: object;
  readonly lines: readonly string[];
  readonly isComplete: boolean;
}

/** Registers `agent-swarm queue pause | resume | retry-now`. */
export function addQueueCommand(program: Command, terminal: Terminal, exit: Exit): void {
  const parent = program
    .command('queue')
    .description('Pause or resume a queue, or run its scheduled retries now.');
  const add = (name: string, description: string) =>
    withRedisFlags(
      parent
        .command(name)
        .description(description)
        .argument('<queue>', 'queue name')
        .option('--vhost <vhost>', 'virtual host, if several have a queue with this name')
        .option('--by <name>', 'name to record in the audit log (default: your login name)')
        .option('--json', 'print JSON'),
    );
  const run = async (queue: string, flags: Flags, act: (target: Target) => Promise<Report>) => {
    const operator = operatorOf(flags, terminal);
    const report = await withRedis(redisSettings(flags, terminal.env), async (redis) =>
      act({
        redis,
        queue,
        by: operator.name,
        operator,
        queueId: await findQueue(redis, queue, flags.vhost),
      }),
    );
    terminal.out(flags.json ? formatJson({ queue, ...report.json }, 2) : formatLines(report.lines));
    if (!report.isComplete) exit(1);
  };

  add(
    'pause',
    'Stop starting new tasks. Exits with 1 if a trigger does not confirm the pause.',
  ).action((queue: string, flags: Flags) => run(queue, flags, pause));
  add('resume', 'Resume processing tasks.').action((queue: string, flags: Flags) =>
    run(queue, flags, resume),
  );
  add('retry-now', 'Run scheduled retries now. Exits with 1 if a retry cannot be released.')
    .argument('[tasks...]', 'keys, task IDs, refs or chat IDs')
    .option('--all', 'all scheduled retries of the queue')
    .action(async (queue: string, tasks: string[], flags: Flags, command: Command) => {
      const hasTasks = tasks.length > 0;
      if (hasTasks === Boolean(flags.all)) command.error('error: specify either tasks or --all');
      await run(queue, flags, (target) => (hasTasks ? retrySome(target, tasks) : retryAll(target)));
    });
}

async function findQueue(redis: RedisClient, queue: string, vhost?: string): Promise<string> {
  if ((await consumedQueues(redis)).includes(queue))
    return await queueIdOfQueue(redis, queue, vhost);
  throw new ValidationError(
    'Queue',
    `"${queue}" was never consumed by an Agent Swarm Trigger with this Redis`,
    'Check the name, --redis and --prefix. agent-swarm top lists the queues.',
  );
}

async function pause({ redis, queue, queueId, by }: Target): Promise<Report> {
  const log = () => logAct(redis, { act: 'pause', by, queue });
  const { isChanged, pause: state } = await pauseAndConfirm(redis, queueId, by, log);
  const { by: author, at, triggers, confirmed } = state;
  return {
    json: {
      paused: true,
      changed: isChanged,
      paused_by: author,
      paused_at: at,
      triggers,
      confirmed,
    },
    lines: [...(isChanged ? [] : [pausedSince(queue, state)]), describePause(state)],
    isComplete: confirmed === triggers,
  };
}

async function resume({ redis, queue, queueId, by }: Target): Promise<Report> {
  const { isChanged } = await resumeQueue(redis, queueId);
  if (isChanged) await logAct(redis, { act: 'resume', by, queue });
  const line = `Queue "${queue}" ${isChanged ? 'resumed' : 'was not paused'}.`;
  return { json: { paused: false, changed: isChanged }, lines: [line], isComplete: true };
}

async function retryAll({ operator, queueId }: Target): Promise<Report> {
  const result = await retryQueue(operator, queueId);
  const json = reportRetryNow(result);
  return { json, lines: describeRetryNow(result), isComplete: json.not_released === 0 };
}

/**
 * Runs the scheduled retries of the named tasks now. All names are resolved first, so that an ambiguous name fails the
 * command before any retry starts.
 */
async function retrySome(target: Target, names: readonly string[]): Promise<Report> {
  const { redis, queueId, operator } = target;
  const keys: string[] = [];
  for (const key of names)
    keys.push(keyToRetry(await locate(redis, { queueId, key, kinds: ANY_NAME })));
  const result = await retryTasks(operator, queueId, keys);
  const tasks = keys.map((key, at) => ({
    name: names[at],
    key,
    verdict: result.verdicts.get(key) ?? 'unknown',
  }));
  const left = tasks.filter(({ verdict }) => !isReleased(verdict));
  return {
    json: { ...reportRetryNow(result), tasks },
    lines: [
      ...describeRetryNow(result),
      ...left.map(({ name, verdict }) => `Not released: ${name} (${verdict})`),
    ],
    isComplete: left.length === 0,
  };
}
