import { withRedis } from '../../../../src/base/redis/client';
import { RateLimits } from '../../../../src/llm/rateLimiter/rateLimits';
import { metricsText } from '../../../../src/operations/monitoring/metrics';
import { collectSnapshot } from '../../../../src/operations/monitoring/snapshot';
import { useServers } from '../../../support/engine/world';

const world = useServers();

test('tenants whose names resemble internal counter fields or the "(others)" label still get their own metrics', async () => {
  const odd = ['(others)', 'a', 'a:calls', 'a:i', 'two\nlines', '__proto__'];
  const tenants = [...odd, ...Array.from({ length: 97 }, (_, at) => `t${at}`)];
  await withRedis(world.redis, async (redis) => {
    const rateLimits = new RateLimits(redis);
    const limits = { minute: { requests: 1000 }, adaptive: null, tenantShare: 0.5 } as const;
    await rateLimits.create('gpt', limits, { ifThere: 'update', skipWarmUp: true });
    for (const tenant of tenants) {
      const ask = { id: tenant, tenant, requests: 1, input: 1, output: 1 };
      const result = await rateLimits.reserve('gpt', ask);
      if (result.kind !== 'granted') throw new Error(result.kind);
      const held = { ...result, rateLimit: 'gpt', tenant, learn: '', leaseMs: 1000 };
      await rateLimits.reconcile(held, { input: 1, output: 1, ok: true });
    }
  });
  const metrics = metricsText(await collectSnapshot(world.redis, world.broker));
  const calls = (label: string) => `tenant_calls_total{rate_limit="gpt",tenant="${label}"}`;
  for (const label of ['((others))', 'a', 'a:calls', 'a:i', 'two\\nlines', '__proto__']) {
    expect(metrics).toContain(`${calls(label)} 1\n`);
  }
  expect(metrics).toContain(`${calls('(others)')} 3\n`);
});
