import type {
  LimitedAmount,
  ProviderLimit,
  ProviderLimits,
} from '../../../../src/base/domain/reportedLimits';
import { CalendarMinute, type Meter, type Shortage, SlidingMinute, TokenBucket } from './meter';
import type { Usage } from './reply';

/*
 * Models how LLM providers enforce rate limits. On arrival, a request is either rejected at no charge, or accepted and
 * charged an initial amount. It is then in flight until `end`, which corrects the charge to the actual usage, except
 * for Azure. `COUNTING` defines the rules of each provider.
 */

/**
 * The cost of an arriving request against one rate limit. The request is accepted if `needed` units are available, and
 * `charged` units are then deducted.
 */
interface Price {
  readonly needed: number;
  readonly charged: number;
}

/**
 * An incoming request with its actual token usage. The decision to accept it ignores `output`, because a real provider
 * does not know the output length in advance.
 */
export interface ArrivingCall extends Usage {
  /** The request's `max_tokens`. */
  readonly maxOutput?: number | undefined;
}

type Prices = Readonly<Partial<Record<LimitedAmount, Price>>>;

interface Counting extends Pick<ProviderLimits, 'refill' | 'counts'> {
  /** Returns how much an arriving request counts against each of the provider's limits, such as requests and tokens. */
  readonly prices: (call: ArrivingCall) => Prices;
  readonly meter: (now: () => number, limit: number, options: CountingOptions) => Meter;
  /** The remaining tokens in response headers are rounded to a multiple of this value. */
  readonly tokenStep?: number;
  /**
   * Extra, shorter windows for the request limit, in ms. For example, a 10,000 ms window allows a sixth of the
   * per-minute limit. Response headers describe the last window in the list.
   */
  readonly requestsEvery?: readonly number[];
}

const all = (amount: number): Price => ({ needed: amount, charged: amount });
/**
 * The charge on arrival for tokens that the provider counts only later. Nothing is deducted yet, but the request is
 * accepted only if at least one token of the limit is left.
 */
const LATER: Price = { needed: 1, charged: 0 };
const maximum = ({ input, maxOutput = 0 }: ArrivingCall): Prices => ({
  requests: all(1),
  total: all(input + maxOutput),
});
const bucket: Counting['meter'] = (now, limit, options) =>
  new TokenBucket(now, limit, options.bucket);

/**
 * How each provider counts usage against its limits.
 *
 * - `openai`: token buckets. Input plus `max_tokens` is charged on arrival, and corrected to the actual usage at the
 *   end
 * - `anthropic`: separate buckets for input and output tokens. Output is charged as it is generated
 * - `azure`: a token counter that resets every minute. Input plus `max_tokens` is charged on arrival and never
 *   refunded. Requests are also limited per second and per ten seconds
 * - `xai`: like `openai`, but requests are also limited per second
 * - `sliding`: a sliding 60 s window. Requests count on arrival, and tokens when the response ends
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

/** The mock provider's limits. An omitted value means unlimited. */
export interface LimitOptions {
  readonly requestsPerMinute?: number | undefined;
  /** If the provider counts input and output tokens separately, this limit applies to each. */
  readonly tokensPerMinute?: number | undefined;
  readonly concurrentLimit?: number | undefined;
}

export interface CountingOptions {
  readonly countsAs: CountsAs;
  /** Bucket capacity as a fraction of the per-minute limit, in (0, 1]. Default: 1. */
  readonly bucket?: number | undefined;
  /** The speed of output generation. If unset, output tokens are charged when the response ends. */
  readonly tokensPerSecond?: number | undefined;
}

export interface Refused extends Shortage {
  readonly by: LimitedAmount | 'calls';
  readonly limit: number;
  readonly requested: number;
}

export interface Arrival {
  /** Why the request was rejected. Undefined if it was accepted. */
  readonly refused?: Refused;
  /** The state of the limits, as reported in the response headers. */
  readonly limits: ProviderLimits;
}

/** Stands for "unlimited". It is finite so that usage is still tracked, in case a test sets a limit later. */
const NO_LIMIT = 1e12;

/** Enforces the rate limits of one API key. */
export class Limits {
  private readonly counting: Counting;
  private readonly meters = new Map<LimitedAmount, Meter>();
  private readonly requests: readonly CalendarMinute[];
  private readonly running = new Map<
    ArrivingCall,
    { readonly at: number; readonly charged: Map<LimitedAmount, number> }
  >();
  private tokens = 0;

  /** @param now returns the current Unix time in ms */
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

  /** Changes the limits. Earlier usage counts against the new limits. */
  setLimits(limits: LimitOptions): void {
    this.limits = limits;
    for (const [amount, meter] of this.meters) meter.setLimit(this.limitOf(amount));
    for (const meter of this.requests) meter.setLimit(this.limitOf('requests'));
  }

  /** Admits or rejects a request. An admitted request stays in flight until `end` is called with the same object. */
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

  /**
   * Returns the tokens charged so far. If the provider counts input and output separately, returns only the output
   * tokens.
   */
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

  /** Charges the output tokens that in-flight requests have generated so far. */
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

  /** Charges or refunds the difference that brings a request's total charge to `amount`. */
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
