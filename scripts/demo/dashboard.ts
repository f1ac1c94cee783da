import { withRedis } from '../../src/base/redis/client';
import { brokerSettings, redisSettings } from '../../src/cli/options';
import { listSwarms } from '../../src/operations/swarmTree/lookup';
import { link } from '../../src/server/dashboard/ui/links';
import { startServer } from '../../src/server/server';
import type { Closing } from './closing';
import type { World } from './world';

/** Starts the dashboard. Returns a link that logs in and opens the demo's swarm, or the overview if none ran. */
export async function openDashboard(
  { servers, names, n8n }: World,
  closing: Closing,
): Promise<string> {
  const broker = brokerSettings({ rabbitmq: servers.rabbitmq.url }, {});
  const redis = redisSettings({ redis: servers.redis.url, prefix: names.keyPrefix }, {});
  const server = await startServer({
    broker,
    redis,
    listen: { host: '127.0.0.1', port: 0 },
    page: { name: 'demo', editorUrl: n8n.url, readOnly: false, logAct: () => undefined },
    env: {},
    log: () => undefined,
  });
  closing.add(() => server.close());
  const { swarms } = await withRedis(redis, (client) =>
    listSwarms({ redis: client, vhost: broker.vhost, queueIds: [] }, 0, 1),
  );
  const back = swarms[0] ? link('swarm', { id: swarms[0].first.group }) : './';
  return `${server.loginUrl}&back=${encodeURIComponent(back)}`;
}
