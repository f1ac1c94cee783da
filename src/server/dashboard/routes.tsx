import { type Context, Hono } from 'hono';
import { bodyLimit } from 'hono/body-limit';
import { csrf } from 'hono/csrf';
import { etag } from 'hono/etag';
import { HTTPException } from 'hono/http-exception';
import type { Child } from 'hono/jsx';
import { secureHeaders } from 'hono/secure-headers';

import { formatError, isAgentSwarmError, RejectedError, ValidationError } from '../../core/errors';
import type { BrokerSettings, RedisSettings } from '../../domain/settings';
import { readAuditLog } from '../../deadLetters/auditLog';
import { browse, browseForDisplay, browseWhole, copyDeadLetters } from '../../deadLetters/browse';
import { formatDeadLetterJson } from '../../deadLetters/copy';
import type { DeadLetterQueue } from '../../deadLetters/deadLetter';
import { cancelQueried } from '../../tasks/reportOutcome';
import {
  currentQueues,
  deadQueueBehind,
  queueIdOfQueue,
  registeredQueue,
  registeredQueues,
} from '../../queues/queues';
import { queryTask } from '../../tasks/getTask';
import { type ActionKind, BulkActions, filterOf, type Selection } from './bulkActions';
import { costRoutes } from './costs/routes';
import {
  ActionProgress,
  ConfirmAction,
  DeadLetters,
  Log,
  nameOf,
  selectionLink,
  shortened,
  MAX_DOWNLOAD,
} from './deadLetters';
import { SCRIPT, STYLE } from './assets';
import { Dashboard, type DashboardSettings, type Env } from './dashboard';
import { type Fields, positive, readForm, RELOAD } from './forms';
import { loginRoutes } from './login';
import { Overview } from './overview';
import type { SignIn } from './proxies';
import { type Passwords, Sessions } from './session';
import { ChooseTask, findTasks, scopeOf, TaskPage } from './task';

export interface DashboardOptions extends DashboardSettings {
  readonly broker: BrokerSettings;
  readonly redis: RedisSettings;
  readonly passwords: Passwords;
  readonly signIn?: SignIn | undefined;
  /** Where the server listens, such as `127.0.0.1:8780`. Undefined when each start has another port. */
  readonly ownHost: string | undefined;
}

export interface DashboardRoutes {
  readonly app: Hono<Env>;
  /** Part of the link that logs the first person in; undefined when there is a password. */
  readonly login: string | undefined;
  close(): void;
}

/** Largest form, in bytes. Everybody who reaches the page can send one. */
const MAX_FORM_BYTES = 64 * 1024;
/** Acts on the page of the log. */
const MAX_LOGGED = 200;

const LOOPBACK = ['localhost', '127.0.0.1', '[::1]'];

/** The page for people: an overview, dead letters by cause, and the history of a task. */
export function dashboardRoutes(options: DashboardOptions): DashboardRoutes {
  const { broker, redis, readOnly, passwords, ownHost } = options;
  const sessions = new Sessions(
    passwords,
    `${redis.prefix}\n${broker.vhost}`,
    ownHost,
    options.signIn,
  );
  const dashboard = new Dashboard(options, broker, redis);
  const { watcher, withRedis, onlyIfAllowed } = dashboard;
  const actions = new BulkActions(withRedis, options.logAct);
  const app = new Hono<Env>();

  const page = (context: Context<Env>, title: string, content: Child) =>
    dashboard.render(context, {
      title,
      content,
      refreshMs: context.req.method === 'GET' ? 2000 : undefined,
    });
  const mayAct = (context: Context<Env>) => !readOnly && context.get('user').mayAct;

  app.use(
    secureHeaders({
      contentSecurityPolicy: {
        defaultSrc: ["'none'"],
        scriptSrc: ["'self'"],
        styleSrc: ["'self'"],
        connectSrc: ["'self'"],
        imgSrc: ["'self'", 'data:'],
        formAction: ["'self'"],
        baseUri: ["'none'"],
        frameAncestors: ["'none'"],
      },
      xFrameOptions: 'DENY',
      strictTransportSecurity: false,
    }),
    // Compares hosts alone: behind a proxy with TLS this server is asked by http.
    csrf({
      origin: (origin, { req }) => origin.replace(/^https?:\/\//, '') === req.header('host'),
    }),
    bodyLimit({
      maxSize: MAX_FORM_BYTES,
      onError: (context) => context.text('The form is too large.\n', 413),
    }),
    etag(),
  );

  app.get('/style.css', (context) => context.body(STYLE, 200, { 'content-type': 'text/css' }));
  app.get('/browser.js', (context) =>
    context.body(SCRIPT, 200, { 'content-type': 'text/javascript' }),
  );

  app.use(async (context, next) => {
    // Another site could give its own name to this machine, and read what only this machine may.
    const isLocal = LOOPBACK.includes(new URL(context.req.url).hostname);
    const isRefused = sessions.needsLink && !isLocal && !sessions.signedIn(context);
    if (isRefused) return context.text('Use the address 127.0.0.1.\n', 403);
    context.header('cache-control', 'no-store');
    return await next();
  });

  loginRoutes(app, dashboard, sessions);

  app.use(async (context, next) => {
    // Links are relative, so they would lead nowhere from there.
    if (context.req.path.slice(1).includes('/')) return context.notFound();
    const user = await sessions.user(context);
    if (!user) return context.redirect('login', 303);
    context.set('user', user);
    return await next();
  });

  app.onError((error, context) => {
    // Only the check of the origin throws this one.
    const isForeign = error instanceof HTTPException;
    const isMissing = error instanceof RejectedError && error.code === 'not_found';
    if (isForeign) context.status(403);
    else if (error instanceof ValidationError) context.status(400);
    else context.status(isMissing ? 404 : isAgentSwarmError(error) ? 503 : 500);
    const text = isForeign ? FOREIGN : formatError(error);
    return page(context, 'This did not work', <p class="bad">{text}</p>);
  });

  app.get('/', async (context) => {
    return page(context, 'Overview', <Overview {...await watcher.status()} />);
  });

  /** The dead-letter queue of a queue. Those of other environments in the same virtual host are not found. */
  const sourceOf = async (queue: string): Promise<DeadLetterQueue> => {
    const known = currentQueues(await withRedis(registeredQueues));
    const found = known.find((one) => one.queue === queue && one.vhost === broker.vhost);
    if (found) return { broker, withRedis, queue: deadQueueBehind(found) };
    throw new RejectedError(
      'not_found',
      `No Agent Swarm Trigger with the Key Prefix "${redis.prefix}" has consumed "${queue}".`,
      'Open the page of its environment.',
    );
  };
  const selectionOf = (given: Fields): Selection => {
    const { queue = '', cause, text, id, key } = given;
    return { queue, cause, text, id, key: id && key };
  };

  app.get('/dead-letters', async (context) => {
    const selection = selectionOf(context.req.query());
    const filter = filterOf(selection);
    const found = await browseForDisplay(await sourceOf(selection.queue), { filter });
    const content = <DeadLetters {...found} selection={selection} mayAct={mayAct(context)} />;
    return page(context, `Dead letters of ${selection.queue}`, content);
  });

  app.get('/download', async (context) => {
    const selection = selectionOf(context.req.query());
    const source = await sourceOf(selection.queue);
    const all = { filter: filterOf(selection), limit: MAX_DOWNLOAD };
    // The original messages have the tokens of callback URLs, so only those who may discard get them.
    const deadLetters = mayAct(context)
      ? await copyDeadLetters(source, all)
      : (await browseWhole(source, all)).deadLetters;
    context.header('content-disposition', 'attachment; filename="dead-letters.ndjson"');
    return context.text(deadLetters.map((one) => formatDeadLetterJson(one)).join(''));
  });

  app.get('/task', async (context) => {
    const { key: given = '', queue = '', id } = context.req.query();
    const key = given.trim();
    if (!queue) {
      const found = await findTasks(key, broker, withRedis);
      const [only, ...others] = found;
      if (only && others.length === 0) return context.redirect(selectionLink('task', only), 303);
      const heading = found.length === 0 ? `Not found: ${key}` : `Task ${shortened(key)}`;
      return page(context, heading, <ChooseTask found={found} />);
    }
    const scope = scopeOf(context.req.query());
    const [known, report] = await withRedis(async (client) => {
      const { queueId, ...rest } = await registeredQueue(client, queue, broker.vhost);
      return [rest, await queryTask(client, { queueId, key, scope })] as const;
    });
    const source = { broker, withRedis, queue: deadQueueBehind(known) };
    const filter = id ? { ids: [id] } : { key: report.conversation?.run ?? key };
    const isDead = id !== undefined || report.state === 'dead_lettered';
    const dead = isDead ? await browseWhole(source, { filter, limit: 1, untilLimit: true }) : null;
    const deadLetter = dead?.deadLetters[0];
    const executionUrl = (execution: string) => {
      const workflow = deadLetter?.workflow_id ?? known.workflowId;
      if (!options.editorUrl || !workflow) return undefined;
      return `${options.editorUrl}/workflow/${workflow}/executions/${encodeURIComponent(execution)}`;
    };
    const name = deadLetter ? nameOf(deadLetter) : shortened(key);
    const props = { name, queue, report, scope, deadLetter, mayAct: mayAct(context), executionUrl };
    return page(context, `Task ${name}`, <TaskPage {...props} />);
  });

  costRoutes(app, dashboard);

  app.get('/progress', async (context) => {
    const action = actions.get(context.req.query('act') ?? '');
    if (!action)
      return page(context, 'Unknown', <p>The server was restarted. See the dead letters.</p>);
    const states = new Map<string, number>();
    if (action.kind === 'replay' && action.end !== undefined) {
      const queueId = await withRedis((client) =>
        queueIdOfQueue(client, action.selection.queue, broker.vhost),
      );
      const all = await withRedis((client) =>
        Promise.all(
          action.keys.map((key) => queryTask(client, { queueId, key, scope: { match: 'key' } })),
        ),
      );
      for (const { state } of all) states.set(state, (states.get(state) ?? 0) + 1);
    }
    const content = <ActionProgress action={action} states={states} mayAct={mayAct(context)} />;
    return page(
      context,
      `${action.kind === 'replay' ? 'Replay' : 'Discard'} of ${action.selection.queue}`,
      content,
    );
  });

  app.get('/log', async (context) => {
    const found = await withRedis((client) => readAuditLog(client, MAX_LOGGED));
    return page(context, 'Who replayed and discarded what', <Log entries={found} />);
  });

  if (!readOnly) {
    app.use('/act', onlyIfAllowed);
    app.use('/stop', onlyIfAllowed);
    app.use('/cancel', onlyIfAllowed);
    app.get('/act', async (context) => {
      const selection = selectionOf(context.req.query());
      const kind = actionKind(context.req.query('kind'));
      const options = { filter: filterOf(selection), limit: 0 };
      const { matched } = await browse(await sourceOf(selection.queue), options);
      const content = <ConfirmAction kind={kind} selection={selection} count={matched} />;
      const title = kind === 'replay' ? 'Replay tasks' : 'Discard tasks';
      return page(context, `${title} of ${selection.queue}`, content);
    });
    app.post('/act', async (context) => {
      const given = await readForm(context);
      const selection = selectionOf(given);
      if (given.kind !== 'replay' && given.kind !== 'discard') {
        throw new ValidationError('kind', 'is neither replay nor discard', RELOAD);
      }
      // Not more than the person has confirmed: others may have arrived since.
      const limit = positive('count', given.count);
      if (!Number.isInteger(limit)) throw new ValidationError('count', 'is not whole', RELOAD);
      const action = await actions.start(given.kind, await sourceOf(selection.queue), selection, {
        by: context.get('user').name,
        limit,
        rate: given.rate ? positive('rate', given.rate) : undefined,
      });
      return context.redirect(`progress?act=${action.id}`, 303);
    });
    app.post('/stop', async (context) => {
      const { act = '' } = await readForm(context);
      actions.stop(act, context.get('user').name);
      return context.redirect(`progress?act=${encodeURIComponent(act)}`, 303);
    });
    app.post('/cancel', async (context) => {
      const form = await readForm(context);
      const { queue = '', key = '', stop } = form;
      const scope = scopeOf(form);
      const task = {
        key,
        scope,
        queueId: await withRedis((client) => queueIdOfQueue(client, queue, broker.vhost)),
      };
      const { name: by } = context.get('user');
      await actions.log({ act: 'cancel', by, queue, key, stop: stop !== undefined });
      await withRedis((client) => cancelQueried(client, task, stop !== undefined));
      const shown = { queue, key, type: form.type, tenant: scope.tenant, client: scope.client };
      return context.redirect(selectionLink('task', shown), 303);
    });
  }

  return { app, login: sessions.linkToken, close: () => actions.stopAll() };
}

const FOREIGN =
  'The form did not come from this page, or a proxy changes the Host header. Nothing was changed. Let the proxy pass the header on: in nginx with "proxy_set_header Host $http_host;", in Apache with "ProxyPreserveHost On".';

const actionKind = (given: string | undefined): ActionKind =>
  given === 'discard' ? given : 'replay';
