import * as fc from 'fast-check';

import { rateLimitSchema } from '../../../src/base/domain/rateLimits';
import { type ModelOwner, NO_LIMITS } from '../../../src/llm/rateLimiter/limitOwners';
import type { RateLimits } from '../../../src/llm/rateLimiter/rateLimits';
import type { SimulatedTime } from '../../support/time/simulatedTime';

/* The reference model for who owns a rate limit's limits. A set of limits is represented by its requests per day. */

const MINUTE_MS = 60_000;
const KEEP_MS = 60 * MINUTE_MS;
const PROCESSES = 3;

const perDay = fc.constantFrom(1000, 2000, 3000);
const common = { process: fc.nat(PROCESSES - 1), rateLimit: fc.nat(1) };
const kind = <Kind extends string>(...kinds: Kind[]) => fc.constantFrom(...kinds);

const step = fc.oneof(
  {
    weight: 8,
    arbitrary: fc.record({
      ...common,
      kind: kind('request'),
      node: fc.constantFrom('a', 'b', 'test of a'),
      setup: fc.constantFrom('first', 'first', 'first', 'edited'),
      perDay: fc.option(perDay, { nil: undefined, freq: 3 }),
    }),
  },
  {
    weight: 3,
    arbitrary: fc.record({ ...common, kind: kind('update', 'update in 1.2.0'), perDay }),
  },
  {
    weight: 2,
    arbitrary: fc.record({
      ...common,
      kind: kind('remove', 'clear', 'clear in 1.2.0', 'restart', 'idle', 'idle'),
    }),
  },
);
export const ownerSteps = fc.array(step, { minLength: 10, maxLength: 40, size: 'max' });
type Step = typeof step extends fc.Arbitrary<infer Value> ? Value : never;

interface Entry {
  readonly perDay: number;
  /** A model node, `update` for Create or Update, or undefined for limits without an owner. */
  readonly by: string | undefined;
  setup?: string;
  endsAt?: number;
}

const limitsOf = (requests: number) => rateLimitSchema.parse({ day: { requests }, calls: 1000 });
let cases = 0;

/** One test case: nodes, operators and a process of release 1.2.0 that change the limits of two rate limits. */
export class OwnersScenario {
  private readonly id = `owners ${(cases += 1)}`;
  private readonly processes: RateLimits[];
  /** For each rate limit, the limits in the order in which they were set. */
  private entries: Entry[][] = [[], []];
  /** The setup with which each node last ran in each process. */
  private readonly lastSetups = new Map<string, string>();
  private requests = 0;

  constructor(private readonly time: SimulatedTime) {
    // Each script runs twice, as after a lost reply.
    this.processes = Array.from({ length: PROCESSES }, (_, at) =>
      time.rateLimits(at === 0 ? 2 : 1),
    );
  }

  async run(steps: readonly Step[]): Promise<void> {
    const observer = this.time.rateLimits();
    for (const at of [0, 1]) await observer.create(this.nameOf(at), {}, { ifThere: 'keep' });
    for (const each of steps) {
      this.time.now += each.kind === 'idle' ? 45 * MINUTE_MS : MINUTE_MS;
      // Release 1.2.0 does not remove limits that have ended, so they are still stored when it writes.
      if (each.kind !== 'update in 1.2.0') this.dropEnded();
      await this.step(each);
      this.dropEnded();
      for (const [at, entries] of this.entries.entries()) {
        const state = await observer.state(this.nameOf(at));
        const owners = await observer.owners(this.nameOf(at));
        expect(state?.limits.day.requests).toBe(entries.at(-1)?.perDay);
        expect(owners.map(({ limits, owner }) => [limits.day.requests, owner?.node])).toEqual(
          entries.map((entry) => [entry.perDay, entry.by]),
        );
      }
    }
  }

  private async step(each: Step): Promise<void> {
    const { process, rateLimit: at } = each;
    const [rateLimits, name] = [this.processes[process] as RateLimits, this.nameOf(at)];
    switch (each.kind) {
      case 'request':
        return await this.request(rateLimits, each);
      case 'update': {
        const owner = { via: 'create_or_update', workflow: { name: 'w' }, node: 'update' } as const;
        await rateLimits.create(name, limitsOf(each.perDay), { ifThere: 'update', owner });
        return this.set(at, { perDay: each.perDay, by: 'update' }, ({ setup }) => !setup);
      }
      case 'update in 1.2.0':
        await this.writeAsBefore(name, JSON.stringify(limitsOf(each.perDay)));
        if (this.entries[at]?.at(-1)?.perDay === each.perDay) return;
        return this.set(at, { perDay: each.perDay, by: undefined }, ({ by }) => by !== 'update');
      case 'remove':
        await rateLimits.removeLimits(name);
        return this.drop(() => true, at);
      case 'clear':
        await rateLimits.create(name, {}, { ifThere: 'update' });
        return this.drop(() => true, at);
      case 'clear in 1.2.0':
        await this.writeAsBefore(name, NO_LIMITS);
        return this.drop(() => true, at);
      case 'restart':
        this.processes[process] = this.time.rateLimits();
        for (const key of this.lastSetups.keys()) {
          if (key.startsWith(`${process} `)) this.lastSetups.delete(key);
        }
        return;
      case 'idle':
        return;
    }
  }

  private async request(rateLimits: RateLimits, each: Extract<Step, { kind: 'request' }>) {
    const { process, rateLimit: at, node, setup, perDay: limit } = each;
    const isTest = node.startsWith('test');
    const model = { id: `${this.id} ${node}`, setup, isTest, keepMs: KEEP_MS };
    const owner: ModelOwner = { via: 'model', workflow: { name: 'w' }, node, model };
    const [name, id] = [this.nameOf(at), `call ${(this.requests += 1)}`];
    await rateLimits.declare(name, limit ? limitsOf(limit) : undefined, owner);
    await rateLimits.reserve(name, { id });
    await rateLimits.release(name, id);

    if (this.lastSetups.get(`${process} ${node}`) !== setup) {
      this.lastSetups.set(`${process} ${node}`, setup);
      this.drop((entry) => entry.by === node && entry.setup !== setup, 1 - at);
    }
    if (!limit) return this.drop(({ by }) => by === node, at);
    const running = { setup, endsAt: this.time.now + KEEP_MS };
    const same = this.entries[at]?.find((entry) => entry.by === node && entry.perDay === limit);
    if (same) return void Object.assign(same, running);
    const isTakenOver = (entry: Entry) => !isTest && !entry.by && entry.perDay === limit;
    this.set(
      at,
      { perDay: limit, by: node, ...running },
      (old) => old.by === node || isTakenOver(old),
    );
  }

  /** Stores limits as release 1.2.0 does, which knows no owners. */
  private async writeAsBefore(name: string, limits: string): Promise<void> {
    const { keys, client } = this.time.redis;
    await client.hset(keys.rateLimitKeys(name).limiter, 'limits', limits);
  }

  private set(at: number, entry: Entry, replaces: (old: Entry) => boolean): void {
    this.drop(replaces, at);
    this.entries[at]?.push(entry);
  }

  private dropEnded(): void {
    this.drop(({ endsAt = Infinity }) => endsAt <= this.time.now);
  }

  /** Removes the matching entries from one rate limit, or from both. */
  private drop(matches: (entry: Entry) => boolean, only?: number): void {
    this.entries = this.entries.map((entries, at) =>
      entries.filter((entry) => !(matches(entry) && (only ?? at) === at)),
    );
  }

  private nameOf(at: number): string {
    return `${this.id}/${at}`;
  }
}
