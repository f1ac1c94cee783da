/**
 * Measures how tenant limits affect RabbitMQ, the trigger and other tenants. Runs the engine without n8n, with Prefetch
 * 50 and at most two concurrent tasks per tenant.
 *
 * - alone: ten tasks of a small tenant, and nothing else
 * - behind: 10,000 tasks of a large tenant are queued ahead of those ten when the trigger starts
 * - live: the ten tasks are sent while the large tenant's backlog is already waiting
 * - tenants: 10,000 tenants with one instant task each, with and without the limit
 * - minute: 25 tasks of a tenant limited to 20 per minute; measures when the 21st starts
 * - backlog: 100,000 tasks of one tenant
 * - backlog_tenth: 10,000 tasks of one tenant, to compare heap usage with `backlog`
 * - small_tenants: 10,000 tenants with five tasks each
 * - many_backlogs: twelve tenants with 1,000 tasks each, but only eight overflow queues, which each hold one tenant's
 *   backlog
 *
 * Arguments: --messages 10000 --backlog 100000 --run 500 (ms per run) --rounds 3 --only <name> --json (print only the
 * result)
 */
import { DEFAULT_OVERFLOW_QUEUES } from '../src/base/domain/settings';
import { median } from '../test/support/time/median';
import { connectPlainBroker } from '../test/support/clients/plainRabbitmq';
import { startRabbitMq } from '../test/support/servers/rabbitMq';
import { startRedis } from '../test/support/servers/redis';
import { runMain } from '../test/support/process/runMain';
import { until } from '../test/support/time/until';
import { machine, readOptions, rounded, settingsFor } from './shared/benchmark';
import { LIMITS, manyBacklogs, oneBacklog, SMALL } from './tenants/backlogs';
import { now } from './tenants/protocol';
import { type Bench, fill, openTenantQueue, PREFETCH } from './tenants/tenantQueue';

const { messages, backlog, run, rounds, only, say } = readOptions({
  messages: 10_000,
  backlog: 100_000,
  run: 500,
  rounds: 3,
  only: undefined as string | undefined,
});

const isChosen = ([name]: [string, unknown]) => only === undefined || name.startsWith(only);

/** Returns the scenarios whose result is a duration in ms. */
function timedScenarios(bench: Bench): Record<string, () => Promise<number>> {
  const small = fill('small', SMALL);
  const untilEnded = async (limits: object, runMs: number, before: string[], tenant?: string) => {
    const queue = await openTenantQueue(bench, limits, runMs, before);
    const { at } = await queue.ended(tenant ? SMALL : before.length, tenant);
    await queue.close();
    return at - queue.since;
  };
  const singles = () => Array.from({ length: messages }, (_, n) => `tenant-${n}`);
  return {
    alone: () => untilEnded(LIMITS, run, small, 'small'),
    behind: () => untilEnded(LIMITS, run, [...fill('large', messages), ...small], 'small'),
    async live() {
      const queue = await openTenantQueue(bench, LIMITS, run, fill('large', messages));
      await until('the backlog is sidelined', async () => (await queue.ready()) === 0, 600_000);
      const since = now();
      await queue.send(small);
      const { at } = await queue.ended(SMALL, 'small');
      await queue.close();
      return at - since;
    },
    tenants: () => untilEnded(LIMITS, 0, singles()),
    tenants_without: () => untilEnded({}, 0, singles()),
    async minute() {
      const queue = await openTenantQueue(bench, { tenantPerMinute: 20 }, 0, fill('small', 25));
      const { firstStarts } = await queue.ended(25);
      await queue.close();
      return (firstStarts[20] ?? NaN) - (firstStarts[0] ?? NaN);
    },
  };
}

function backlogScenarios(bench: Bench): Record<string, () => Promise<object>> {
  return {
    backlog_tenth: () => oneBacklog(bench, backlog / 10, run, rounds),
    backlog: () => oneBacklog(bench, backlog, run, rounds),
    small_tenants: () => manyBacklogs(bench, messages, 5, run / 25),
    many_backlogs: () => manyBacklogs(bench, DEFAULT_OVERFLOW_QUEUES + 4, messages / 10, run / 5),
  };
}

async function measure(bench: Bench) {
  const ms: Record<string, number> = {};
  for (const [name, scenario] of Object.entries(timedScenarios(bench)).filter(isChosen)) {
    const all: number[] = [];
    for (let round = 0; round < (name === 'minute' ? 1 : rounds); round += 1) {
      all.push(await scenario());
      say(`${name.padEnd(16)}${Math.round(all.at(-1) ?? 0)} ms`);
    }
    ms[name] = Math.round(median(all));
  }
  const backlogs: Record<string, object> = {};
  for (const [name, scenario] of Object.entries(backlogScenarios(bench)).filter(isChosen)) {
    backlogs[name] = await scenario();
    say(`${name.padEnd(16)}${JSON.stringify(backlogs[name])}`);
  }
  const { alone = NaN, behind = NaN, live = NaN, tenants = NaN, tenants_without = NaN } = ms;
  const ratios = {
    behind: rounded(behind / alone, 2),
    live: rounded(live / alone, 2),
    tenants: rounded(tenants / tenants_without, 2),
  };
  return { ms, ratios, ...backlogs };
}

async function main(): Promise<void> {
  const rabbit = await startRabbitMq();
  const redisServer = await startRedis();
  try {
    const plain = await connectPlainBroker(rabbit.url, rabbit.node);
    const figures = await measure({ plain, ...settingsFor({ rabbit, redisServer }) });
    await plain.close();
    const options = { messages, run_ms: run, rounds, prefetch: PREFETCH, rabbitmq: rabbit.version };
    const settings = { ...options, ...machine() };
    console.log(JSON.stringify({ bench: 'tenants', settings, ...figures }));
  } finally {
    await redisServer.stop();
    await rabbit.stop();
  }
}

runMain(main);
