import { type Context, Hono } from 'hono';
import { bodyLimit } from 'hono/body-limit';
import { csrf } from 'hono/csrf';
import { etag } from 'hono/etag';
import { HTTPException } from 'hono/http-exception';
import { secureHeaders } from 'hono/secure-headers';

import {
  formatError,
  isAgentSwarmError,
  RejectedError,
  ValidationError,
} from '../../base/core/errors';
import type { BrokerSettings, RedisSettings } from '../../base/domain/settings';
import { SCRIPT, STYLE } from './assets';
import { DashboardAddress } from './address';
import { auditLogRoutes } from './auditLog';
import { costRoutes } from './costs/routes';
import { Dashboard, type DashboardSettings, type Env, withoutBroker } from './dashboard';
import { BulkActions } from './deadLetters/bulkActions';
import { deadLetterRoutes } from './deadLetters/routes';
import { loginRoutes } from './login';
import { overviewRoutes } from './overview/screen';
import { usageOverviewRoutes } from './overview/usage';
import { pauseRoutes } from './pause';
import type { SignIn } from './proxies';
import { rateLimitRoutes } from './rateLimits';
import { type Passwords, Sessions } from './session';
import { swarmRoutes } from './swarms/routes';
import { taskRoutes } from './tasks/routes';
import { Callout } from './ui/cards';

export interface DashboardOptions extends DashboardSettings {
  readonly broker: BrokerSettings | undefined;
  readonly redis: RedisSettings;
  readonly passwords: Passwords;
  readonly signIn?: SignIn | undefined;
  /** The listen address, such as `127.0.0.1:8780`. Undefined if the port is ephemeral. */
  readonly ownHost: string | undefined;
}

export interface DashboardRoutes {
  readonly app: Hono<Env>;
  /** The token for the one-time login link. Undefined if a full-access password is set. */
  readonly login: string | undefined;
  /** Records the dashboard's address for the links in n8n. Call it with the server's URL once it listens. */
  announce(url: string): void;
  close(): void;
}

/** Maximum size of a form submission in bytes. It is small, because even unauthenticated visitors can submit a form. */
const MAX_FORM_BYTES = 64 * 1024;

const LOOPBACK = ['localhost', '127.0.0.1', '[::1]'];

/** Builds the dashboard app: security middleware, then the login, then the routes of every screen. */
export function dashboardRoutes(options: DashboardOptions): DashboardRoutes {
  const { broker, redis, passwords, ownHost } = options;
  const sessions = new Sessions(
    passwords,
    `${redis.prefix}\n${broker?.vhost ?? ''}`,
    ownHost,
    options.signIn,
  );
  const dashboard = new Dashboard(options, broker, redis);
  const actions = new BulkActions((entry) => {
    // This callback runs when a bulk action starts or ends. Both make the dashboard's cached status stale.
    dashboard.watcher.invalidate();
    options.logAct(entry);
  });
  const app = new Hono<Env>();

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
    // Compare the host but not the scheme: behind a TLS-terminating proxy, the origin is https while this server sees
    // http.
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
    // Prevent DNS rebinding: without a password, accept only loopback host names, unless a trusted proxy authenticated
    // the user.
    const isLocal = LOOPBACK.includes(new URL(context.req.url).hostname);
    const isRefused = sessions.needsLink && !isLocal && !sessions.signedIn(context);
    if (isRefused) return context.text('Open the dashboard at 127.0.0.1.\n', 403);
    context.header('cache-control', 'no-store');
    return await next();
  });

  loginRoutes(app, dashboard, sessions);

  const address = new DashboardAddress(dashboard);
  app.use(address.learn);

  app.onError((error, context) => showError(dashboard, context, error));

  const ofQueues = new Hono<Env>();
  taskRoutes(ofQueues, dashboard);
  swarmRoutes(ofQueues, dashboard);
  deadLetterRoutes(ofQueues, dashboard, actions);
  if (dashboard.hasQueues) {
    overviewRoutes(app, dashboard);
    app.route('/', ofQueues);
  } else {
    usageOverviewRoutes(app, dashboard);
    for (const { method, path } of ofQueues.routes)
      app.on(method, path, () => Promise.reject(withoutBroker()));
  }
  rateLimitRoutes(app, dashboard);
  costRoutes(app, dashboard);
  auditLogRoutes(app, dashboard);
  pauseRoutes(app, dashboard);

  return {
    app,
    login: sessions.linkToken,
    announce: (url) => address.announce(url),
    close: () => actions.stopAll(),
  };
}

const FOREIGN =
  'The form was not submitted from this dashboard, or a proxy rewrites the Host header. Nothing was changed. Configure the proxy to forward the header: in nginx with "proxy_set_header Host $http_host;", in Apache with "ProxyPreserveHost On".';

const ERROR_TITLES = {
  400: 'Invalid request',
  403: 'Request rejected',
  404: 'Not found',
  500: 'Internal error',
  503: 'Unavailable',
};

function statusOf(error: Error): keyof typeof ERROR_TITLES {
  // Only the CSRF middleware throws `HTTPException`.
  if (error instanceof HTTPException) return 403;
  if (error instanceof ValidationError) return 400;
  if (error instanceof RejectedError && error.code === 'not_found') return 404;
  return isAgentSwarmError(error) ? 503 : 500;
}

function showError(dashboard: Dashboard, context: Context<Env>, error: Error): Promise<Response> {
  const status = statusOf(error);
  context.status(status);
  const content = (
    <div class="card">
      <Callout tone="bad" title={status === 403 ? FOREIGN : formatError(error)} />
    </div>
  );
  return dashboard.render(context, { title: ERROR_TITLES[status], content });
}
