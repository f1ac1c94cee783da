import type { App, Dashboard } from '../dashboard';
import { link } from '../ui/links';
import { cancelRoutes } from './cancel';
import { cancelQueuedRoutes } from './cancelQueued';
import { readTaskDetails } from './details';
import { findListedState, listScreen } from './list';
import { retryRoutes } from './retry';
import { search, searchScreen } from './search';
import { taskScreen } from './task';

export function taskRoutes(app: App, dashboard: Dashboard): void {
  app.get('/tasks', async (context) => {
    const query = context.req.query();
    const { mayReadInput } = dashboard.viewOf(context);
    // The default tab (a task state) depends on the current data. Pin it in the URL, so that a live update cannot
    // switch to another tab.
    if (!query.state)
      return context.redirect(
        link('tasks', {
          ...query,
          state: (await findListedState(dashboard, query, mayReadInput)) ?? 'done',
        }),
        303,
      );
    return await dashboard.render(context, await listScreen(dashboard, query, mayReadInput));
  });

  app.get('/task', async (context) => {
    const query = context.req.query();
    const { mayReadInput } = dashboard.viewOf(context);
    if (query.queue)
      return await dashboard.render(
        context,
        taskScreen(await readTaskDetails(dashboard, query, mayReadInput)),
      );
    // An ID that is copied may come with spaces, or with its quotes from JSON.
    const { key = '' } = query;
    const typed = key.trim();
    let result = await search(dashboard, key, mayReadInput);
    for (const id of new Set([typed, /^"([^"]+)",?$/.exec(typed)?.[1] ?? typed])) {
      if (result.hits.length === 0 && id !== key)
        result = await search(dashboard, id, mayReadInput);
    }
    const [only, ...others] = result.hits;
    if (only && others.length === 0 && !result.caveat) return context.redirect(only.href, 303);
    // What is no ID may be part of a task's name.
    const state =
      !only && typed && (await findListedState(dashboard, { text: typed }, mayReadInput));
    if (state) return context.redirect(link('tasks', { state, text: typed }), 303);
    return await dashboard.render(context, searchScreen(typed, result));
  });

  retryRoutes(app, dashboard);
  cancelRoutes(app, dashboard);
  cancelQueuedRoutes(app, dashboard);
}
