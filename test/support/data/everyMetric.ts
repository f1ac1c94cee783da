import { withRedis } from '../../../src/base/redis/client';
import { RateLimits } from '../../../src/llm/rateLimiter/rateLimits';
import { TestHost, type RunningConsumer, type World } from '../engine/world';

/**
 * Settles nine deliveries with a mix of outcomes (success, retry, snooze, wait, duplicate and three dead letters) to
 * populate the metrics.
 */
export async function endInEveryWay(world: World): Promise<RunningConsumer> {
  const statuses: Record<string, number> = { bad: 404, throttled: 429 };
  const host = new TestHost(([item]) => {
    const { task_id: id = '', swarm } = item ?? {};
    if (id === 'waiting') return { kind: 'waiting' };
    if (id === 'good' || swarm?.attempt === 2) return { kind: 'succeeded' };
    const error = { name: 'E', message: 'no', httpStatus: statuses[id], retryAfterMs: 1 };
    return { kind: 'failed', error };
  });
  const running = await world.consume({ retry: { baseMs: 1, snoozes: 1 } }, host);
  const timestamp = Math.floor(Date.now() / 1000) - 20;
  const send = (task_id: string, messageId = task_id) =>
    world.plain.publish('work', { task_id, intent: 'x' }, { messageId, timestamp });
  for (const id of ['good', 'bad', 'flaky', 'waiting', 'throttled']) await send(id);
  await world.plain.publish('work', 'no json');
  // Six messages make eight deliveries: "flaky" is retried once, and "throttled" is snoozed once.
  await running.settled(8);
  await send('good', 'copy');
  await running.settled(9);
  await world.plain.waitForDepth('work.dead', 3);
  return running;
}

/**
 * Populates the metrics of a rate limit with three LLM requests. The first succeeds and reports its usage, the second
 * is rejected by the provider, and the third has to wait for capacity.
 */
export async function useRateLimit(world: World, name: string): Promise<void> {
  await withRedis(world.redis, async (redis) => {
    const rateLimits = new RateLimits(redis);
    const limits = { minute: { requests: 2 }, adaptive: null, tenantShare: 1 } as const;
    await rateLimits.create(name, limits, { ifThere: 'update', skipWarmUp: true });
    const ask = (id: string, tenant: string) =>
      rateLimits.reserve(name, { id, tenant, requests: 1, input: 1000, output: 500 });
    const first = await ask('a', 'red');
    await ask('b', 'blue');
    expect(await ask('c', 'blue')).toMatchObject({ kind: 'wait' });
    if (first.kind !== 'granted') throw new Error(first.kind);
    const { id, reserved } = first;
    const held = { rateLimit: name, id, tenant: 'red', learn: '', leaseMs: 1000, reserved };
    await rateLimits.reconcile(held, { input: 1200, output: 100, ok: true });
    await rateLimits.block(name, 30_000, 'b');
  });
}
