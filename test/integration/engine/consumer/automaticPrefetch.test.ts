import { DOLLAR } from '../../../../src/base/domain/usage';
import { withRedis, withRedisOf } from '../../../../src/base/redis/client';
import { readQueueState } from '../../../../src/engine/queues/queueState';
import { sendSignal, type Signal } from '../../../../src/engine/queues/signals';
import { liveToken } from '../../../support/engine/groups';
import { costsWith } from '../../../support/engine/rateLimitCallback';
import { RATE_LIMIT, rateLimitForEachTest } from '../../../support/engine/rateLimitForEachTest';
import { TestHost, useServers } from '../../../support/engine/world';
import { eventually } from '../../../support/time/until';

const world = useServers();
const { create, send } = rateLimitForEachTest(world);

/** Starts an automatic consumer whose executions never end, on a queue of 30 tasks. */
async function start(host = new TestHost(() => undefined)) {
  const { event } = await world.consume({ prefetch: 99, isPrefetchAutomatic: true }, host);
  for (let index = 0; index < 30; index += 1) await send(String(index));
  await host.started(10);
  const tokens = host.runs.flatMap(({ items }) => items).map(liveToken);
  const queueId = tokens[0]?.queueId ?? '';
  return {
    ...{ host, tokens, event },
    signal: (signal: Signal) => sendSignal(withRedisOf(world.redis), queueId, signal),
    reports: (bottleneck: object) =>
      eventually(async () => {
        // The report is written when a counter changes.
        await send('0');
        const state = await withRedis(world.redis, (redis) => readQueueState(redis, queueId));
        expect(state).toMatchObject({ bottleneck, failing: undefined });
      }),
  };
}

test("signals from executions raise the prefetch to the workers' slots, and lower it after refusals", async () => {
  await create({ minute: { requests: 1000 } });
  const remote = Object.assign(new TestHost(() => undefined), { remote: true });
  const { host, signal, event, reports } = await start(remote);
  signal({ kind: 'uses', name: RATE_LIMIT });
  signal({ kind: 'slots', slots: { count: 14, setting: '--concurrency' } });
  await host.started(14);
  await reports({ kind: 'slots', name: '--concurrency', prefetch: 14 });
  for (let count = 0; count < 3; count += 1) signal({ kind: 'refusals', name: 'Mail: Send' });
  await event('prefetch_changed', ({ prefetch }) => prefetch === 11);
  await reports({ kind: 'refusals', name: 'Mail: Send' });
  expect(host.runs).toHaveLength(14);
});

test('requests that wait for each other in a budget tell the trigger', async () => {
  const { tokens, reports } = await start();
  const reserve = (at: number) =>
    costsWith({
      prices: { input: 0, output: 10_000 },
      budget: { ifUsedUp: 'next_day', perDay: 0.15 * DOLLAR },
      withRedis: withRedisOf(world.redis),
      tasks: { tasks: tokens.slice(at, at + 1), isAlone: true },
    }).reserve({ model: 'm', input: 1, output: 10, maxOutput: 10 }, { maxMs: 60_000 });
  const first = await reserve(0);
  const second = reserve(1);
  await reports({ kind: 'budget', name: expect.stringContaining('Max Cost per Day') });
  await first.release();
  await (await second).release();
});
