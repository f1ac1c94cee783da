import type { Command } from 'commander';

import type { Operator } from '../actions/operator';
import { pauseQueueAs, resumeQueueAs } from '../actions/queues';
import { retryQueue, retryTasks } from '../actions/tasks';
import { ValidationError } from '../core/errors';
import { consumedQueues, queueIdOfQueue } from '../queues/queues';
import type { RedisClient } from '../redis/client';
import { ANY_NAME, locate } from '../tasks/locate';
import { describeRetryNow, isReleased, reportRetryNow, keyToRetry } from '../tasks/retryNow';
import {
  type Exit,
  formatJson,
  formatLines,
  operatorOf,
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
  const run = async (
    queue: string,
    flags: Flags,
    act: (operator: Operator, queueId: string) => Promise<Report>,
  ) => {
    const operator = operatorOf(flags, terminal);
    const queueId = await operator.withRedis((redis) => findQueue(redis, queue, flags.vhost));
    const report = await act(operator, queueId);
    terminal.out(flags.json ? formatJson({ queue, ...report.json }, 2) : formatLines(report.lines));
    if (!report.isComplete) exit(1);
  };

  add(
    'pause',
    'Stop starting new tasks. Exits with 1 if a trigger does not confirm the pause.',
  ).action((queue: string, flags: Flags) => run(queue, flags, pauseQueueAs));
  add('resume', 'Resume processing tasks.').action((queue: string, flags: Flags) =>
    run(queue, flags, resumeQueueAs),
  );
  add('retry-now', 'Run scheduled retries now. Exits with 1 if a retry cannot be released.')
    .argument('[tasks...]', 'keys, task IDs, refs or chat IDs')
    .option('--all', 'all scheduled retries of the queue')
    .action(async (queue: string, tasks: string[], flags: Flags, command: Command) => {
      const hasTasks = tasks.length > 0;
      if (hasTasks === Boolean(flags.all)) command.error('error: specify either tasks or --all');
      await run(
        queue,
        flags,
        hasTasks ? (operator, queueId) => retrySome(operator, queueId, tasks) : retryAll,
      );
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

async function retryAll(operator: Operator, queueId: string): Promise<Report> {
  const result = await retryQueue(operator, queueId);
  const json = reportRetryNow(result);
  return { json, lines: describeRetryNow(result), isComplete: json.not_released === 0 };
}

/**
 * Runs the scheduled retries of the named tasks now. All names are resolved first, so that an ambiguous name fails the
 * command before any retry starts.
 */
async function retrySome(
  operator: Operator,
  queueId: string,
  names: readonly string[],
): Promise<Report> {
  const keys: string[] = [];
  await operator.withRedis(async (redis) => {
    for (const key of names)
      keys.push(keyToRetry(await locate(redis, { queueId, key, kinds: ANY_NAME })));
  });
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
