import { Readable } from 'node:stream';

import type { Context } from 'hono';

import { ValidationError } from '../../../base/core/errors';
import { currentTime } from '../../../base/core/time';
import type { RedisClient } from '../../../base/redis/client';
import { findBudgetWait } from '../../../engine/groups/get';
import { STOP_WARNINGS } from '../../../engine/tasks/cancel/stopRequests';
import { cancelSwarmAs, stopSwarmAs } from '../../../operations/actions/swarms';
import { listSwarms } from '../../../operations/swarmTree/lookup';
import {
  type Outline,
  type OutlineRow,
  type OutlineSelection,
  readOutline,
} from '../../../operations/swarmTree/outline';
import { readExcerpt, readResultRows } from '../../../operations/swarmTree/results';
import { readSwarm, type Swarm } from '../../../operations/swarmTree/swarm';
import type { App, Dashboard, Env } from '../dashboard';
import { type FormFields, oneOf, positiveInteger, readForm, RELOAD } from '../forms';
import { Empty } from '../ui/cards';
import { cancelScreen, stopScreen } from './confirm';
import { DOWNLOADS } from './download';
import { listScreen } from './list';
import { swarmLink } from './parts';
import { readProblems } from './problems';
import { withScope } from './scope';
import { swarmScreen } from './swarm';

const SWARMS_PER_PAGE = 25;

const selectionOf = ({ show, fold = '', page, focus }: FormFields): OutlineSelection => ({
  filter: oneOf('show', show || 'all', ['all', 'unfinished', 'problems']),
  folded: fold.split(' ').filter(Boolean),
  page: page ? positiveInteger('page', page) : undefined,
  focus,
});

export function swarmRoutes(app: App, dashboard: Dashboard): void {
  const find = (id = '') => withScope(dashboard, (scope) => readSwarm(scope, id));

  function notFound(context: Context<Env>): Promise<Response> {
    context.status(404);
    const content = (
      <div class="card">
        <Empty icon="swarm" title="No group has this ID">
          It may have expired: by default, a group is kept for 24 hours after its join. See the{' '}
          <a href="swarms">recent swarms</a>.
        </Empty>
      </div>
    );
    return dashboard.render(context, { title: 'Swarm not found', section: 'swarms', content });
  }

  const alreadyEnded = (context: Context<Env>, swarm: Swarm) =>
    dashboard.redirect(context, swarmLink(swarm), {
      text: 'The swarm has already ended.',
      isWarning: true,
    });

  app.get('/swarms', async (context) => {
    const given = context.req.query('from');
    const from = given && given !== '0' ? positiveInteger('from', given) : 0;
    const list = await withScope(dashboard, (scope) => listSwarms(scope, from, SWARMS_PER_PAGE));
    return await dashboard.render(
      context,
      listScreen(list, from, dashboard.viewOf(context).mayReadInput),
    );
  });

  app.get('/swarm', async (context) => {
    const selection = selectionOf(context.req.query());
    const { mayAct, mayReadInput: withInput } = dashboard.viewOf(context);
    const screen = await withScope(dashboard, async (scope, queues) => {
      const swarm = await readSwarm(scope, context.req.query('id') ?? '');
      if (!swarm) return undefined;
      const problems = await readProblems(scope.redis, swarm, queues);
      const outline = await readOutline(swarm, selection);
      const excerpts = await readExcerpts(scope.redis, swarm, outline);
      const budgetWait = await findBudgetWait(scope.redis, swarm.last.group);
      return swarmScreen({
        context: { swarm, now: currentTime(), withInput, excerpts, budgetWait },
        outline,
        selection,
        ...problems,
        mayAct,
      });
    });
    return await (screen ? dashboard.render(context, screen) : notFound(context));
  });

  app.get('/swarm-results', async (context) => {
    const query = context.req.query();
    const name = oneOf('format', query.format, ['csv', 'json'] as const);
    const swarm = await find(query.id);
    if (!swarm) return await notFound(context);
    const { mayReadInput } = dashboard.viewOf(context);
    const { type, format } = DOWNLOADS[name];
    const text = format(() => readResultRows(dashboard.withRedis, swarm, mayReadInput));
    return context.body(
      Readable.toWeb(Readable.from(text, { objectMode: false })) as ReadableStream,
      200,
      {
        'content-type': type,
        'content-disposition': `attachment; filename="results-${swarm.first.nonce}.${name}"`,
      },
    );
  });

  app.get('/cancel-swarm', dashboard.onlyIfAllowed, async (context) => {
    const swarm = await find(context.req.query('id'));
    if (!swarm) return await notFound(context);
    if (swarm.endedAt !== undefined) return alreadyEnded(context, swarm);
    return await dashboard.render(
      context,
      cancelScreen(swarm, dashboard.viewOf(context).mayReadInput),
    );
  });

  app.get('/stop-swarm', dashboard.onlyIfAllowed, async (context) => {
    const swarm = await find(context.req.query('id'));
    if (!swarm) return await notFound(context);
    if (swarm.state !== 'running') return alreadyEnded(context, swarm);
    return await dashboard.render(
      context,
      stopScreen(swarm, dashboard.viewOf(context).mayReadInput),
    );
  });

  const endings = {
    'cancel-swarm': { end: cancelSwarmAs, text: 'The swarm was canceled.' },
    'stop-swarm': {
      end: stopSwarmAs,
      text: 'The swarm was stopped, and its workflow continues with the results so far.',
    },
  };
  for (const [path, { end, text }] of Object.entries(endings)) {
    app.post(`/${path}`, dashboard.onlyIfAllowed, async (context) => {
      const { id = '', nonce = '' } = await readForm(context);
      const swarm = await find(id);
      if (!swarm) return await notFound(context);
      if (!swarm.tree.group({ group: id, nonce })) {
        throw new ValidationError(
          'Group ID',
          'belongs to a newer swarm now, so nothing was canceled',
          RELOAD,
        );
      }
      const isOver = end === stopSwarmAs ? swarm.state !== 'running' : swarm.endedAt !== undefined;
      if (isOver) return alreadyEnded(context, swarm);
      const stop = await end(dashboard.operatorOf(context), swarm, id);
      const warning = stop && STOP_WARNINGS[stop];
      return dashboard.redirect(context, swarmLink(swarm), {
        text: warning ? `${text} ${warning}` : text,
        isWarning: warning !== undefined,
      });
    });
  }
}

/** Reads the start of each result on a page of the timeline, by the ID of its row. */
async function readExcerpts(
  redis: RedisClient,
  { tree }: Swarm,
  { rows }: Outline,
): Promise<Map<string, string>> {
  const read = async ({ kind, id, group, index }: OutlineRow) => {
    const child = kind === 'child' ? tree.child(group, index) : undefined;
    const excerpt = child && (await readExcerpt(redis, child));
    return excerpt ? [[id, excerpt] as const] : [];
  };
  return new Map((await Promise.all(rows.map(read))).flat());
}
