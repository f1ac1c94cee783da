import { randomUUID } from 'node:crypto';

import type { WithRedis } from '../../base/redis/client';
import { luaScript } from '../../base/redis/script';
import { lua } from '../../base/redis/scriptTypes';
import {
  KEEP_MS,
  type PaidCall,
  persist,
  recordNotSent,
  recordTracked,
  withoutGrants,
} from './recordCosts';

/*
 * Accounts for LLM requests whose process dies before the response arrives, which the provider may still bill. Each
 * in-flight request is stored in Redis with a cost estimate, and its process sends heartbeats. If the heartbeats stop,
 * the request is considered abandoned, and the next process to notice records the estimate as its cost. If the original
 * process was merely disconnected from Redis, it later records the actual usage and revokes the estimate.
 */

/**
 * Time without a heartbeat, in ms, after which an LLM request is considered abandoned and its estimated cost is
 * charged. Keep this at 20 s or less: the request's budget reservation can expire 20 s after a crash, and from then
 * until the charge, budgets would ignore the cost.
 */
const LEASE_MS = 20_000;
const HEARTBEAT_MS = 5000;
/** Number of abandoned requests claimed per batch. */
const BATCH_SIZE = 100;

export interface InFlightRequest {
  /**
   * Stops the heartbeat and records the request's actual usage.
   *
   * @param call the usage, or undefined if the request was never sent
   */
  end(call: PaidCall | undefined): Promise<void>;
}

/**
 * Registers an LLM request as in flight and starts its heartbeat. Returns without waiting for Redis: if registration
 * fails, the next heartbeat retries it.
 */
export function trackRequest(withRedis: WithRedis, estimate: PaidCall): InFlightRequest {
  const id = randomUUID();
  let unregistered: string | undefined = JSON.stringify(withoutGrants(estimate));
  const beat = async (): Promise<void> => {
    const abandoned = await withRedis((redis) =>
      trackScript.run(redis, redis.keys.inFlightRequests(), {
        id,
        leaseMs: LEASE_MS,
        keepMs: KEEP_MS,
        estimate: unregistered,
      }),
    );
    unregistered = undefined;
    if (abandoned !== 0) bookAbandonedRequests(withRedis).catch(() => undefined);
  };
  let lastBeat = beat().catch(() => undefined);
  const timer = setInterval(() => {
    lastBeat = beat().catch(() => undefined);
  }, HEARTBEAT_MS).unref();
  return {
    async end(call) {
      clearInterval(timer);
      // Let the last heartbeat finish before removing the request's in-flight entry from Redis. A late heartbeat would
      // recreate the entry, and the request would later be charged a second time as abandoned.
      await lastBeat;
      const mayBeBooked = call
        ? await recordTracked(withRedis, call, { id })
        : await persist(withRedis, (redis) => recordNotSent(redis, estimate, id));
      if (mayBeBooked) await recordTracked(withRedis, estimate, { id, step: 'revoke' });
    },
  };
}

/**
 * Records the estimated costs of requests whose process has died. Safe to run in several processes at once.
 *
 * @throws UnavailableError
 */
export async function bookAbandonedRequests(withRedis: WithRedis): Promise<void> {
  for (;;) {
    const claimed = await withRedis((redis) =>
      claimScript.run(redis, redis.keys.inFlightRequests(), { max: BATCH_SIZE }),
    );
    if (claimed.length === 0) return;
    await Promise.all(
      claimed.map(([id, estimate]) =>
        recordTracked(withRedis, JSON.parse(estimate) as PaidCall, { id, step: 'book' }),
      ),
    );
  }
}

const IN_FLIGHT_KEYS = { inFlight: lua.key, estimates: lua.key };

const trackScript = luaScript(__dirname, 'trackRequest', {
  keys: IN_FLIGHT_KEYS,
  args: {
    id: lua.text,
    leaseMs: lua.number,
    keepMs: lua.numeral,
    estimate: lua.optional(lua.text),
  },
  reply: lua.reply<number>(),
});

const claimScript = luaScript(__dirname, 'claimAbandoned', {
  keys: IN_FLIGHT_KEYS,
  args: { max: lua.numeral },
  reply: lua.reply<[id: string, estimate: string][]>(),
});
