import * as fc from 'fast-check';

import type { RateLimits } from '../../../src/llm/rateLimiter/rateLimits';
import { reservationOf, type Reservation } from '../../../src/llm/rateLimiter/reservation';
import {
  askSchema,
  type Amount,
  type Ask,
  type RateLimitOptions,
} from '../../../src/base/domain/rateLimits';
import { modelRuns, SEED } from '../../support/jest/seed';
import { SimulatedTime } from '../../support/time/simulatedTime';
import { OwnersScenario, ownerSteps } from './ownersModel';

/**
 * Model-based test of the rate limiter. Several simulated processes perform random operations. The test logs every
 * granted request, and uses that log to check two invariants:
 * - In any 60 s window, neither requests nor tokens (reserved minus released) exceed the limit.
 * - A request that fits within the limits is granted.
 *
 * The cases are deterministic by default. `MODEL_RUNS=5000` runs that many with a new seed, and `MODEL_SEED` reproduces
 * a run.
 */
const RUNS = modelRuns(60);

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
  /** The time since the previous step, in ms. */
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
  /**
   * When the reservation's lease expires, in ms. Unless it is extended or settled first, its tokens count as used at
   * that time.
   */
  leaseEnd: number;
  ended?: number;
  used: { input: number; output: number };
}

type Limits = NonNullable<RateLimitOptions['minute']>;
type Tokens = Pick<Amount, 'input' | 'output'>;

const MINUTE_MS = 60_000;

/**
 * The reference model. It logs every admitted request, and computes the rate limit's exact remaining capacity from that
 * log.
 */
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

  /** Returns the limits exceeded in the minute up to `now`, each as `name: used of limit`. */
  broken(now: number): string[] {
    return this.over(this.used(now, MINUTE_MS));
  }

  /** Returns whether `asked` fits within the limits, using a window of one minute plus `guardMs` plus `longerMs`. */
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

  /** Returns the highest number of requests granted in any 60 s window. */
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

/** One test case: several simulated processes that share a rate limit, checked against an `ExactLog`. */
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
        // The result is `unknown` if the reservation's lease expired more than a minute ago.
        expect(['ended', 'unknown']).toContain(await rateLimits.reconcile(held, usage));
        // Reconciling must be idempotent, as when a Redis reply is lost or another process repeats the call.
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
        // The limiter remembers a request ID for a minute after the request ends. After that, a repeat would count as a
        // new request.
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
      // The limiter may make a request wait only if the reference model agrees that it would exceed a limit. The
      // model's window is 250 ms longer, as a tolerance.
      expect({ result: result.kind, fits }).toEqual({ result: 'wait', fits: false });
      // Remove the request from the wait queue, because it will not poll again and would block later requests.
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

test(`requests and tokens never exceed the limit in any 60 s, and free capacity is granted (${RUNS} cases, seed ${SEED})`, async () => {
  let granted = 0;
  await fc.assert(
    fc.property(limits, steps, async (given, all) => {
      const scenario = await Scenario.of(given);
      for (const [index, step] of all.entries()) await scenario.step(step, index);
      expect(scenario.log.maxRequests()).toBeLessThanOrEqual(given.minute?.requests as number);
      granted += scenario.granted;
    }),
    { numRuns: RUNS },
  );
  expect(granted).toBeGreaterThan(100);
});

test(`the limits that were set last apply, and end with their owner (${RUNS} cases, seed ${SEED})`, async () => {
  await fc.assert(
    fc.property(ownerSteps, (all) => new OwnersScenario(time).run(all)),
    { numRuns: RUNS },
  );
});
