import { EventEmitter, once } from 'node:events';

import {
  askSchema,
  type AskOptions,
  type RateLimitOptions,
} from '../../../../src/base/domain/rateLimits';
import { RateLimits } from '../../../../src/llm/rateLimiter/rateLimits';
import { reportUsage } from '../../../../src/llm/rateLimiter/reportUsage';
import {
  reservationIdOf,
  reservationOf,
  type Reservation,
} from '../../../../src/llm/rateLimiter/reservation';
import { waitForReservation } from '../../../../src/llm/rateLimiter/waitForCapacity';
import { SimulatedTime } from '../../../support/time/simulatedTime';

// The per-minute limits are also tested with random requests, in test/model/rateLimits.

let time: SimulatedTime;
let one: RateLimits;
let other: RateLimits;
beforeEach(async () => {
  time = await SimulatedTime.open();
  [one, other] = [time.rateLimits(), time.rateLimits()];
});
afterEach(() => time.close());

const NAME = 'gpt {large}: main';
const MINUTE_MS = 60_000;

const create = (limits: RateLimitOptions) =>
  one.create(NAME, { adaptive: null, ...limits }, { ifThere: 'update', skipWarmUp: true });

/** Reserves capacity, and throws unless it is granted immediately. */
async function take(rateLimits: RateLimits, ask: AskOptions): Promise<Reservation> {
  const result = await rateLimits.reserve(NAME, ask);
  if (result.kind !== 'granted') throw new Error(JSON.stringify(result));
  return reservationOf(NAME, askSchema.parse(ask), result.reserved);
}

const granted = { kind: 'granted' };
const waits = (constraint: string) => ({ kind: 'wait', constraint });

describe('a reservation', () => {
  test('is charged only once if the same request ID is reserved concurrently', async () => {
    await create({ minute: { requests: 3 } });
    const asks = [one, one, other].map((rateLimits) => rateLimits.reserve(NAME, { id: 'a' }));
    const reserved = { requests: 1, input: 0, output: 0 };
    const result = { kind: 'granted', id: 'a', reserved, waited: false };
    expect(await Promise.all(asks)).toEqual([result, result, result]);
    expect((await one.state(NAME))?.minute.requests).toBe(1);
  });

  test('is told how long to wait when the limit is reached, and is granted after exactly that time', async () => {
    await create({ minute: { requests: 2 } });
    await take(one, { id: 'a' });
    time.now += 10_000;
    await take(one, { id: 'b' });
    const result = await other.reserve(NAME, { id: 'c' });
    if (result.kind !== 'wait') throw new Error(result.kind);
    expect(result.ms).toBeGreaterThan(52_000 - 1);
    expect(result.ms).toBeLessThanOrEqual(52_250);
    time.now += result.ms - 1;
    expect(await other.reserve(NAME, { id: 'c' })).toMatchObject(waits('requests_minute'));
    time.now += 1;
    expect(await other.reserve(NAME, { id: 'c' })).toMatchObject({ ...granted, waited: true });
  });

  test('of a crashed process frees its concurrency slot when its lease expires, and its tokens a minute later', async () => {
    await create({ calls: 1, minute: { total: 1000 } });
    await take(one, { id: 'a', output: 900, leaseMs: 10_000 });
    expect(await other.reserve(NAME, { id: 'b', output: 100 })).toMatchObject(waits('calls'));
    time.now += 10_000;
    await take(other, { id: 'c', output: 100 });
    await other.release(NAME, 'c');
    time.now += 61_999;
    const late = { id: 'd', output: 200 };
    expect(await other.reserve(NAME, late)).toMatchObject(waits('total_minute'));
    time.now += 251;
    await take(other, late);
  });

  test('is kept as long as its lease is extended, and is restored by an extension that arrives after expiry', async () => {
    await create({ minute: { total: 1000 }, calls: 5 });
    const held = await take(one, { id: 'a', output: 900, leaseMs: 10_000 });
    for (let k = 0; k < 9; k++) {
      time.now += 9000;
      expect(await one.extend(NAME, [held])).toEqual(['extended']);
    }
    expect(await one.state(NAME)).toMatchObject({ calls: 1, reserved: { output: 900 } });
    time.now += 11_000;
    expect(await one.state(NAME)).toMatchObject({ calls: 0, minute: { output: 900 } });
    expect(await one.extend(NAME, [held])).toEqual(['restored']);
    expect(await one.state(NAME)).toMatchObject({ calls: 1, minute: { output: 0 } });
    expect(await one.reconcile(held, { output: 10 })).toBe('ended');
    expect(await one.extend(NAME, [held])).toEqual(['ended']);
    expect(await one.state(NAME)).toMatchObject({ calls: 0, minute: { output: 10 } });
  });
});

describe('a rate limit', () => {
  test('enforces a daily limit over a sliding 24-hour window', async () => {
    await create({ day: { requests: 2 } });
    await take(one, { id: 'a' });
    time.now += 12 * 3_600_000;
    await take(one, { id: 'b' });
    expect(await one.reserve(NAME, { id: 'c' })).toMatchObject(waits('requests_day'));
    time.now += 12 * 3_600_000 - 1000;
    expect(await one.reserve(NAME, { id: 'c' })).toMatchObject(waits('requests_day'));
    time.now += 63_000;
    await take(one, { id: 'c' });
  });

  test('lets a tenant exceed its share of the limit only with its first request', async () => {
    await create({ minute: { requests: 10, total: 1000 }, tenantShare: 0.3 });
    await take(one, { id: 'large', tenant: 'a', output: 500 });
    const more = { id: 'more', tenant: 'a', output: 10 };
    expect(await one.reserve(NAME, more)).toMatchObject(waits('tenant_share'));
    // The waiting request of tenant "a" must not hold up tenant "b".
    await take(other, { id: 'b1', tenant: 'b', output: 300 });
    const others = { id: 'b2', tenant: 'b', output: 1 };
    expect(await other.reserve(NAME, others)).toMatchObject(waits('tenant_share'));
  });

  test('does not shorten an active block when another process reports a shorter one', async () => {
    await create({ minute: { requests: 100 } });
    await take(one, { id: 'a' });
    expect(await one.block(NAME, 30_000, 'a')).toBe(30_000);
    await take(time.rateLimits(), { id: 'a' });
    expect(await other.reserve(NAME, { id: 'b' })).toEqual({ kind: 'blocked', ms: 30_000 });
    expect(await other.block(NAME, 5000)).toBe(30_000);
    time.now += 29_000;
    expect(await other.reserve(NAME, { id: 'b' })).toEqual({ kind: 'blocked', ms: 1000 });
    expect(await one.setPaused(NAME, 'unblock')).toBe(true);
    await take(other, { id: 'b' });
  });

  test('is blocked again when the provider rejects a second request from the same task', async () => {
    await create({ minute: { requests: 100 } });
    const task = { queueId: 'q', key: 'a', fence: 1 };
    await take(one, { id: reservationIdOf('q', task) });
    for (const retryAfterMs of [1000, 30_000]) {
      await reportUsage(one, NAME, { kind: 'refused', retryAfterMs }, { task });
      expect((await one.state(NAME))?.blockedMs).toBe(retryAfterMs);
      time.now += retryAfterMs;
    }
  });

  test('doubles its block after each rejection without a Retry-After, and resets the duration after a success', async () => {
    await create({ minute: { requests: 100 } });
    for (const ms of [1000, 2000, 4000]) {
      const id = `for ${ms}`;
      const held = await take(one, { id });
      // Reporting the same rejection twice must not lengthen the block.
      for (let reports = 0; reports < 2; reports += 1) {
        expect(await one.block(NAME, undefined, id)).toBe(ms);
      }
      expect(await one.reconcile(held, { ok: false })).toBe('ended');
      time.now += ms;
    }
    const held = await take(one, { id: 'a success' });
    time.now += 1000;
    await one.reconcile(held);
    await take(one, { id: 'last' });
    expect(await one.block(NAME, undefined, 'last')).toBe(1000);
  });

  test('remembers the reason for an expired block until a request succeeds', async () => {
    await create({ minute: { requests: 100 } });
    await take(one, { id: 'a' });
    await one.block(NAME, 30_000, 'a', { reason: 'no credit' });
    expect(await one.state(NAME)).not.toHaveProperty('lastBlock');
    time.now += 50_000;
    const lastBlock = { reason: 'no credit', endedMs: 20_000 };
    expect(await one.state(NAME)).toMatchObject({ blockedMs: 0, lastBlock });
    await one.reconcile(await take(one, { id: 'b' }));
    expect(await one.state(NAME)).not.toHaveProperty('lastBlock');
  });

  test('ends in the same state if every Redis script runs twice, as it does after a lost reply', async () => {
    const ends = [];
    for (const times of [1, 2]) {
      const rateLimits = time.rateLimits(times);
      const name = `called ${times}`;
      const minute = { requests: 100, input: 10_000 };
      await rateLimits.create(name, { minute }, { ifThere: 'update', skipWarmUp: true });
      const hold = async (id: string) => {
        const ask = { id, requests: 5, input: 500 };
        await rateLimits.reserve(name, ask);
        const reserved = { requests: 5, input: 500, output: 0 };
        return reservationOf(name, askSchema.parse(ask), reserved);
      };
      const run = await hold('run');
      for (const input of [10, 20]) {
        const used = { requests: 1, input };
        expect(await rateLimits.report(name, 'run', `call ${input}`, used)).toBe('noted');
      }
      await rateLimits.extend(name, [run]);
      await rateLimits.reconcile(run);
      await hold('not sent');
      await rateLimits.release(name, 'not sent');
      await rateLimits.reconcile({ ...run, id: 'not reserved' }, { requests: 1, input: 7 });
      await rateLimits.block(name, 1000);
      const [key = ''] = time.redis.keys.rateLimit(name);
      const { since: _since, ...counts } = await time.plain.hash(`${key}:counts`);
      ends.push([await rateLimits.state(name), await time.plain.hash(key), counts]);
    }
    expect(ends[1]).toEqual(ends[0]);
    expect(ends[0]?.[0]).toMatchObject({ minute: { requests: 3, input: 37 }, blockedMs: 1000 });
  });

  test('keeps its recorded usage when its limits are updated', async () => {
    await create({ minute: { requests: 5 } });
    for (const id of ['a', 'b', 'c']) await take(one, { id });
    const limits = { minute: { requests: 3 }, adaptive: null };
    expect(await other.create(NAME, limits, { ifThere: 'keep' })).toEqual({ kind: 'exists' });
    await take(one, { id: 'd' });
    expect(await other.create(NAME, limits, { ifThere: 'update' })).toEqual({ kind: 'updated' });
    expect(await one.reserve(NAME, { id: 'e' })).toMatchObject(waits('requests_minute'));
    expect(await one.names()).toEqual([NAME]);
  });

  test('lets an occasional probe request through during a long block, and ends the block when a probe succeeds', async () => {
    await create({});
    const refuse = async (id: string) => {
      const held = await take(one, { id });
      const reason = 'no credit, key sk-proj-0123456789';
      await one.block(NAME, 24 * 60 * MINUTE_MS, id, { reason });
      await one.reconcile(held, { input: 0, output: 0, ok: false });
    };
    await refuse('first');
    const blocked = { kind: 'blocked', reason: 'no credit, key ***' };
    expect(await other.reserve(NAME, { id: 'b' })).toEqual({ ...blocked, ms: MINUTE_MS });
    for (const pauseMs of [MINUTE_MS, 10 * MINUTE_MS]) {
      time.now += pauseMs;
      await refuse(`after ${pauseMs}`);
      expect(await other.reserve(NAME, { id: 'b' })).toEqual({ ...blocked, ms: 10 * MINUTE_MS });
    }
    time.now += 10 * MINUTE_MS;
    const tries = await take(one, { id: 'tries' });
    // Only one probe request is admitted at a time.
    expect(await other.reserve(NAME, { id: 'b' })).toEqual({ ...blocked, ms: 10 * MINUTE_MS });
    await one.reconcile(tries, { input: 1, output: 1 });
    await take(other, { id: 'b' });
    expect(await one.state(NAME)).toMatchObject({ blockedMs: 0, nextTryMs: 0 });
  });

  test('shortens a long block if a probe request is rejected with a shorter Retry-After', async () => {
    await create({});
    const first = await take(one, { id: 'large' });
    await one.block(NAME, 86_400_000, 'large');
    await one.reconcile(first, { ok: false });
    time.now += MINUTE_MS;
    const second = await take(one, { id: 'small' });
    expect(await one.block(NAME, 5000, 'small')).toBe(5000);
    await one.reconcile(second, { ok: false });
    expect(await one.reserve(NAME, { id: 'b' })).toEqual({ kind: 'blocked', ms: 5000 });
    time.now += 5000;
    await take(one, { id: 'b' });
  });

  test('in adaptive mode still grants a tenth of its limit after a provider rejection', async () => {
    await create({ minute: { requests: 100 }, adaptive: {} });
    const first = await take(one, { id: 'first' });
    await one.block(NAME, 1000, 'first');
    await one.reconcile(first, { input: 0, output: 0, ok: false });
    time.now += 1001;
    let grants = 0;
    for (let call = 0; call < 20; call += 1) {
      const ask = { id: `call-${call}` };
      const result = await one.reserve(NAME, ask);
      if (result.kind !== 'granted') continue;
      grants += 1;
      await one.reconcile(reservationOf(NAME, askSchema.parse(ask), result.reserved));
    }
    expect(grants).toBe(10);
  });
});

describe('requests that wait for a rate limit', () => {
  test('are served in FIFO order, so a small request cannot overtake a large one', async () => {
    await create({ minute: { total: 1000 } });
    const held = await take(one, { id: 'first', output: 900 });
    const large = { id: 'large', output: 800 };
    expect(await one.reserve(NAME, large)).toMatchObject(waits('total_minute'));
    time.now += 100;
    expect(await other.reserve(NAME, { id: 'small', output: 100 })).toMatchObject(waits('line'));
    await one.reconcile(held, { output: 200 });
    expect(await other.reserve(NAME, { id: 'new', output: 100 })).toMatchObject(waits('line'));
    expect(await one.reserve(NAME, large)).toMatchObject(granted);
  });

  test('get priority if their execution is already under way', async () => {
    await create({ calls: 1 });
    await take(one, { id: 'busy' });
    await one.reserve(NAME, { id: 'new run' });
    time.now += 100;
    await one.reserve(NAME, { id: 'second call', begun: true });
    await one.release(NAME, 'busy');
    expect(await one.reserve(NAME, { id: 'new run' })).toMatchObject(waits('line'));
    expect(await one.reserve(NAME, { id: 'second call', begun: true })).toMatchObject(granted);
  });

  test('lose their place in the wait queue if they stop polling', async () => {
    await create({ calls: 1 });
    await take(one, { id: 'busy', leaseMs: 600_000 });
    const gone = await one.reserve(NAME, { id: 'gone' });
    if (gone.kind !== 'wait') throw new Error(gone.kind);
    await one.release(NAME, 'busy');
    expect(await one.reserve(NAME, { id: 'next' })).toMatchObject(waits('line'));
    time.now += gone.askAgainMs + 2000;
    expect(await one.reserve(NAME, { id: 'next' })).toMatchObject(granted);
    expect((await one.state(NAME))?.waiting).toBe(0);
  });

  test('stop waiting when capacity becomes free, when they are aborted, or when they time out', async () => {
    // This test uses the real clock instead of the simulated one.
    const rateLimits = new RateLimits(time.redis);
    await rateLimits.create(NAME, { calls: 1 }, { ifThere: 'keep', skipWarmUp: true });
    const wait = (id: string, options: Parameters<typeof waitForReservation>[3]) =>
      waitForReservation(rateLimits, NAME, { id }, options);
    const first = await wait('a', { maxMs: 0 });
    if (first.kind !== 'acquired') throw new Error(first.kind);
    const aborter = new AbortController();
    const onWait = () => aborter.abort();
    const aborted = wait('b', { maxMs: 30_000, signal: aborter.signal, onWait });
    await expect(aborted).rejects.toThrow('closed');
    const last = { kind: 'wait', constraint: 'calls' };
    expect(await wait('c', { maxMs: 300 })).toMatchObject({ kind: 'timed_out', last });
    expect(await rateLimits.state(NAME)).toMatchObject({ waiting: 0, calls: 1 });
    const end = () => void rateLimits.reconcile(first.reservation);
    expect(await wait('d', { maxMs: 30_000, onWait: end })).toMatchObject({ kind: 'acquired' });
    await rateLimits.block(NAME, MINUTE_MS);
    const onBlock = jest.fn();
    const blocked = await wait('e', { maxMs: 30_000, onWait: onBlock });
    expect(blocked).toMatchObject({ kind: 'timed_out', last: { kind: 'blocked' } });
    // The wait must give up at the first answer, because the block lasts longer than `maxMs`.
    expect(onBlock).toHaveBeenCalledTimes(1);
  });

  test('a request that skips a block waits for capacity, but not behind a request that waits out a block', async () => {
    const rateLimits = new RateLimits(time.redis);
    await rateLimits.create(NAME, { calls: 1 }, { ifThere: 'keep', skipWarmUp: true });
    const events = new EventEmitter();
    const ending = new AbortController();
    const wait = (id: string, skipsBlock: boolean) =>
      waitForReservation(
        rateLimits,
        NAME,
        { id },
        {
          ...{ maxMs: 10 * MINUTE_MS, skipsBlock, signal: ending.signal },
          onWait: () => events.emit(id),
        },
      );
    expect(await wait('running', true)).toMatchObject({ kind: 'acquired' });
    const waiting = Promise.all([once(events, 'head'), once(events, 'before')]);
    const [head, before] = [wait('head', false), wait('before', true)];
    await waiting;
    await rateLimits.block(NAME, MINUTE_MS);
    const skipped = { kind: 'timed_out', last: { kind: 'blocked' } };
    expect(await before).toMatchObject(skipped);
    expect(await wait('after', true)).toMatchObject(skipped);
    ending.abort();
    await expect(head).rejects.toThrow('closed');
  });
});

describe('after Redis lost its data', () => {
  const limits: RateLimitOptions = { minute: { requests: 5 }, adaptive: null };
  const keys = () => time.redis.keys.rateLimit(NAME);

  test('a recreated rate limit admits no requests for about a minute, because its earlier usage is unknown', async () => {
    await create(limits);
    await take(one, { id: 'a' });
    await time.plain.clear();
    const warmUp = { kind: 'warming_up', ms: 62_250 };
    expect(await one.reserveOrCreate(NAME, { id: 'b' }, limits)).toEqual(warmUp);
    time.now += 62_250;
    await take(one, { id: 'b' });
  });

  test('a process detects the loss of a rate limit even if it has never used that limit', async () => {
    await create(limits);
    await time.plain.client.unlink(...keys());
    const created = { kind: 'created', warmUpMs: 62_250 };
    expect(await other.create(NAME, limits, { ifThere: 'keep' })).toEqual(created);
  });

  test.each([1, 2, 3])(
    'a rate limit detects the loss of just one of its Redis keys, the key at index %i',
    async (part) => {
      await create(limits);
      await take(one, { id: 'a' });
      await time.plain.client.unlink(keys()[part] as string);
      expect(await one.reserve(NAME, { id: 'b' })).toEqual({ kind: 'warming_up', ms: 62_250 });
    },
  );

  test('the reservations of in-flight requests are restored when their leases are extended', async () => {
    await create({ minute: { total: 1000 } });
    const held = await take(one, { id: 'a', output: 900 });
    await time.plain.client.unlink(...keys().slice(1));
    expect(await one.extend(NAME, [held])).toEqual(['restored']);
    for (let extended = 0; extended < 2; extended += 1) {
      time.now += 25_000;
      await one.extend(NAME, [held]);
    }
    time.now += 25_000;
    expect(await one.reserve(NAME, { id: 'b', output: 500 })).toMatchObject(waits('total_minute'));
  });
});

test('finished requests and their tenants are removed from Redis once they leave the rate limit window', async () => {
  await create({ minute: { requests: 1000 }, tenantShare: 0.5 });
  for (let call = 0; call < 20; call += 1) {
    const held = await take(one, { id: `${call}`, tenant: `tenant ${call}`, output: 5 });
    await one.reconcile(held, { output: 3 });
    time.now += 400;
  }
  time.now += 70_000;
  expect(await one.state(NAME)).toMatchObject({ minute: { requests: 0, output: 0 }, calls: 0 });
  const [, calls = ''] = time.redis.keys.rateLimit(NAME);
  expect(await time.plain.hash(calls)).toEqual({ x: '1' });
  expect(await time.plain.client.pttl(calls)).toBeGreaterThan(0);
});
