import { type Command, Option } from 'commander';

import { ValidationError } from '../base/core/errors';
import type { BrokerSettings } from '../base/domain/settings';
import { DAY_MS } from '../base/core/time';
import { readQueueSnapshots } from '../base/rabbitmq/brokerState';
import { delayQueueTopology } from '../base/rabbitmq/delayQueues';
import { type RedisClient, withRedis } from '../base/redis/client';
import { findKeys } from '../base/redis/sampleKeys';
import { MIN_OVERLAP_MS, signerOf } from '../base/redis/signingKeys';
import { readTaskAt } from '../base/redis/taskRecord';
import { queuesOf, registeredQueues, type RegisteredQueue } from '../engine/queues/queues';
import {
  brokerIfConfigured,
  type Cell,
  formatLines,
  formatTable,
  parseDuration,
  redisSettings,
  type ServerFlags,
  type Terminal,
  withServerFlags,
} from './options';

interface Flags extends ServerFlags {
  /** How long the old key remains valid, in ms. */
  readonly accept: number;
  readonly yes?: boolean;
}

/** The default for `--accept`, in ms. It is extended if a trigger retains dead-letter payloads for longer. */
const ACCEPT_MS = 90 * DAY_MS;
/**
 * How long the old signing key may still be needed, in ms. A fan-out can last 30 days, and a task can be postponed for
 * 30 days. Dead-letter payloads are also kept for 30 days by default.
 */
const LONGEST_MS = 30 * DAY_MS;

/** Registers `agent-swarm signing-key`. */
export function addSigningKeyCommand(program: Command, terminal: Terminal): void {
  const command = program
    .command('signing-key')
    .description('Manage the message signing key, which is stored in Redis.');
  withServerFlags(command.command('rotate'))
    .description('Sign with a new key. No restart is needed.')
    .addOption(
      new Option(
        '--accept <time>',
        'how long to accept the old key, at least 2m; the default is extended to the longest dead-letter payload retention of any trigger',
      )
        .argParser(parseDuration)
        .default(ACCEPT_MS, '90d'),
    )
    .option(
      '--yes',
      'rotate even if unfinished work may outlast --accept; needed only in a terminal',
    )
    .action(async ({ accept: given, yes, ...flags }: Flags, command: Command) => {
      const isChosen = command.getOptionValueSource('accept') !== 'default';
      const { env } = terminal;
      const broker = brokerIfConfigured(flags, env);
      await withRedis(redisSettings(flags, env), async (redis) => {
        const queues = await registeredQueues(redis);
        const kept = queues.map(({ consumer }) => consumer?.deadLetterPayloadMs ?? 0);
        const longest = Math.max(LONGEST_MS, ...kept);
        const accept = Math.max(isChosen ? MIN_OVERLAP_MS : longest, given);
        const end = new Date(Date.now() + accept).toISOString();
        const work = accept < longest ? await unfinishedWork(redis, queues, broker) : [];
        if (work.length > 0) {
          const table = formatTable(HEAD, work);
          terminal.out(
            formatLines([
              `Work that has not finished by ${end} will have invalid signatures:`,
              ...table,
              ...EFFECTS,
            ]),
          );
        }
        // Require confirmation with `--yes` only on an interactive terminal. Scripts written for version 1.0 do not
        // pass that flag, and must keep working.
        // @compat 1.0.0 setup
        if (work.length > 0 && !yes && terminal.draw) {
          throw new ValidationError(
            '--accept',
            'may expire before this work finishes',
            'Choose a longer period. If the old key may be compromised, add --yes.',
          );
        }
        // An explicit `--accept` period also applies to keys from earlier rotations, so that a user can revoke a leaked
        // key that has already been replaced.
        await signerOf(redis).rotate(accept, isChosen);
        terminal.out(`New signing key created. The old key is accepted until ${end}.\n`);
      });
    });
}

const HEAD = ['QUEUE', 'QUEUED', 'RUNNING', 'RETRYING OR WAITING', 'GROUPS', 'DEAD LETTERS'];
const EFFECTS = [
  'Affected payloads cannot be loaded, even by a replay, and groups join only at their deadline.',
  'Nodes cannot complete the affected tasks, and API clients cannot query their status.',
];

/**
 * Returns a table row for each queue with unfinished work that may be signed with the old key. The counts of queued
 * tasks and dead letters are unknown without RabbitMQ.
 */
async function unfinishedWork(
  redis: RedisClient,
  queues: readonly RegisteredQueue[],
  broker: BrokerSettings | undefined,
): Promise<Cell[][]> {
  const delays = delayQueueTopology().flatMap((one) => (one.kind === 'queue' ? one.name : []));
  const names = queues.map(queuesOf).flatMap(({ dead, work }) => [dead, ...work]);
  // Ignore RabbitMQ errors, so that a leaked key can be rotated even while RabbitMQ is down.
  const known =
    broker && (await readQueueSnapshots(broker, [...names, ...delays]).catch(() => undefined));
  const ready = (among: readonly string[]) =>
    known && among.reduce((sum, name) => sum + (known.queues.get(name)?.ready ?? 0), 0);
  const tasks = await countTasks(redis);
  const rows: Cell[][] = [['all, delayed', ready(delays) ?? 0, 0, 0, 0, 0]];
  for (const one of queues) {
    const start = startOf(redis.keys.task(one.queueId, ''));
    const count = (state: string) => tasks.get(`${start} ${state}`) ?? 0;
    const groups = await redis.ask((client) => client.zcard(redis.keys.joins(one.queueId)));
    const { dead, work } = queuesOf(one);
    const [waiting, deadLetters] = one.vhost === broker?.vhost ? [ready(work), ready([dead])] : [];
    const own = [count('running'), count('retrying') + count('waiting'), groups];
    rows.push([one.queue, waiting, ...own, deadLetters]);
  }
  return rows.filter(([, ...cells]) => cells.some((cell) => cell !== 0));
}

/** Returns the prefix of a task's Redis key, which identifies the task's queue. */
const startOf = (key: string) => key.split('}:task:', 1)[0];

/** Counts tasks by queue and state. The map keys have the form `<Redis key prefix> <state>`. */
async function countTasks(redis: RedisClient): Promise<ReadonlyMap<string, number>> {
  const counts = new Map<string, number>();
  const { keys: tasks } = await findKeys(redis, redis.keys.anyTask(), Infinity, Infinity);
  while (tasks.length > 0) {
    const some = tasks.splice(-1000);
    const records = await Promise.all(some.map((key) => readTaskAt(redis, key, 'state')));
    for (const [at, key] of some.entries()) {
      const name = `${startOf(key)} ${records[at]?.state}`;
      counts.set(name, (counts.get(name) ?? 0) + 1);
    }
  }
  return counts;
}
