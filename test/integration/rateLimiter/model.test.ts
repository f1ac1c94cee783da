import fc from 'fast-check';

import type { RateLimits } from '../../../src/rateLimiter/rateLimits';
import { reservationOf, type Reservation } from '../../../src/rateLimiter/reservation';
import {
  askSchema,
  type Amount,
  type Ask,
  type RateLimitOptions,
} from '../../../src/domain/rateLimits';
import { SimulatedTime } from '../../support/simulatedTime';

/**
 * Random calls of several processes against the promise of a rate limit: in no 60 s do requests, or reserved tokens
 * without those that were given back, exceed the limit. Without variables the cases are always the same.
 * `MODEL_RUNS=5000` runs so many others, and `MODEL_SEED` repeats them.
 */
const { MODEL_RUNS, MODEL_SEED } = process.env;
const RUNS = Number(MODEL_RUNS ?? 60);
const SEED = Number(MODEL_SEED ?? (MODEL_RUNS ? Date.now() % 2 ** 31 : 1));

jest.setTimeout(120_000 + RUNS * 500);

let time: SimulatedTime;
beforeAll(async () => {
  time = await SimulatedTime.open();
});
afterAll(async () => {
  await time.close();
});

const PROCESSES = 8;
const LEASE_MS = 20_000;

type Act =
  | {
      readonly kind: 'ask';
      readonly input: number;
      readonly output: number;
      readonly requests: number;
    }
  | { readonly kind: 'end'; readonly which: number; readonly used: number; readonly more: number }
  | { readonly kind: 'release' | 'repeat' | 'vanish' | 'extend'; readonly which: number };

interface Step {
  readonly process: number;
  /** ms since the step before. */
  readonly after: number;
  readonly act: Act;
}

const which = fc.nat(50);
const act: fc.Arbitrary<Act> = fc.oneof(
  {
    weight: 6,
    arbitrary: fc.record({
      kind: fc.constant('ask' as const),
      input: fc.nat(300),
      output: fc.nat(700),
      requests: fc.integer({ min: 1, max: 3 }),
    }),
  },
  {
    weight: 4,
    arbitrary: fc.record({
      kind: fc.constant('end' as const),
      which,
      used: fc.nat(100),
      more: fc.oneof({ weight: 4, arbitrary: fc.constant(0) }, fc.nat(600)),
    }),
  },
  fc.record({ kind: fc.constantFrom('release', 'repeat', 'vanish', 'extend'), which }),
);

const steps = fc.array(
  fc.record({
    process: fc.nat(PROCESSES - 1),
    after: fc.oneof(
      { weight: 6, arbitrary: fc.nat(500) },
      { weight: 3, arbitrary: fc.nat(8000) },
      { weight: 1, arbitrary: fc.integer({ min: 55_000, max: 70_000 }) },
    ),
    act,
  }),
  { minLength: 20, maxLength: 80, size: 'max' },
);

interface Logged extends Amount {
  readonly at: number;
  /** Of its lease; what is not extended or ended by then counts as used at that moment. */
  leaseEnd: number;
  ended?: number;
  used: { input: number; output: number };
}

type Limits = NonNullable<RateLimitOptions['minute']>;
type Tokens = Pick<Amount, 'input' | 'output'>;

const MINUTE_MS = 60_000;

/** A list of all grants, which says exactly what a rate limit may grant. */
class ExactLog {
  private readonly log = new Map<string, Logged>();

  constructor(
    private readonly limits: Limits,
    private readonly guardMs: number,
  ) {}

  grant(id: string, at: number, reserved: Amount, leaseMs: number): void {
    const { input, output } = reserved;
    this.log.set(id, { ...reserved, at, leaseEnd: at + leaseMs, used: { input, output } });
  }

  end(id: string, at: number, used: Tokens): void {
    const one = this.of(id);
    one.ended = at;
    one.used = used;
  }

  extend(id: string, at: number, leaseMs: number): void {
    this.of(id).leaseEnd = at + leaseMs;
  }

  release(id: string): void {
    this.log.delete(id);
  }

  remembers(id: string, now: number): boolean {
    const { ended, leaseEnd } = this.of(id);
    return (ended ?? leaseEnd) > now - MINUTE_MS;
  }

  /** Limits that are exceeded in the minute that ends now, each with its figures. */
  broken(now: number): string[] {
    return this.over(this.used(now, MINUTE_MS));
  }

  /** Whether there is room, if what was charged stays so much longer than a minute and the guard, ms. */
  fits(now: number, asked: Amount, longerMs: number): boolean {
    const used = this.used(now, MINUTE_MS + this.guardMs + longerMs);
    return (
      this.over({
        requests: used.requests + asked.requests,
        input: used.input + asked.input,
        output: used.output + asked.output,
      }).length === 0
    );
  }

  /** Most requests within any 60 s of all that was granted. */
  maxRequests(): number {
    const all = [...this.log.values()].sort((a, b) => a.at - b.at);
    return Math.max(
      0,
      ...all.map(({ at }) =>
        all
          .filter((one) => one.at > at - MINUTE_MS && one.at <= at)
          .reduce((sum, { requests }) => sum + requests, 0),
      ),
    );
  }

  private used(now: number, windowMs: number): Amount {
    const used = { requests: 0, input: 0, output: 0 };
    for (const one of this.log.values()) {
      if (one.at > now - windowMs) used.requests += one.requests;
      const until = one.ended ?? Math.min(one.leaseEnd, now);
      const isLive = one.ended === undefined && one.leaseEnd > now;
      if (isLive || until > now - windowMs) {
        used.input += one.used.input;
        used.output += one.used.output;
      }
    }
    return used;
  }

  private over(used: Amount): string[] {
    const figures = { ...used, total: used.input + used.output };
    return Object.entries(figures)
      .filter(([name, n]) => n > (this.limits[name as keyof Limits] ?? Infinity))
      .map(([name, n]) => `${name}: ${n} of ${this.limits[name as keyof Limits]}`);
  }

  private of(id: string): Logged {
    const one = this.log.get(id);
    if (!one) throw new Error(`unknown: ${id}`);
    return one;
  }
}

let rateLimit = 0;

/** Processes that share a rate limit, and the log of what it grants. */
class Scenario {
  readonly processes: readonly RateLimits[];
  readonly live: { held: Reservation; ask: Ask }[] = [];
  readonly log: ExactLog;
  readonly name = `model ${rateLimit++}`;
  granted = 0;

  private constructor(readonly limits: RateLimitOptions) {
    this.processes = Array.from({ length: PROCESSES }, () => time.rateLimits());
    this.log = new ExactLog(limits.minute ?? {}, limits.guardMs ?? 2000);
  }

  static async of(limits: RateLimitOptions): Promise<Scenario> {
    const scenario = new Scenario({ ...limits, adaptive: null });
    await scenario
      .rateLimits(0)
      .create(scenario.name, scenario.limits, { ifThere: 'keep', skipWarmUp: true });
    return scenario;
  }

  rateLimits(process: number): RateLimits {
    return this.processes[process] as RateLimits;
  }

  async step({ process, after, act }: Step, index: number): Promise<void> {
    time.now += after;
    const rateLimits = this.rateLimits(process);
    if (act.kind === 'ask') return await this.ask(rateLimits, `call ${index}`, act);
    const one = this.live.length > 0 ? act.which % this.live.length : -1;
    const entry = this.live[one];
    if (!entry) return;
    const { held, ask } = entry;
    switch (act.kind) {
      case 'end': {
        const output = Math.floor((held.reserved.output * act.used) / 100) + act.more;
        this.live.splice(one, 1);
        this.log.end(held.id, time.now, { input: held.reserved.input, output });
        const usage = { input: held.reserved.input, output };
        // Unknown when its lease expired more than a minute ago.
        expect(['ended', 'unknown']).toContain(await rateLimits.reconcile(held, usage));
        // Again, as after a lost answer, and by another process.
        expect(await this.rateLimits(0).reconcile(held, usage)).toBe('already');
        return;
      }
      case 'release':
        this.live.splice(one, 1);
        this.log.release(held.id);
        expect(['ended', 'already']).toContain(await rateLimits.release(this.name, held.id));
        expect(await rateLimits.release(this.name, held.id)).toBe('already');
        return;
      case 'repeat':
        // An id is known for a minute after its end; later it would be another call.
        if (!this.log.remembers(held.id, time.now)) return;
        expect(await rateLimits.reserve(this.name, ask)).toMatchObject({
          kind: 'granted',
          reserved: held.reserved,
        });
        return;
      case 'vanish':
        this.live.splice(one, 1);
        return;
      case 'extend':
        this.log.extend(held.id, time.now, LEASE_MS);
        expect(['extended', 'restored']).toContain((await rateLimits.extend(this.name, [held]))[0]);
        return;
    }
  }

  private async ask(rateLimits: RateLimits, id: string, amount: { input: number; output: number }) {
    const ask = askSchema.parse({ id, leaseMs: LEASE_MS, ...amount });
    const fits = this.log.fits(time.now, ask, 250);
    const result = await rateLimits.reserve(this.name, ask);
    if (result.kind === 'granted') {
      this.log.grant(id, time.now, result.reserved, LEASE_MS);
      this.live.push({ held: reservationOf(this.name, ask, result.reserved), ask });
      this.granted += 1;
      expect(this.log.broken(time.now)).toEqual([]);
    } else {
      // Nothing is refused that the limits allow, except for a quarter of a second.
      expect({ result: result.kind, fits }).toEqual({ result: 'wait', fits: false });
      // It does not ask again, so it must leave the line.
      await rateLimits.release(this.name, id);
    }
  }
}

const limits: fc.Arbitrary<RateLimitOptions> = fc.record({
  minute: fc.record(
    {
      requests: fc.integer({ min: 3, max: 30 }),
      input: fc.integer({ min: 300, max: 3000 }),
      output: fc.integer({ min: 700, max: 7000 }),
      total: fc.integer({ min: 1000, max: 10_000 }),
    },
    { requiredKeys: ['requests'] },
  ),
  guardMs: fc.constantFrom(0, 2000, 5000),
});

test(`in no 60 s do requests or reserved tokens exceed the limit, and free capacity is granted (${RUNS} cases, seed ${SEED})`, async () => {
  let granted = 0;
  await fc.assert(
    fc.asyncProperty(limits, steps, async (given, all) => {
      const scenario = await Scenario.of(given);
      for (const [index, step] of all.entries()) await scenario.step(step, index);
      expect(scenario.log.maxRequests()).toBeLessThanOrEqual(given.minute?.requests as number);
      granted += scenario.granted;
    }),
    { numRuns: RUNS, seed: SEED },
  );
  expect(granted).toBeGreaterThan(100);
});
