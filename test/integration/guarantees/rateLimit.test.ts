import type { SettleResult } from '../../../src/base/domain/task';
import { beginCall, reservationRenewer } from '../../../src/llm/rateLimiter/waitForCapacity';
import { failure } from '../../support/engine/failingRuns';
import {
  RATE_LIMIT,
  rateLimitForEachTest,
  reserving,
} from '../../support/engine/rateLimitForEachTest';
import { eventually } from '../../support/time/until';
import { TestHost, useServers } from '../../support/engine/world';

const world = useServers();
const limit = rateLimitForEachTest(world);
const { create, send, state } = limit;

test('three triggers together start no more tasks in a minute than the rate limit allows', async () => {
  await create({ minute: { requests: 12 } });
  const start = () => world.consume({ ...reserving(), prefetch: 20 });
  const consumers = await Promise.all([start(), start(), start()]);
  for (let index = 0; index < 40; index += 1) await send(String(index));
  const runs = () => consumers.flatMap(({ host }) => host.runs);
  await eventually(() => expect(runs().length).toBeGreaterThanOrEqual(12));
  await Promise.race(consumers.map(({ event }) => event('waiting_for_rate_limit')));
  await Promise.all(consumers.map(({ close }) => close()));
  expect(runs()).toHaveLength(12);
  await world.plain.waitForDepth('work', 28);
});

test('a task waits for rate limit capacity without using an attempt', async () => {
  await create({ calls: 1 });
  const { host, settled, event } = await world.consume(reserving(), new TestHost(() => undefined));
  await send('a');
  await host.started(1);
  await send('b');
  expect(await event('waiting_for_rate_limit')).toEqual({
    key: 'b',
    rateLimit: RATE_LIMIT,
    why: 'calls',
  });
  expect(host.runs).toHaveLength(1);
  host.runs[0]?.end({ kind: 'succeeded' });
  await host.started(2);
  expect(host.runs[1]?.items[0]?.swarm.attempt).toBe(1);
  host.runs[1]?.end({ kind: 'succeeded' });
  expect((await settled(2)).map(({ result }) => result.kind)).toEqual(['done', 'done']);
});

test('a task that would wait too long for a rate limit is requeued without using an attempt', async () => {
  await create({ minute: { requests: 1 } });
  const { host, settled } = await world.consume({ ...reserving(), holdMs: 300 }, new TestHost());
  await send('a');
  await settled(1);
  await send('b');
  const [, sent] = await settled(2);
  expect(sent).toMatchObject({ messageId: 'b', result: { kind: 'requeued' } });
  expect((sent?.result as { delayMs: number }).delayMs).toBeGreaterThan(55_000);
  expect(host.runs).toHaveLength(1);
  expect(await state()).toMatchObject({ minute: { requests: 1 }, calls: 0 });
  const [key] = (await world.keys.tasks()).filter((name) => name.endsWith(':b'));
  const hash = await world.keys.hash(key as string);
  // The lease is marked as released, so the requeued message can acquire it without a crash being counted.
  expect(hash).toMatchObject({ state: 'running', released: '1', attempts: '0', crashes: '0' });
  await world.plain.waitForUnacked('work', 0);
});

test('a task that could never fit in the rate limit is dead-lettered, stating its size and the limit', async () => {
  await create({ minute: { input: 100 } });
  const { settled, host } = await world.consume(reserving(), new TestHost());
  await send('huge', { estimate: { input_tokens: 101 } });
  expect((await settled(1))[0]?.result).toEqual({
    kind: 'dead_lettered',
    reason: 'exceeds_rate_limit',
  });
  const [deadLetter] = await world.plain.take('work.dead', 1);
  expect(JSON.parse(String(deadLetter?.headers['x-swarm-failure']))).toMatchObject({
    message:
      'the task needs 101 input tokens, but rate limit "openai" allows one task at most 50 per minute',
  });
  expect(host.runs).toHaveLength(0);
});

test('after an LLM request gets a 429, new tasks wait for the Retry-After period', async () => {
  await create({ minute: { requests: 100 } });
  const { rateLimits } = limit;
  const reservations = reservationRenewer(rateLimits, () => undefined);
  const rateLimiter = { rateLimits, reservations };
  const asked = await beginCall(rateLimiter, { rateLimit: RATE_LIMIT, ask: {}, maxMs: 0 });
  if (asked.kind !== 'begun') throw new Error(asked.kind);
  const began = Date.now();
  await asked.call.refused(50_000);
  const { event } = await world.consume(reserving());
  await send('a');
  expect(await event('waiting_for_rate_limit')).toMatchObject({ key: 'a', why: 'blocked' });
  const { blockedMs } = await state();
  expect(Date.now() + blockedMs).toBeGreaterThanOrEqual(began + 50_000);
  expect(blockedMs).toBeLessThanOrEqual(50_000);
});

test('a 429 from a service other than the LLM provider delays only the affected task', async () => {
  await create({ minute: { requests: 100 } });
  const day = 24 * 3_600_000;
  const { settled } = await world.consume(
    reserving(),
    new TestHost(([item]) =>
      item?.task_id === 'crm'
        ? failure({ httpStatus: 429, retryAfterMs: day })
        : { kind: 'succeeded' },
    ),
  );
  await send('crm');
  const [first] = await settled(1);
  expect(first?.result).toMatchObject({ kind: 'retried', counts: false });
  const { retry } = first?.result as Extract<SettleResult, { kind: 'retried' }>;
  expect(retry.delayMs).toBeGreaterThanOrEqual(day);
  expect(await state(({ calls }) => calls === 0)).toMatchObject({ blockedMs: 0 });
  await send('next');
  expect((await settled(2))[1]?.result).toEqual({ kind: 'done' });
});
