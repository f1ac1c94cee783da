import { setNewest } from '../../base/core/maps';
import type { HostSlots, Pressure } from '../../base/domain/bottleneck';
import type { RedisClient, WithRedis } from '../../base/redis/client';

/*
 * What executions tell the trigger about the number of tasks that can run at once. They may run in other processes, so
 * the signals pass through a hash in Redis, which the trigger empties. Its fields are `slots`, `uses:<rate limit>`, and
 * `<kind of pressure>:<name>` with a count. A signal only tunes the prefetch, so a lost one does no harm.
 */

export type Signal =
  | { readonly kind: 'slots'; readonly slots: HostSlots }
  /** An LLM request uses the rate limit with this name. */
  | { readonly kind: 'uses'; readonly name: string }
  | Pressure;

export interface Signals {
  readonly slots?: HostSlots | undefined;
  readonly rateLimits: readonly string[];
  readonly pressures: readonly (Pressure & { readonly count: number })[];
}

/** How often a process repeats a signal. Only refusals are counted one by one. */
const REPEAT_MS = 2000;
const KEEP_MS = 60_000;
const MAX_REMEMBERED = 1000;

const sentAt = new Map<string, number>();

/** Sends a signal in the background. */
export function sendSignal(withRedis: WithRedis, queueId: string, signal: Signal): void {
  const field = signal.kind === 'slots' ? 'slots' : `${signal.kind}:${signal.name ?? ''}`;
  const [id, now] = [`${queueId}\n${field}`, performance.now()];
  if (signal.kind !== 'refusals' && now - (sentAt.get(id) ?? -Infinity) < REPEAT_MS) return;
  setNewest(sentAt, id, now, MAX_REMEMBERED);
  withRedis((redis) =>
    redis.ask((client) => {
      const [key, all] = [redis.keys.signals(queueId), client.multi()];
      if (signal.kind === 'slots') all.hset(key, field, JSON.stringify(signal.slots));
      else all.hincrby(key, field, 1);
      return all.pexpire(key, KEEP_MS).exec();
    }),
  ).catch(() => undefined);
}

/** Returns and deletes the signals since the last call. With several triggers, each signal reaches only one. */
export async function takeSignals(redis: RedisClient, queueId: string): Promise<Signals> {
  const key = redis.keys.signals(queueId);
  const replies = await redis.ask((client) => client.multi().hgetall(key).del(key).exec());
  const { slots, ...counts } = (replies?.[0]?.[1] ?? {}) as Record<string, string>;
  const all = Object.entries(counts).map(([field, count]) => {
    const [kind, ...name] = field.split(':') as ['uses' | Pressure['kind'], ...string[]];
    return { kind, name: name.join(':'), count: Number(count) };
  });
  return {
    slots: slots === undefined ? undefined : (JSON.parse(slots) as HostSlots),
    rateLimits: all.flatMap(({ kind, name }) => (kind === 'uses' ? name : [])),
    pressures: all.flatMap(({ kind, ...rest }) => (kind === 'uses' ? [] : { kind, ...rest })),
  };
}
