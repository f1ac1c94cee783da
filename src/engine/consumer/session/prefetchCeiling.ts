import { sum } from '../../../base/core/format';
import type { Strain } from '../../../base/core/strain';
import { withTimeout } from '../../../base/core/timers';
import {
  type Bottleneck,
  type HostBounds,
  type HostSlots,
  MAX_AUTOMATIC_PREFETCH,
  type Pressure,
} from '../../../base/domain/bottleneck';
import type { RunHost } from '../../../base/domain/host';
import type { RateLimitLimits, RateLimitState } from '../../../base/domain/rateLimits';
import type { RateLimits } from '../../../llm/rateLimiter/rateLimits';
import type { Signals } from '../../queues/signals';

/** The first prefetch. It is low so that a full queue does not swamp a small rate limit, or a server that has none. */
export const START = 10;

/** A rate limit counts as in use for this long after its last request has begun. */
const IN_USE_MS = 60_000;
const HOST_LIMIT_MS = 2000;

/**
 * How the ceiling answers each kind of pressure: it falls no lower than `floor`, rises by one every `RISE_MS`, and is
 * lifted after `holdMs` without that pressure. Refusals are held for a minute, because most quotas are per minute. The
 * floor for `cpu` is above 1 because another workflow may be the cause, and that for `budget` because the budget already
 * limits the requests.
 */
const ANSWERS = {
  refusals: { floor: 1, holdMs: 60_000 },
  memory: { floor: 1, holdMs: 20_000 },
  budget: { floor: START, holdMs: 20_000 },
  cpu: { floor: START / 2, holdMs: 4000 },
} as const satisfies Record<Pressure['kind'], object>;
const RISE_MS = 10_000;
const SHRINKAGE = 0.8;

export interface CeilingOptions {
  readonly host: Pick<RunHost, 'remote' | 'readBounds'>;
  readonly rateLimits: Pick<RateLimits, 'state'>;
  /** The rate limit in which the trigger itself reserves capacity for each task. */
  readonly reserves: string | undefined;
  readonly batchSize: number;
  takeSignals(): Promise<Signals>;
  readStrain(): Strain | undefined;
}

/** The prefetch, and the number of deliveries that hold a concurrency slot. */
interface Usage {
  readonly prefetch: number;
  readonly inFlight: number;
}

/** How far an automatic prefetch may grow. Below that, `AutoPrefetch` follows the rate limits. */
export class PrefetchCeiling {
  private bounds: HostBounds = {};
  private workerSlots: HostSlots | undefined;
  /** The rate limits in use, by name. Times are `performance.now()`. */
  private readonly inUse = new Map<string, { usedAt: number; hasLimits: boolean }>();
  /** Set while this process is busy. More tasks would then only wait for each other, with more to lose in a crash. */
  private saturation: Bottleneck | undefined;
  private readonly cuts = new Map<Pressure['kind'], Bottleneck & { readonly at: number }>();

  constructor(private readonly options: CeilingOptions) {}

  get rateLimits(): string[] {
    return [...this.inUse.keys()];
  }

  /** The lowest bound. Of equal ones, the first is reported. */
  get current(): Bottleneck {
    const { host, batchSize } = this.options;
    const { overwrites, slots = this.workerSlots } = this.bounds;
    const open = [...this.inUse].find(([, { hasLimits }]) => !hasLimits);
    const all: (Bottleneck | false | undefined)[] = [
      overwrites !== undefined && { kind: 'overwrites', name: overwrites, prefetch: 1 },
      slots
        ? { kind: 'slots', name: slots.setting, prefetch: slots.count * batchSize }
        : host.remote === true && { kind: 'slots', prefetch: START },
      ...[...this.cuts.values()].map(({ at, ...cut }) => ({
        ...cut,
        prefetch: cut.prefetch + Math.floor((performance.now() - at) / RISE_MS),
      })),
      (open !== undefined || this.inUse.size === 0) && {
        kind: 'no_limits',
        name: open?.[0],
        prefetch: START,
      },
      this.saturation,
    ];
    const lowest = all.reduceRight<Bottleneck>(
      (low, one) => (one && one.prefetch <= low.prefetch ? one : low),
      { kind: 'maximum', prefetch: MAX_AUTOMATIC_PREFETCH },
    );
    return { ...lowest, prefetch: Math.max(batchSize, lowest.prefetch) };
  }

  /** Never rejects: if the host does not answer, its last answer stands. */
  async readBounds(): Promise<void> {
    const reading = this.options.host.readBounds?.();
    const late = () => new Error('The host did not answer in time');
    if (reading)
      this.bounds = await withTimeout(HOST_LIMIT_MS, reading, late).catch(() => this.bounds);
  }

  /**
   * Removes each reduction of the ceiling whose cause has been absent for its `holdMs` in `ANSWERS`. Also forgets the
   * rate limits that are no longer in use.
   */
  expire({ inFlight }: Pick<Usage, 'inFlight'>): void {
    const now = performance.now();
    if (inFlight === 0) this.saturation = undefined;
    for (const [kind, { at }] of this.cuts)
      if (now - at >= ANSWERS[kind].holdMs) this.cuts.delete(kind);
    const old = [...this.inUse].filter(([, { usedAt }]) => now - usedAt > IN_USE_MS);
    // If tasks run but no request has begun, they may all be waiting for slow responses.
    if (inFlight > 0 && old.length === this.inUse.size) return;
    for (const [name] of old) this.inUse.delete(name);
  }

  /** @throws if Redis is unavailable */
  async readSignals(usage: Usage): Promise<void> {
    const { options } = this;
    const { slots, rateLimits, pressures } = await options.takeSignals();
    this.workerSlots = slots ?? this.workerSlots;
    const refusals = pressures.filter(({ kind }) => kind === 'refusals');
    const strain = options.readStrain();
    this.saturation =
      strain === 'busy' ? { kind: 'cpu', prefetch: Math.max(START, usage.prefetch) } : undefined;
    const count = sum(refusals.map((one) => one.count));
    // Each refusal costs one task. A stray one then changes little, and a flood halves the number.
    if (refusals[0]) this.cut(refusals[0], Math.max(usage.prefetch - count, usage.prefetch / 2));
    // The last cut has had no effect while more tasks run than it allows.
    const share = usage.inFlight > usage.prefetch ? 1 : SHRINKAGE;
    const own = strain && strain !== 'busy' ? [{ kind: strain }] : [];
    for (const pressure of [...pressures, ...own])
      if (pressure.kind !== 'refusals') this.cut(pressure, usage.prefetch * share);
    await this.noteUse([...rateLimits, ...(options.reserves ? [options.reserves] : [])]);
  }

  private cut({ kind, name }: Pressure, to: number): void {
    const prefetch = Math.max(ANSWERS[kind].floor, Math.floor(to));
    this.cuts.set(kind, { kind, name: name || undefined, prefetch, at: performance.now() });
  }

  private async noteUse(names: readonly string[]): Promise<void> {
    for (const name of names) {
      const hasLimits = this.inUse.get(name)?.hasLimits ?? false;
      this.inUse.set(name, { usedAt: performance.now(), hasLimits });
    }
    for (const [name, use] of this.inUse) {
      use.hasLimits ||= boundsTheRate(await this.options.rateLimits.state(name));
      if (!use.hasLimits) return;
    }
  }
}

/** Whether a rate limit would hold back a flood of requests. A limit per day would not. */
function boundsTheRate(state: RateLimitState<RateLimitLimits> | undefined): boolean {
  const { provider = {}, limits } = state ?? {};
  const all = [...Object.values(provider), ...Object.values(limits?.minute ?? {}), limits?.calls];
  return all.some((limit) => limit !== undefined);
}
