import { type AskOptions, askSchema } from '../../../src/base/domain/rateLimits';
import type { ProviderLimits } from '../../../src/base/domain/reportedLimits';
import type { RateLimits } from '../../../src/llm/rateLimiter/rateLimits';
import { reservationOf, type Reservation } from '../../../src/llm/rateLimiter/reservation';
import { pauseAfter } from '../../../src/llm/rateLimiter/waitForCapacity';
import { longTailed, type CallLength, type Seen } from '../../support/llm/llmCalls';
import { seededChance } from '../../support/llm/provider/chance';
import type { Limits } from '../../support/llm/provider/limits';
import type { SimulatedTime } from '../../support/time/simulatedTime';

/** Schedules `act` to run after `ms` of simulated time. */
export type After = (ms: number, act: () => Promise<void> | void) => void;

export interface Traffic {
  readonly ask: (id: string, length: CallLength) => AskOptions;
  readonly callers: number;
  readonly forMs: number;
  /** Maximum one-way network latency to the provider, in ms. */
  readonly wayMs?: number;
  readonly retryAfter?: boolean;
  /** The `max_tokens` that requests send, if any. */
  readonly maxOutput?: number | undefined;
  /** Whether responses report the provider's limits, as rate limit headers do. */
  readonly saysLimits?: boolean;
  readonly length?: (chance: () => number) => CallLength;
  /** Schedules additional events during the simulation. */
  readonly meanwhile?: (after: After, chance: () => number) => void;
  readonly seed?: number;
}

/**
 * Runs a deterministic discrete-event simulation of callers that share one rate limit and one provider. Each caller
 * loops: it reserves capacity, sends a request, and reports the usage. Rejected requests are retried. Each entry of
 * `rateLimits` represents one process.
 *
 * @returns the requests in the order in which they reached the provider
 */
export async function runTraffic(
  time: SimulatedTime,
  provider: Limits,
  rateLimits: readonly RateLimits[],
  rateLimit: string,
  traffic: Traffic,
): Promise<Seen[]> {
  const seen: Seen[] = [];
  const seeded = seededChance(traffic.seed ?? 7);
  let drawn = 0;
  const chance = () => seeded(drawn++);
  const end = time.now + traffic.forMs;
  const agenda: { at: number; act: () => Promise<void> | void }[] = [];
  const after: After = (ms, act) => {
    const entry = { at: time.now + ms, act };
    let [low, high] = [0, agenda.length];
    while (low < high) {
      const middle = (low + high) >> 1;
      if ((agenda[middle] as typeof entry).at <= entry.at) low = middle + 1;
      else high = middle;
    }
    agenda.splice(low, 0, entry);
  };
  const { wayMs = 50, length = longTailed, retryAfter = true, saysLimits = false } = traffic;

  /** One wait queue per process. Only the request at its head polls the rate limit, as in waitForCapacity.ts. */
  const waiting = rateLimits.map((): (() => Promise<void> | void)[] => []);
  const begin = (caller: number, call: number, size = length(chance)) => {
    const own = rateLimits[caller % rateLimits.length] as RateLimits;
    const line = waiting[caller % rateLimits.length] as (typeof waiting)[number];
    const id = `${caller}.${call}`;
    const asked = askSchema.parse(traffic.ask(id, size));
    const asks = async () => {
      const result = await own.reserve(rateLimit, { ...asked, behind: line.length - 1 });
      if (result.kind === 'oversized' || result.kind === 'unknown') throw new Error(result.kind);
      if (result.kind !== 'granted') return after(pauseAfter(result, chance()), asks);
      line.shift();
      if (line[0]) after(0, line[0]);
      const held = reservationOf(rateLimit, asked, result.reserved);
      after(chance() * wayMs, () => arrive(held));
    };
    const arrive = (held: Reservation) => {
      const { takesMs, input, output } = size;
      const arriving = { input, output, maxOutput: traffic.maxOutput };
      const { refused, limits } = provider.arrive(arriving);
      const said: { provider?: ProviderLimits } = saysLimits ? { provider: limits } : {};
      const arrived = time.now;
      if (refused) {
        seen.push({ arrived, ended: arrived, tokens: 0, rejected: true });
        return after(chance() * wayMs, async () => {
          await own.block(rateLimit, retryAfter ? refused.retryAfterMs : undefined, id);
          const usage = { input: 0, output: 0, ok: false, refused: true, ...said };
          await own.reconcile(held, usage);
          begin(caller, call + 1, size);
        });
      }
      seen.push({ arrived, ended: arrived + takesMs, tokens: input + output, rejected: false });
      for (let ms = 10_000; ms < takesMs; ms += 10_000) {
        after(ms, async () => {
          await own.extend(rateLimit, [held]);
        });
      }
      after(takesMs, () => {
        provider.end(arriving);
        after(chance() * wayMs, async () => {
          await own.reconcile(held, { input, output, ...said });
          begin(caller, call + 1);
        });
      });
    };
    line.push(asks);
    if (line.length === 1) after(0, asks);
  };
  for (let caller = 0; caller < traffic.callers; caller++) begin(caller, 0);
  traffic.meanwhile?.(after, chance);
  for (let entry = agenda.shift(); entry && entry.at <= end; entry = agenda.shift()) {
    time.now = entry.at;
    await entry.act();
  }
  return seen;
}
