import { readFileSync } from 'node:fs';
import { parseEnv } from 'node:util';

import { type Command, InvalidArgumentError } from 'commander';

import { decodeFile } from '../base/messages/body';
import { formatError, isAgentSwarmError, messageOf } from '../base/core/errors';
import { PROBLEMS } from '../operations/monitoring/problems/catalog';
import { type Problem, ProblemFinder } from '../operations/monitoring/problems/finder';
import { collectSnapshot, usesQueues } from '../operations/monitoring/snapshot';
import { type RedisClient, withRedis } from '../base/redis/client';
import { currentQueues, registeredQueues, type RegisteredQueue } from '../engine/queues/queues';
import { type Finding, Findings, LEVELS } from './doctor/findings';
import { brokerFindings } from './doctor/rabbitmq';
import { claimFindings, fileFindings, redisFindings } from './doctor/redis';
import { lostTaskFindings } from './doctor/lostTasks';
import { queueFindings, taskCountFindings } from './doctor/queues';
import { formatFindings } from './doctor/report';
import { overflowQueueFindings } from './doctor/overflowQueues';
import { usageFindings } from './doctor/usage';
import {
  type Environment,
  type Exit,
  formatJson,
  parseCount,
  type ServerFlags,
  serverSettings,
  type Terminal,
  withServerFlags,
} from './options';

interface Flags extends ServerFlags {
  readonly n8nEnv?: { readonly env: Environment; readonly source: string };
  readonly workers?: number;
  readonly strict?: boolean;
  readonly json?: boolean;
}

/** Registers `agent-swarm doctor`. */
export function addDoctorCommand(program: Command, terminal: Terminal, exit: Exit): void {
  const command = program
    .command('doctor')
    .description(
      'Check RabbitMQ, Redis and n8n for failing queues, and for settings that can lose, duplicate or block tasks. With only Redis, check its settings, costs, budgets and rate limits. Read-only. Exits with 1 if there is a problem.',
    )
    .option('--n8n-env <file>', 'file with the environment variables of n8n', readEnvironment)
    .option('--workers <count>', 'number of n8n workers in queue mode', parseCount)
    .option('--strict', 'also exit with 1 on warnings')
    .option('--json', 'print JSON');
  withServerFlags(command).action(async (flags: Flags) => {
    const findings = await diagnose(flags, terminal.env);
    terminal.out(flags.json ? formatJson(findings, 2) : formatFindings(findings));
    const failing = flags.strict ? ['problem', 'warning'] : ['problem'];
    if (findings.some(({ level }) => failing.includes(level))) exit(1);
  });
}

function readEnvironment(file: string): Flags['n8nEnv'] {
  try {
    return { env: parseEnv(decodeFile(readFileSync(file), file)), source: file };
  } catch (error) {
    throw new InvalidArgumentError(`Use a file with lines like NAME=value. ${messageOf(error)}`);
  }
}

type RedisCheck = (redis: RedisClient) => Promise<Finding[]>;

/**
 * Runs all checks and returns the findings, most severe first. An unavailable server becomes a finding and does not
 * stop the other checks.
 */
async function diagnose(flags: Flags, env: Environment): Promise<Finding[]> {
  const [broker, settings] = serverSettings(flags, env);
  let queues: readonly RegisteredQueue[] = [];
  const snapshot = await collectSnapshot(settings, broker && { ...broker, managementUrl: '' });
  const problems = new ProblemFinder().find(snapshot);
  const findings = [
    ...problemFindings(problems),
    ...(usesQueues(snapshot)
      ? queueFindings(snapshot)
      : usageFindings(snapshot, problems, settings.prefix)),
  ];
  const queuesInUse = () => (usesQueues(snapshot) ? currentQueues(queues) : undefined);
  const run = async (check: string, source: string, find: () => Promise<Finding[]>) => {
    try {
      findings.push(...(await find()));
    } catch (error) {
      if (!isAgentSwarmError(error)) throw error;
      const message = formatError(error);
      const isReported = Object.values(snapshot.sources).some(
        (one) => one?.ok === false && one.error === message,
      );
      if (!isReported) findings.push({ level: 'problem', check, message, source });
    }
  };
  const runOnRedis = (check: string, source: string, find: RedisCheck) =>
    run(check, source, () => withRedis(settings, find));
  await runOnRedis('redis', 'Redis', async (redis) => {
    queues = await registeredQueues(redis);
    const found = [...(await redisFindings(redis, queuesInUse())), ...(await fileFindings(redis))];
    // Drop the "unused key prefix" finding if a trigger has recorded a start failure under this prefix, which shows
    // that the prefix is correct.
    return found.filter(({ check }) => check !== 'redis_prefix' || !snapshot.startFailures?.length);
  });
  const own = queues.filter(({ vhost }) => vhost === broker?.vhost);
  if (broker) await run('rabbitmq', 'RabbitMQ', () => brokerFindings(broker, own, snapshot.queues));
  if (broker && own.length > 0) {
    const current = currentQueues(own);
    await runOnRedis('queue_tasks', 'Redis', (redis) => taskCountFindings(redis, snapshot));
    await runOnRedis('lost_tasks', 'RabbitMQ', (redis) => lostTaskFindings(broker, redis, own));
    await run('spill_lanes', 'RabbitMQ', () => overflowQueueFindings(broker, current));
    await runOnRedis('claim_ttl', 'RabbitMQ', (redis) => claimFindings(broker, redis, current));
  }
  const { n8nEnv = { env, source: 'environment variables' }, workers } = flags;
  findings.push(...n8nFindings(n8nEnv.env, n8nEnv.source, queuesInUse(), workers));
  return findings.sort((one, other) => LEVELS.indexOf(one.level) - LEVELS.indexOf(other.level));
}

/** Reports the current problems for which the catalogue names a check. */
function problemFindings(problems: readonly Problem[]): Finding[] {
  const found = new Findings('Redis: reports from n8n processes');
  for (const problem of problems) {
    const { doctor } = PROBLEMS[problem.type];
    if (doctor) found.addProblem(problem, doctor);
  }
  return found.all;
}

/** The default `--concurrency` of an n8n worker. */
const DEFAULT_CONCURRENCY = 10;

/**
 * Checks n8n's environment variables: whether n8n will load the package, and whether worker concurrency covers the
 * triggers' prefetch.
 *
 * @param source where the variables come from
 * @param queues undefined if the installation uses only Redis
 * @param workers number of workers, if known
 */
function n8nFindings(
  env: Environment,
  source: string,
  queues: readonly RegisteredQueue[] | undefined,
  workers: number | undefined,
): Finding[] {
  const found = new Findings(source);
  if (!Object.keys(env).some((name) => name.startsWith('N8N_') || name === 'EXECUTIONS_MODE')) {
    found.add('unknown', 'n8n_settings', 'No n8n environment variables were found.', {
      hint: 'Pass a file with --n8n-env, or pipe in the variables: docker exec n8n env | agent-swarm doctor --n8n-env /dev/stdin',
    });
    return found.all;
  }
  const { N8N_UNVERIFIED_PACKAGES_ENABLED: unverified = 'not set' } = env;
  const loads = /^(true|1)$/i.test(unverified);
  const rule = 'n8n 3 loads this package only if it is true; n8n 2 does not need it.';
  found.add(
    loads ? 'ok' : 'warning',
    'unverified_packages',
    `N8N_UNVERIFIED_PACKAGES_ENABLED is ${unverified}. ${rule}`,
    loads ? {} : { hint: 'Set it to true for main, workers and webhook processes.' },
  );
  if (!queues || env.EXECUTIONS_MODE !== 'queue') return found.all;
  const limit = Number(env.N8N_CONCURRENCY_PRODUCTION_LIMIT ?? -1);
  const concurrency = limit > 0 ? limit : DEFAULT_CONCURRENCY;
  // An automatic prefetch stays within the slots by itself.
  const prefetch = queues
    .filter(({ replacedBy, consumer }) => !replacedBy && !consumer?.isPrefetchAutomatic)
    .reduce((sum, { consumer }) => sum + (consumer?.prefetch ?? 0), 0);
  if (prefetch === 0 && queues.length > 0) return found.all;
  const wanted = `The triggers start up to ${prefetch} tasks concurrently (sum of Parallel Tasks)`;
  if (workers === undefined) {
    found.add(
      'unknown',
      'prefetch',
      `${wanted}. Each worker has a concurrency of ${concurrency}.`,
      {
        hint: 'Pass the number of workers with --workers.',
      },
    );
    return found.all;
  }
  const slots = workers * concurrency;
  const text = `${wanted}. Total worker concurrency is ${slots}.`;
  if (prefetch <= slots) found.add('ok', 'prefetch', text);
  else {
    found.add(
      'warning',
      'prefetch',
      `${text} The remaining tasks wait for a worker, which counts toward their Task Timeout.`,
      {
        hint: 'Lower Parallel Tasks, add workers, or start them with a higher --concurrency. This check cannot see that option, so compare the numbers yourself if you use it.',
      },
    );
  }
  return found.all;
}
