import type { RateLimitOptions } from '../../../../src/base/domain/rateLimits';
import { beginCall, rateLimiterFor } from '../../../../src/llm/rateLimiter/waitForCapacity';
import {
  RATE_LIMIT,
  rateLimitForEachTest,
  reserving,
} from '../../../support/engine/rateLimitForEachTest';
import { eventually } from '../../../support/time/until';
import { TestHost, useServers } from '../../../support/engine/world';
import { controlsOf } from './controls';

const world = useServers();
const limit = rateLimitForEachTest(world);
const { create, send, state } = limit;

const endless = () => new TestHost(() => undefined);

test("a task reserves capacity by its own estimate, falling back to the trigger's default estimate", async () => {
  await create({ minute: { requests: 100, input: 10_000, output: 10_000 } });
  const estimate = { requests: 2, input: 300, output: 40 };
  const { host } = await world.consume(reserving({ estimate }), endless());
  await send('with an estimate', { estimate: { requests: 5, output_tokens: 7 } });
  await send('without');
  await host.started(2);
  expect(await state()).toMatchObject({
    minute: { requests: 7, input: 0, output: 0 },
    reserved: { input: 600, output: 47 },
    calls: 2,
  });
  for (const run of host.runs) run.end({ kind: 'succeeded' });
  expect(await state(({ calls }) => calls === 0)).toMatchObject({
    minute: { requests: 7, input: 600, output: 47 },
  });
});

test('the reservation is released when a task misses its deadline without running', async () => {
  await create({ minute: { requests: 10, input: 100 } });
  const estimate = { requests: 3, input: 30 };
  const { event, settled } = await world.consume(reserving({ estimate }));
  await limit.rateLimits.setPaused(RATE_LIMIT, 'pause');
  const deadline = Date.now() + 4000;
  await send('late', { deadline: new Date(deadline).toISOString() });
  await event('waiting_for_rate_limit', ({ why }) => why === 'paused');
  await eventually(() => expect(Date.now()).toBeGreaterThan(deadline));
  await limit.rateLimits.setPaused(RATE_LIMIT, 'resume');
  const result = { kind: 'dead_lettered', reason: 'deadline_exceeded' };
  expect((await settled(1))[0]?.result).toEqual(result);
  const unused = { minute: { requests: 0, input: 0 } };
  expect(await state(({ calls }) => calls === 0)).toMatchObject(unused);
});

test('the trigger creates a missing rate limit only if Initial Limits is set', async () => {
  const initialLimits: RateLimitOptions = { minute: { requests: 7 } };
  const created = await world.consume(reserving({ initialLimits }), undefined, { node: 'Trigger' });
  await send('a');
  await Promise.race([
    created.settled(1),
    // On a freshly started Redis, a new rate limit admits no requests at first (`warming_up`), in case a restart has
    // erased recent usage.
    created.event('waiting_for_rate_limit', ({ why }) => why === 'warming_up'),
  ]);
  expect((await state()).limits.minute).toEqual({ requests: 7 });
  expect(await limit.rateLimits.owners(RATE_LIMIT)).toMatchObject([
    { owner: { via: 'initial_limits', workflow: { name: 'a test' }, node: 'Trigger' } },
  ]);
  const rateLimit = { name: 'missing', use: 'reserve' } as const;
  const other = await world.consume({ queue: 'other', holdMs: 100, rateLimit });
  await world.plain.publish('other', { task_id: 'b', intent: 'x' }, { messageId: 'b' });
  expect((await other.settled(1))[0]?.result).toEqual({ kind: 'requeued', delayMs: 30_000 });
  expect(await other.event('waiting_for_rate_limit')).toMatchObject({ why: 'unknown' });
});

test('in wait_while_blocked mode, tasks wait until the rate limit is unblocked, and reserve no capacity', async () => {
  await create({ minute: { requests: 1 } });
  const { host, settled, event } = await world.consume({
    rateLimit: { name: RATE_LIMIT, use: 'wait_while_blocked' },
  });
  const blocked = performance.now();
  await limit.rateLimits.block(RATE_LIMIT, 3500);
  await send('a');
  await send('b');
  expect(await event('waiting_for_rate_limit')).toMatchObject({ why: 'blocked' });
  await settled(2);
  expect(performance.now() - blocked).toBeGreaterThan(3400);
  expect(host.runs).toHaveLength(2);
  expect((await state()).minute.requests).toBe(0);
});

test.each(['reserve', 'wait_while_blocked'] as const)(
  'in %s mode, a task is requeued with a long delay if the rate limit is still blocked after Max Hold Time',
  async (use) => {
    await create({ minute: { requests: 1 } });
    await limit.rateLimits.block(RATE_LIMIT, 100_000);
    const rateLimit = { name: RATE_LIMIT, use };
    const { host, settled } = await world.consume({ holdMs: 1000, prefetch: 10, rateLimit });
    const began = performance.now();
    await Promise.all(Array.from({ length: 40 }, (_, at) => send(String(at))));
    const [first] = await settled(11);
    // The trigger takes ten tasks at a time and holds them for one second before requeueing them. The eleventh task is
    // in the second round, so it is requeued after two seconds.
    expect(performance.now() - began).toBeGreaterThan(1900);
    expect(first?.result).toMatchObject({ kind: 'requeued' });
    // The delay is about a minute, after which the blocked rate limit admits one probe request.
    expect((first?.result as { delayMs: number }).delayMs).toBeGreaterThan(50_000);
    expect(host.runs).toHaveLength(0);
  },
);

test('the prefetch adapts to the number of tasks that the rate limit admits', async () => {
  await create({ calls: 15 });
  const options = { ...reserving(), prefetch: 200 };
  const { host, event, happened } = await world.consume(options, endless());
  for (let index = 0; index < 60; index += 1) await send(String(index));
  await host.started(10);
  await event('prefetch_changed', ({ prefetch }) => prefetch === 18);
  const changes = happened.flatMap((one) =>
    one.name === 'prefetch_changed' ? [one.event.prefetch] : [],
  );
  // The prefetch grows while all slots are busy and no task waits, and shrinks once many of the 23 tasks are waiting.
  expect(changes).toEqual([15, 23, 18]);
  expect(host.runs).toHaveLength(15);
});

test('a queue is not reported as waiting for a rate limit when an LLM request gives up without waiting', async () => {
  await create({});
  await limit.rateLimits.block(RATE_LIMIT, 86_400_000);
  const stopped = new AbortController();
  const call = (queueId: string, maxMs: number) =>
    beginCall(rateLimiterFor(world.redis), {
      rateLimit: RATE_LIMIT,
      queueId,
      ask: {},
      maxMs,
      signal: stopped.signal,
    });
  expect(await call('impatient', 0)).toMatchObject({ kind: 'timed_out' });
  const waiting = expect(call('patient', 3_600_000)).rejects.toThrow('closed');
  const { rateLimits } = limit;
  await eventually(async () => expect(await rateLimits.ofQueue('patient')).not.toHaveLength(0));
  expect(await rateLimits.waitedFor('patient', [RATE_LIMIT, 'other'])).toEqual([RATE_LIMIT]);
  expect(await rateLimits.waitedFor('impatient', [RATE_LIMIT])).toEqual([]);
  stopped.abort();
  await waiting;
});

test.each([
  ['ends a block for exhausted credits', 3_600_000, false],
  ['keeps an ordinary block', 50_000, true],
])(
  "Retry Now %s, and leaves a pause and other queues' rate limits alone",
  async (_effect, ms, stays) => {
    const { rateLimits } = limit;
    await create({ minute: { requests: 10 } });
    await rateLimits.create(
      'other',
      { minute: { requests: 10 } },
      { ifThere: 'keep', skipWarmUp: true },
    );
    await world.consume(reserving({}));
    for (const name of [RATE_LIMIT, 'other']) await rateLimits.block(name, ms);
    await rateLimits.setPaused(RATE_LIMIT, 'pause');
    await controlsOf(world).retryAll();
    const { blockedMs, paused } = await state();
    expect([blockedMs > 0, paused]).toEqual([stays, true]);
    expect((await rateLimits.state('other'))?.blockedMs).toBeGreaterThan(0);
  },
);
