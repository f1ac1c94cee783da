import { randomUUID } from 'node:crypto';

import type { WithRedis } from '../redis/client';
import { luaScript, pairsOf } from '../redis/script';
import {
  KEEP_MS,
  type PaidCall,
  persist,
  recordNotSent,
  recordTracked,
  withoutGrants,
} from './recordCosts';

/*
 * A provider may bill a request whose process dies before the response arrives. So each request is stored with an
 * estimate while it is in flight, and its process sends heartbeats. When they stop, the request is abandoned: the next
 * process that notices books the estimate. If the first process was only cut off from Redis, it later books the real
 * usage and revokes the estimate.
 */

/**
 * How long a heartbeat lasts, ms. No longer than the 20 s that a budget reservation lasts at least after a crash;
 * otherwise the money would be neither reserved nor spent for a moment.
 */
const LEASE_MS = 20_000;
const HEARTBEAT_MS = 5000;
/** Abandoned requests that are booked at once. */
const BATCH_SIZE = 100;

export interface InFlightRequest {
  /** @param call what the request used; undefined if it was not sent after all */
  end(call: PaidCall | undefined): Promise<void>;
}

/** Does not delay the request: while Redis is unavailable, each heartbeat tries to register it again. */
export function trackRequest(withRedis: WithRedis, estimate: PaidCall): InFlightRequest {
  const id = randomUUID();
  let unregistered = JSON.stringify(withoutGrants(estimate));
  const beat = async (): Promise<void> => {
    const abandoned = await withRedis((redis) =>
      redis.run(trackScript, redis.keys.inFlightRequests(), [id, LEASE_MS, KEEP_MS, unregistered]),
    );
    unregistered = '';
    if (abandoned !== 0) bookAbandonedRequests(withRedis).catch(() => undefined);
  };
  let lastBeat = beat().catch(() => undefined);
  const timer = setInterval(() => {
    lastBeat = beat().catch(() => undefined);
  }, HEARTBEAT_MS).unref();
  return {
    async end(call) {
      clearInterval(timer);
      // A registration that arrived after the end would be booked as abandoned.
      await lastBeat;
      const mayBeBooked = call
        ? await recordTracked(withRedis, call, { id })
        : await persist(withRedis, (redis) => recordNotSent(redis, estimate, id));
      if (mayBeBooked) await recordTracked(withRedis, estimate, { id, step: 'revoke' });
    },
  };
}

/**
 * Books the estimates of requests whose process has died. Safe to run in several processes at once.
 *
 * @throws UnavailableError
 */
export async function bookAbandonedRequests(withRedis: WithRedis): Promise<void> {
  for (;;) {
    const reply = await withRedis((redis) =>
      redis.run(claimScript, redis.keys.inFlightRequests(), [BATCH_SIZE]),
    );
    const claimed = pairsOf(reply as string[]);
    if (claimed.length === 0) return;
    await Promise.all(
      claimed.map(([id, estimate]) =>
        recordTracked(withRedis, JSON.parse(estimate) as PaidCall, { id, step: 'book' }),
      ),
    );
  }
}

const trackScript = luaScript(__dirname, 'trackRequest');
const claimScript = luaScript(__dirname, 'claimAbandoned');
