import type { App, Dashboard } from '../dashboard';
import { costPage } from './screen';

export function costRoutes(app: App, dashboard: Dashboard): void {
  app.get('/costs', async (context) => {
    const { withRedis, broker } = dashboard;
    const screen = await withRedis((redis) => costPage(redis, context.req.query(), broker.vhost));
    return await dashboard.render(context, { ...screen, section: 'costs' });
  });
}
