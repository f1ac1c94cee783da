import { join } from 'node:path';
import { performance } from 'node:perf_hooks';
import { setTimeout as pause } from 'node:timers/promises';

import { RateLimits } from '../../src/llm/rateLimiter/rateLimits';
import { reservationOf } from '../../src/llm/rateLimiter/reservation';
import { askSchema } from '../../src/base/domain/rateLimits';
import type { RedisSettings } from '../../src/base/domain/settings';
import { RedisClient } from '../../src/base/redis/client';
import { maxInAMinute } from '../../test/support/llm/llmCalls';
import { quantile } from '../../test/support/time/quantile';
import type { Callers } from './callerHost';
import { rounded } from '../shared/benchmark';
import { startForked } from '../../test/support/process/forked';
import type { Figures } from './figures';
import { TOKENS_PER_MINUTE } from '../../test/support/llm/llmScenarios';
import { CONSUMERS, REQUESTS } from './scenario';

const WAITING = 1000;
const WAITED_FOR = 'a thousand wait';
/** A separate rate limit that is never exhausted, so that the timings cover only the round trip and no waiting. */
const MEASURED = 'measured';
const AMPLE = { minute: { requests: 1_000_000, total: 1_000_000_000 } };
const BETWEEN_PAIRS_MS = 5;
/** Warm-up time before measuring, in ms, for connections, Lua script loading and the JIT. */
const WARM_MS = 5000;

/**
 * Measures the share of a CPU core that Redis uses while 400 callers wait for a token limit: without tenants, with one
 * tenant that may use half of the limit, and with a hundred tenants.
 */
export async function measureWaiting(settings: RedisSettings, forMs: number): Promise<Figures> {
  const redis = await RedisClient.open(settings, 'fail_fast');
  const rateLimits = new RateLimits(redis);
  const measure = async (rateLimit: string, tenants?: number) => {
    const limits = { minute: { total: TOKENS_PER_MINUTE }, tenantShare: tenants ? 0.5 : 1 };
    await rateLimits.create(rateLimit, limits, { ifThere: 'keep', skipWarmUp: true });
    const given: Callers = {
      redis: settings,
      rateLimit,
      callers: 400 / CONSUMERS,
      output: 500,
      ...(tenants && { tenants }),
    };
    const processes = await Promise.all(
      Array.from({ length: CONSUMERS }, () => startForked(join(__dirname, 'callerHost.ts'), given)),
    );
    await pause(WARM_MS);
    const cpu = await cpuShare(redis, () => pause(forMs));
    await Promise.all(processes.map((one) => one.stop()));
    return rounded(cpu, 4);
  };
  const figures = {
    no_tenant: await measure('none'),
    one_tenant: await measure('one', 1),
    a_hundred_tenants: await measure('hundred', 100),
  };
  redis.close();
  return figures;
}

/**
 * Compares the latency of a rate limit reservation with the latency of a PING. The two commands take turns on one
 * connection. Meanwhile, a thousand callers wait for a different rate limit in the same Redis.
 */
export async function measureAcquire(settings: RedisSettings, forMs: number): Promise<Figures> {
  const redis = await RedisClient.open(settings, 'fail_fast');
  const rateLimits = new RateLimits(redis);
  const limits = { minute: { requests: REQUESTS } };
  await rateLimits.create(WAITED_FOR, limits, { ifThere: 'keep', skipWarmUp: true });
  await rateLimits.create(MEASURED, AMPLE, { ifThere: 'keep', skipWarmUp: true });
  const given: Callers = { redis: settings, rateLimit: WAITED_FOR, callers: WAITING / CONSUMERS };
  const processes = await Promise.all(
    Array.from({ length: CONSUMERS }, () =>
      startForked<'granted', number[]>(join(__dirname, 'callerHost.ts'), given),
    ),
  );
  try {
    await pause(WARM_MS);
    const redisCpu = await cpuShare(redis, () => pause(forMs));
    const { waiting } = (await rateLimits.state(WAITED_FOR)) ?? { waiting: 0 };
    const { asks, pings } = await alternate(redis, rateLimits, forMs);
    const granted = (await Promise.all(processes.map((one) => one.ask('granted')))).flat();
    return {
      p50_ms: rounded(quantile(asks, 0.5), 3),
      p99_ms: rounded(quantile(asks, 0.99), 3),
      ping_p50_ms: rounded(quantile(pings, 0.5), 3),
      ping_p99_ms: rounded(quantile(pings, 0.99), 3),
      pairs: asks.length,
      waiting,
      redis_cpu: rounded(redisCpu, 3),
      most_granted_in_60_s: maxInAMinute(
        granted.map((at) => ({ arrived: at, ended: at, tokens: 1, rejected: false })),
      ),
      limit: REQUESTS,
    };
  } finally {
    await Promise.all(processes.map((one) => one.stop()));
    redis.close();
  }
}

async function alternate(redis: RedisClient, rateLimits: RateLimits, forMs: number) {
  const asks: number[] = [];
  const pings: number[] = [];
  const timed = async (into: number[], act: () => Promise<unknown>) => {
    const began = performance.now();
    await act();
    into.push(performance.now() - began);
  };
  const until = performance.now() + WARM_MS + forMs;
  const counts = () => performance.now() > until - forMs;
  for (let pair = 0; performance.now() < until; pair += 1) {
    const ask = askSchema.parse({ id: `ask ${pair}`, input: 200, output: 1000 });
    const [intoAsks, intoPings] = counts() ? [asks, pings] : [[], []];
    const reserve = () =>
      timed(intoAsks, async () => {
        const { kind } = await rateLimits.reserve(MEASURED, ask);
        if (kind !== 'granted') throw new Error(kind);
      });
    const ping = () => timed(intoPings, () => redis.ask((client) => client.ping()));
    // Alternate the order, because the first command after a pause includes the wake-up latency.
    for (const act of pair % 2 === 0 ? [reserve, ping] : [ping, reserve]) await act();
    const { requests, input, output } = ask;
    await rateLimits.reconcile(reservationOf(MEASURED, ask, { requests, input, output }));
    await pause(BETWEEN_PAIRS_MS);
  }
  return { asks, pings };
}

/** Returns the share of one CPU core that Redis uses while `meanwhile` runs. */
async function cpuShare(redis: RedisClient, meanwhile: () => Promise<unknown>): Promise<number> {
  const used = async () => {
    const info = await redis.ask((client) => client.info('cpu'));
    const seconds = (field: string) => Number(new RegExp(`^${field}:(\\S+)`, 'm').exec(info)?.[1]);
    return seconds('used_cpu_user') + seconds('used_cpu_sys');
  };
  const [began, before] = [performance.now(), await used()];
  await meanwhile();
  return ((await used()) - before) / ((performance.now() - began) / 1000);
}
