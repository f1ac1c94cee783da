import type {
  LimitedAmount,
  ProviderLimit,
  ProviderLimits,
} from '../../../src/domain/reportedLimits';
import { CalendarMinute, type Meter, type Shortage, SlidingMinute, TokenBucket } from './meter';
import type { Usage } from './reply';

/** What is charged when a call arrives. `needed` must be available, which can be more than is charged. */
interface Price {
  readonly needed: number;
  readonly charged: number;
}

/** A call with the length of its answer, which the provider does not know before its end. */
export interface ArrivingCall extends Usage {
  /** The most that the answer may have, as the caller says. */
  readonly maxOutput?: number | undefined;
}

type Prices = Readonly<Partial<Record<LimitedAmount, Price>>>;

interface Counting extends Pick<ProviderLimits, 'refill' | 'counts'> {
  /** The amounts that have a limit, and the price of a call. */
  readonly prices: (call: ArrivingCall) => Prices;
  readonly meter: (now: () => number, limit: number, options: CountingOptions) => Meter;
  /** Remaining tokens are rounded to a multiple of this. */
  readonly tokenStep?: number;
  /** Each of these times has its part of the requests of a minute, ms. Answers are about the last one. */
  readonly requestsEvery?: readonly number[];
}

const all = (amount: number): Price => ({ needed: amount, charged: amount });
/** Anything that is left is enough, because the real amount is known later. */
const LATER: Price = { needed: 1, charged: 0 };
const maximum = ({ input, maxOutput = 0 }: ArrivingCall): Prices => ({
  requests: all(1),
  total: all(input + maxOutput),
});
const bucket: Counting['meter'] = (now, limit, options) =>
  new TokenBucket(now, limit, options.bucket);

/**
 * How providers count.
 *
 * - `openai`: buckets. Prompt and maximum length are taken on arrival, and set to the real usage at the end
 * - `anthropic`: buckets for prompts and answers. An answer is taken while it is produced
 * - `azure`: a counter of tokens that is set to 0 each minute. Prompt and maximum length are taken on arrival, and stay.
 *   Requests are counted each second and each ten seconds
 * - `xai`: as `openai`, but requests are counted each second
 * - `sliding`: any 60 s. Requests count when they arrive, tokens when the answer ends
 */
const COUNTING = {
  openai: { refill: 'continuous', counts: 'refunded', prices: maximum, meter: bucket },
  anthropic: {
    refill: 'continuous',
    counts: 'produced',
    prices: ({ input }) => ({ requests: all(1), input: all(input), output: LATER }),
    meter: bucket,
    tokenStep: 1000,
  },
  azure: {
    refill: 'minute',
    counts: 'kept',
    prices: maximum,
    meter: (now, limit) => new CalendarMinute(now, limit),
    requestsEvery: [1000, 10_000],
  },
  xai: {
    refill: 'continuous',
    counts: 'refunded',
    prices: maximum,
    meter: bucket,
    requestsEvery: [1000],
  },
  sliding: {
    refill: 'continuous',
    counts: 'produced',
    prices: () => ({ requests: all(1), total: LATER }),
    meter: (now, limit) => new SlidingMinute(now, limit),
  },
} satisfies Record<string, Counting>;

export type CountsAs = keyof typeof COUNTING;

/** Absent amounts have no limit. */
export interface LimitOptions {
  readonly requestsPerMinute?: number | undefined;
  /** Prompts and answers each have this limit where they count apart. */
  readonly tokensPerMinute?: number | undefined;
  readonly concurrentLimit?: number | undefined;
}

export interface CountingOptions {
  readonly countsAs: CountsAs;
  /** Share of the limit that a bucket holds, above 0 to 1; 1 by default. */
  readonly bucket?: number | undefined;
  /** How fast answers are produced. Without it an answer counts at its end. */
  readonly tokensPerSecond?: number | undefined;
}

export interface Refused extends Shortage {
  readonly by: LimitedAmount | 'calls';
  readonly limit: number;
  readonly requested: number;
}

export interface Arrival {
  /** Undefined when the call is accepted. */
  readonly refused?: Refused;
  /** What the answer says about the limits. */
  readonly limits: ProviderLimits;
}

/** A limit that no test reaches, so that usage is counted before there is a limit. */
const NO_LIMIT = 1e12;

/** The limits of one key, counted as a provider counts them. */
export class Limits {
  private readonly counting: Counting;
  private readonly meters = new Map<LimitedAmount, Meter>();
  private readonly requests: readonly CalendarMinute[];
  private readonly running = new Map<
    ArrivingCall,
    { readonly at: number; readonly charged: Map<LimitedAmount, number> }
  >();
  private tokens = 0;

  /** @param now ms since the epoch */
  constructor(
    private readonly now: () => number,
    private readonly options: CountingOptions,
    private limits: LimitOptions,
  ) {
    this.counting = COUNTING[options.countsAs];
    this.requests = (this.counting.requestsEvery ?? []).map(
      (ms) => new CalendarMinute(now, this.limitOf('requests'), ms),
    );
    for (const amount of Object.keys(this.counting.prices({ input: 0, output: 0 }))) {
      const limited = amount as LimitedAmount;
      this.meters.set(limited, this.counting.meter(now, this.limitOf(limited), options));
    }
  }

  /** Usage so far still counts. */
  setLimits(limits: LimitOptions): void {
    this.limits = limits;
    for (const [amount, meter] of this.meters) meter.setLimit(this.limitOf(amount));
    for (const meter of this.requests) meter.setLimit(this.limitOf('requests'));
  }

  /** An accepted call runs until `end` is called with the same object. */
  arrive(call: ArrivingCall): Arrival {
    this.produce();
    const prices = Object.entries(this.counting.prices(call)) as [LimitedAmount, Price][];
    const refused = this.refuse(prices);
    if (refused) return { refused, limits: this.state() };
    const charged = new Map<LimitedAmount, number>();
    this.running.set(call, { at: this.now(), charged });
    for (const [amount, price] of prices) this.charge(charged, amount, price.charged);
    for (const meter of this.requests) meter.charge(1);
    return { limits: this.state() };
  }

  end(call: ArrivingCall): void {
    this.produce();
    const charged = this.running.get(call)?.charged;
    if (!charged) return;
    this.running.delete(call);
    if (this.counting.counts === 'kept') return;
    const { input, output } = call;
    const used = { requests: 1, input, output, total: input + output };
    for (const amount of this.meters.keys()) this.charge(charged, amount, used[amount]);
  }

  /** Tokens counted so far; only those of answers where they count apart. */
  counted(): number {
    this.produce();
    return this.tokens;
  }

  private refuse(prices: readonly [LimitedAmount, Price][]): Refused | undefined {
    const { concurrentLimit: limit = Infinity } = this.limits;
    const used = this.running.size;
    if (used >= limit) return { by: 'calls', limit, used, requested: 1, retryAfterMs: 1000 };
    for (const meter of this.requests) {
      const shortage = meter.shortage(1);
      if (!shortage) continue;
      return { by: 'requests', limit: this.limitOf('requests'), requested: 1, ...shortage };
    }
    for (const [amount, { needed }] of prices) {
      const shortage = this.meters.get(amount)?.shortage(needed);
      if (!shortage) continue;
      return { by: amount, limit: this.limitOf(amount), requested: needed, ...shortage };
    }
    return undefined;
  }

  private state(): ProviderLimits {
    const { refill, counts, tokenStep = 1, requestsEvery = [] } = this.counting;
    const limits: Partial<Record<LimitedAmount, ProviderLimit>> = {};
    for (const [amount, meter] of this.meters) {
      const state = meter.state();
      if (state.limit === NO_LIMIT) continue;
      const step = amount === 'requests' ? 1 : tokenStep;
      limits[amount] = { ...state, remaining: Math.round(state.remaining / step) * step };
    }
    const [meter, everyMs = 0] = [this.requests.at(-1), requestsEvery.at(-1)];
    if (meter && limits.requests) {
      const { limit, remaining } = meter.state();
      limits.requests = { limit, remaining: (remaining * 60_000) / everyMs, evenly: true };
    }
    return { refill, counts, limits };
  }

  /** Counts what running calls have produced until now. */
  private produce(): void {
    const { tokensPerSecond } = this.options;
    const meter = this.meters.get('output');
    if (!meter || tokensPerSecond === undefined) return;
    let more = 0;
    for (const [{ output }, { at, charged }] of this.running) {
      const produced = Math.min(output, ((this.now() - at) / 1000) * tokensPerSecond);
      more += produced - (charged.get('output') ?? 0);
      charged.set('output', produced);
    }
    this.tokens += more;
    meter.charge(more, true);
  }

  /** Charges what is missing until the call has paid `amount` in all. */
  private charge(charged: Map<LimitedAmount, number>, name: LimitedAmount, amount: number): void {
    const more = amount - (charged.get(name) ?? 0);
    if (more === 0) return;
    charged.set(name, amount);
    this.meters.get(name)?.charge(more);
    if (name === 'output' || name === 'total') this.tokens += more;
  }

  private limitOf(amount: LimitedAmount): number {
    const { requestsPerMinute, tokensPerMinute } = this.limits;
    return (amount === 'requests' ? requestsPerMinute : tokensPerMinute) ?? NO_LIMIT;
  }
}
