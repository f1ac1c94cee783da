import { type Server, startServer } from '../../../../src/server/server';
import type { World } from '../../../support/engine/world';
import { ENV, login, type Visitor } from '../../../support/clients/dashboardVisitor';

const VIEWER = 'only looking';

/** Returns a function that starts a dashboard and logs in. The dashboards are closed after each test. */
export function dashboardsOf(world: World) {
  const servers: Server[] = [];
  afterEach(() => Promise.all(servers.splice(0).map((server) => server.close())));
  return async ({ asViewer = false, readOnly = false } = {}): Promise<Visitor> => {
    const server = await startServer({
      broker: world.broker,
      redis: world.redis,
      env: { ...ENV, AGENT_SWARM_VIEWER_PASSWORD: VIEWER },
      listen: { host: '127.0.0.1', port: 0 },
      page: { name: '', editorUrl: 'https://n8n.example.com', readOnly, logAct: () => undefined },
      log: () => undefined,
    });
    servers.push(server);
    return await login(server.url, asViewer ? VIEWER : undefined);
  };
}
