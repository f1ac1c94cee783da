import { RateLimits } from '../../../src/llm/rateLimiter/rateLimits';
import { browse } from '../../../src/engine/deadLetters/browse';
import { collectSnapshot } from '../../../src/operations/monitoring/snapshot';
import { metricsText } from '../../../src/operations/monitoring/metrics';
import { withRedis } from '../../../src/base/redis/client';
import { queueIdOfQueue } from '../../../src/engine/queues/queues';
import { getTask } from '../../../src';
import { until } from '../../support/time/until';
import { NO_RETRY, TestHost, useServers } from '../../support/engine/world';
import { replayed } from '../../support/engine/deadLetters';

/**
 * Injection attempts: names that have a special meaning in JavaScript, Lua, Redis, n8n, Prometheus, terminals or paths.
 */
const NAMES = [
  '__proto__',
  'constructor',
  'hasOwnProperty',
  "'; redis.call('FLUSHALL') --",
  ']] redis.call("FLUSHALL") --[[',
  "' .. redis.call('FLUSHALL') .. '",
  '\r\nFLUSHALL\r\n',
  '*1\r\n$8\r\nFLUSHALL\r\n',
  'a}:task:b',
  '{other}',
  '%s%d%n%0',
  '%1',
  '\\"; process.exit(1); //',
  '${process.exit(1)}',
  '={{ process.exit(1) }}',
  '"} 1\nagent_swarm_forged 1\n#',
  'dead:execution_failed',
  '\u202e\u0000\u001b[2J',
  '#.*',
  '../../etc/passwd',
];

const world = useServers();

test.each(['a}:b"{%1', '__proto__'])(
  'malicious task, tenant and header names in queue %j are never interpreted as code or commands',
  async (queue) => {
    const canary = `${world.keys.prefix}:canary`;
    await world.keys.client.set(canary, 'alive');
    const failed = new Set<string>();
    const host = new TestHost(([item]) => {
      const { task_id: id = '', intent = '' } = item ?? {};
      if (failed.has(id)) return { kind: 'succeeded' };
      failed.add(id);
      return { kind: 'failed', error: { name: intent, message: intent, httpStatus: 404 } };
    });
    const { settled, host: runs } = await world.consume(
      { queue, prefetch: 100, ...NO_RETRY },
      host,
    );
    for (const [at, name] of NAMES.entries()) {
      const body = `{"task_id":${JSON.stringify(name)},"intent":${JSON.stringify(name)},"tenant":${JSON.stringify(name)},"constructor":{"prototype":{"polluted":true}}}`;
      await world.plain.publish(queue, body, {
        messageId: name,
        type: name,
        headers: { [name]: name, 'x-swarm-hops': name, 'x-swarm-group': name },
      });
      await settled(at + 1);
    }
    const deadQueue = { broker: world.broker, queue: `${queue}.dead` };
    const { deadLetters, groups } = await browse(deadQueue, {});
    expect(deadLetters.map(({ key }) => key)).toEqual(NAMES);
    expect(Object.entries(groups.tenant).sort()).toEqual(
      NAMES.map((name) => [name.slice(0, 120), 1]).sort(),
    );
    await withRedis(world.redis, async (redis) => {
      const queueId = await queueIdOfQueue(redis, queue);
      for (const key of NAMES) {
        expect(await getTask(redis, { queueId, key })).toMatchObject({ state: 'dead_lettered' });
      }
      const rateLimits = new RateLimits(redis);
      for (const name of NAMES) {
        const limits = { minute: { requests: 100 }, adaptive: null, tenantShare: 0.5 };
        await rateLimits.create(name, limits, { ifThere: 'update', skipWarmUp: true });
        const ask = { id: name, tenant: name, requests: 1, input: 1, output: 1 };
        expect(await rateLimits.reserve(name, ask)).toMatchObject({ kind: 'granted' });
      }
    });
    const edit = { data: JSON.parse('{"constructor":{"prototype":{"polluted":true}}}') as never };
    expect(await replayed(world, { edit }, deadQueue)).toMatchObject({
      replayed: NAMES.length,
    });
    await runs.started(2 * NAMES.length);
    const again = runs.runs.slice(NAMES.length).flatMap(({ items }) => items);
    expect(again.map(({ task_id: id }) => id).sort()).toEqual([...NAMES].sort());
    await settled(2 * NAMES.length);

    // Poll, because consumers flush their counters only once a second.
    const snapshot = await until('the counts', async () => {
      const found = await collectSnapshot(world.redis, world.broker);
      return found.queues[0]?.counts.done === NAMES.length && found;
    });
    const page = metricsText(snapshot);
    expect(page).not.toMatch(/^agent_swarm_forged/m);
    for (const line of page.split('\n').filter(Boolean)) {
      expect(line).toMatch(/^(# (HELP|TYPE) \w+ [^\n]*|agent_swarm_\w+(\{[^\n]*\})? \S+)$/);
    }
    expect(page).toMatch(new RegExp(`^agent_swarm_tasks_done_total\\{.*\\} ${NAMES.length}$`, 'm'));
    expect(await world.keys.client.get(canary)).toBe('alive');
    expect(({} as Record<string, unknown>).polluted).toBeUndefined();
  },
);
