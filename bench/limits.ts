/**
 * Measures how much of an LLM provider's rate limit is used, and how often the provider rejects requests. The scenarios
 * run concurrently, each with its own rate limit in a real Redis and a mock provider in a separate process.
 *
 * Without a configured limit ("untyped"): callers in five processes learn the limits from the provider's response
 * headers.
 *
 * - openai, anthropic, azure: 90,000 tokens per minute, counted the way each provider counts them
 * - others: another application uses 30 % of the limit
 * - halved: the limit is halved for two minutes
 * - drawn: speed, prompts and callers are generated from a random seed, which is printed
 *
 * With a configured limit ("typed"): five consumer processes take tasks from a real RabbitMQ, and the provider uses a
 * sliding one-minute window.
 *
 * - rpm: a request limit
 * - prefetch_only: the workload and provider of `rpm`, throttled only by the prefetch
 * - tpm_strict, tpm_learned: a token limit. Tokens count when a response ends, and its length is not known in advance
 * - requests_halved: the request limit is halved after a minute, with and without Retry-After
 * - fair: 10,000 tasks of a large tenant are queued ahead of 100 tasks of a small tenant. Fair queuing is on, and the
 *   prefetch follows the rate limit. As a baseline for its wait time, the small tenant also runs alone, with half the
 *   concurrency limit
 *
 * Two more scenarios run afterwards, one at a time:
 *
 * - waiting: CPU usage of Redis while 400 callers wait for a token limit
 * - acquire: latency of a reservation and of a PING, alternating on one connection, while 1,000 callers wait for
 *   another rate limit
 *
 * `used` is the share of the limit that was used, by the provider's count. The first minute is reported separately. The
 * peak in any 60 s window is exact, calculated from the mock provider's log.
 *
 * Arguments: --minutes 5 (scenarios with a configured limit) --only <name> --seed <number> --json (print two lines:
 * details and result)
 */
import { randomInt } from 'node:crypto';
import { loadavg } from 'node:os';
import { join } from 'node:path';

import { RateLimits } from '../src/llm/rateLimiter/rateLimits';
import { RedisClient } from '../src/base/redis/client';
import { drawScenario, llmScenarios } from '../test/support/llm/llmScenarios';
import { startOwning, type Resources } from '../test/support/process/owned';
import { seededChance } from '../test/support/llm/provider/chance';
import { startRabbitMq } from '../test/support/servers/rabbitMq';
import { startRedis } from '../test/support/servers/redis';
import { runMain } from '../test/support/process/runMain';
import { measureAcquire, measureWaiting } from './limits/acquire';
import type { Figures } from './limits/figures';
import { type LlmResult, runLlmScenarios } from './limits/runLlmScenarios';
import { runScenario, type ConsumerProcess, type StandIn } from './limits/runScenario';
import { CONSUMERS, scenarios, type Scenario } from './limits/scenario';
import { machine, readOptions, rounded, settingsFor } from './shared/benchmark';
import { startForked } from '../test/support/process/forked';

const { minutes, only, seed, json } = readOptions({
  minutes: 5,
  only: undefined as string | undefined,
  seed: randomInt(1e9),
});

/** Measurement period of the `acquire` and `waiting` scenarios, in ms. */
const ACQUIRE_MS = 20_000;

type Result = Record<string, Figures | Record<string, Figures>>;

const wanted = (name: string) => only === undefined || name.startsWith(only);
const say = (name: string, figures: unknown) => console.error(`${name} ${JSON.stringify(figures)}`);

function untypedScenarios() {
  const seeded = seededChance(seed);
  let draws = 0;
  const drawn = drawScenario(() => seeded(draws++));
  const all = Object.entries({ ...llmScenarios, drawn });
  return Object.fromEntries(all.filter(([name]) => wanted(name)));
}

async function main(): Promise<void> {
  const typed = scenarios(minutes).filter(({ name }) => wanted(name));
  const untyped = untypedScenarios();
  const alone = Object.entries({ acquire: measureAcquire, waiting: measureWaiting }).filter(
    ([name]) => wanted(name),
  );
  if (typed.length + Object.keys(untyped).length + alone.length === 0) {
    throw new Error(`No scenario matches ${only}`);
  }
  const world = await startOwning(async (resources) => {
    const rabbit = await resources.own(startRabbitMq());
    const redisServer = await resources.own(startRedis());
    return { ...resources, rabbit, redisServer };
  });
  try {
    const { rabbit, redisServer, own } = world;
    const servers = settingsFor({ rabbit, redisServer });
    const load = [loadavg()[0]];
    const result: Result = {};
    const keep = (name: string, figures: Figures) => {
      const [first = name, second] = name.split('.');
      const beside = result[first] as Record<string, Figures> | undefined;
      result[first] = second === undefined ? figures : { ...beside, [second]: figures };
      say(name, figures);
    };
    if (untyped.drawn) say(`seed ${seed}:`, untyped.drawn);
    const redis = await RedisClient.open(servers.redis, 'fail_fast');
    const rateLimits = new RateLimits(redis);
    const [llm, figures] = await Promise.all([
      runLlmScenarios(own, servers.redis, rateLimits, untyped),
      runTyped(own, rabbit.url, servers, rateLimits, typed),
    ]);
    redis.close();
    for (const [name, shares] of Object.entries(llm)) say(name, shares);
    for (const [index, { name }] of typed.entries()) keep(name, figures[index] ?? {});
    compareTenants(result);
    load.push(loadavg()[0]);
    for (const [name, act] of alone) keep(name, await act(servers.redis, ACQUIRE_MS));
    load.push(loadavg()[0]);
    const settings = {
      minutes,
      consumer_processes: CONSUMERS,
      tokens_per_second: 50,
      seed,
      scenarios: typed,
      untyped,
      rabbitmq: rabbit.version,
      redis: await redisServer.version(),
      ...machine(),
      load_average: load.map((one = 0) => rounded(one)),
    };
    const first = Object.fromEntries(Object.entries(llm).map(([name, one]) => [name, one.first]));
    const details = { settings, first_minute: first, ...result };
    console.log(JSON.stringify(details, null, json ? 0 : 2));
    console.log(JSON.stringify({ bench: 'limits', ...shares(llm, result) }));
  } finally {
    await world.stop();
  }
}

/**
 * Returns, for each scenario, the share of its limit that was used and the share of its requests that were rejected.
 */
function shares(llm: LlmResult, { tpm_strict: strict, rpm: requests }: Result) {
  const untyped = Object.entries(llm).map(([name, { used, refused }]) => [name, { used, refused }]);
  const typed = Object.entries({ strict, requests }).flatMap(([name, figures]) => {
    if (!figures) return [];
    const { utilisation: used, rejected, calls } = figures as Figures;
    return [[name, { used, refused: rounded((rejected ?? 0) / (calls || 1), 3) }]];
  });
  return Object.fromEntries([...untyped, ...typed]) as Record<string, Figures>;
}

/**
 * Adds two summary figures to the result of the `fair` scenario:
 *
 * - Jain's fairness index
 * - the small tenant's p95 wait when it shares the queue, divided by its p95 wait when it runs alone
 */
function compareTenants({ fair }: Result): void {
  const { shared, alone } = (fair ?? {}) as Record<string, Figures>;
  if (!fair || !shared || !alone) return;
  const ratio = (shared.p95_wait_ms as number) / (alone.p95_wait_ms as number);
  Object.assign(fair, { jain: shared.jain, small_tenant_p95_ratio: rounded(ratio, 3) });
}

async function runTyped(
  own: Resources['own'],
  brokerUrl: string,
  servers: ReturnType<typeof settingsFor>,
  rateLimits: RateLimits,
  typed: readonly Scenario[],
): Promise<Figures[]> {
  if (typed.length === 0) return [];
  const file = (name: string) => join(__dirname, 'limits', name);
  // Start the mock providers first. Processes stop in reverse order, and a consumer that outlived its provider would
  // log errors.
  const standIns = await Promise.all(
    typed.map((scenario) => own<StandIn>(startForked(file('standInHost.ts'), scenario))),
  );
  const consumers = await Promise.all(
    Array.from({ length: CONSUMERS }, () =>
      own<ConsumerProcess>(startForked(file('consumerHost.ts'), servers)),
    ),
  );
  const processes = { brokerUrl, rateLimits, consumers };
  const figures = await Promise.all(
    typed.map((scenario, index) => runScenario(processes, scenario, standIns[index] as StandIn)),
  );
  await Promise.all(consumers.map((consumer) => consumer.stop()));
  return figures;
}

runMain(main);
