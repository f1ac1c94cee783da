import type { Server as NodeServer } from 'node:http';

import { createAdaptorServer } from '@hono/node-server';
import { Hono } from 'hono';

import { messageOf, RejectedError, ValidationError } from '../base/core/errors';
import type { BrokerSettings, RedisSettings } from '../base/domain/settings';
import { readFields } from '../base/core/validation';
import { metricsText, type PricePerMillion, unusedPrices } from '../operations/monitoring/metrics';
import { collectSnapshot } from '../operations/monitoring/snapshot';
import { ApiKeys } from './intake/apiKeys';
import { Intake } from './intake/intake';
import { intakeSchema, warnOfSchemas } from './intake/intakeSettings';
import { intakeRoutes } from './intake/intakeRoutes';
import { LargeRequests } from './intake/largeRequests';
import type { DashboardSettings } from './dashboard/dashboard';
import { trustsEverybody } from './dashboard/proxies';
import { type DashboardOptions, type DashboardRoutes, dashboardRoutes } from './dashboard/routes';
import type { Passwords } from './dashboard/session';

export type { SignIn } from './dashboard/proxies';

export interface ServerOptions {
  /** Without RabbitMQ, the server has only costs, budgets and rate limits. */
  readonly broker: BrokerSettings | undefined;
  readonly redis: RedisSettings;
  readonly listen: ListenAddress;
  /** Settings of the HTTP task API; see `intakeSchema`. If omitted, the API is disabled. */
  readonly intake?: unknown;
  /** Listen address of the Prometheus endpoint. If omitted, no metrics are served. */
  readonly metrics?: ListenAddress | undefined;
  readonly prices?: ReadonlyMap<string, PricePerMillion> | undefined;
  /** The dashboard settings. If omitted, the dashboard is disabled. */
  readonly page?: (DashboardSettings & Pick<DashboardOptions, 'signIn'>) | undefined;
  /** The environment variables, which hold the clients' API keys and the dashboard passwords. */
  readonly env: Readonly<Record<string, string | undefined>>;
  log(text: string): void;
}

export interface Server {
  readonly url: string;
  /** The one-time login link. Undefined if the dashboard is disabled or has a full-access password. */
  readonly loginUrl: string | undefined;
  readonly metricsUrl: string | undefined;
  /** Finishes the requests in flight, and then closes all connections. */
  close(): Promise<void>;
}

/**
 * Starts the HTTP server. It starts even if RabbitMQ or Redis is unavailable, and responds with 503 until they are
 * back.
 *
 * @throws ValidationError for invalid settings
 * @throws RejectedError if a listen address is in use
 */
export async function startServer(options: ServerOptions): Promise<Server> {
  const { broker, redis, env, prices } = options;
  const log = oncePerMinute(options.log);
  const app = new Hono({ strict: false });
  app.get('/healthz', (context) => context.text('ok\n'));
  const closing: (() => Promise<void>)[] = [];
  const close = async () => {
    for (const end of closing.reverse()) await end();
  };
  const start = async (served: Hono, address: ListenAddress): Promise<HttpServer> => {
    const server = await listen(served, address);
    closing.push(() => server.close());
    return server;
  };
  try {
    let intakeMetrics = () => '';
    if (options.intake !== undefined) {
      if (!broker) {
        const remedy = 'Add --rabbitmq or set RABBITMQ_URL, or leave out --intake.';
        throw new ValidationError('--intake', 'needs RabbitMQ, which is not configured', remedy);
      }
      const settings = readFields(
        intakeSchema,
        options.intake,
        () => "See docs/reference/http-api.md in the package's repository for an example.",
        '--intake',
      );
      warnOfSchemas(settings, log);
      // Use the unthrottled logger: `ApiKeys` logs only state changes, so suppressing a repeated message would leave
      // the log showing the wrong state.
      const keys = await ApiKeys.read(settings, env, options.log);
      const intake = await Intake.open(settings.queues, broker, redis);
      closing.push(() => intake.close());
      const largeRequests = new LargeRequests({ queues: settings.queues, broker, redis }, log);
      closing.push(() => largeRequests.close());
      const routes = intakeRoutes(intake, largeRequests, settings, keys, log);
      app.route('/', routes.app);
      intakeMetrics = routes.metrics;
    }
    let dashboard: DashboardRoutes | undefined;
    if (options.page) {
      const passwords = readPasswords(env, options.listen);
      warnOfOpenAccess(passwords, options.page, log);
      const { host, port } = options.listen;
      const ownHost = port === 0 ? undefined : `${host}:${port}`;
      const routes = dashboardRoutes({ ...options.page, broker, redis, passwords, ownHost });
      closing.push(async () => routes.close());
      app.route('/', routes.app);
      dashboard = routes;
    }
    const { url } = await start(app, options.listen);
    dashboard?.announce(url);
    const token = dashboard?.login;
    const loginUrl = token === undefined ? undefined : `${url}/login?token=${token}`;
    if (!options.metrics) return { url, loginUrl, metricsUrl: undefined, close };
    const metrics = new Hono();
    metrics.get('/metrics', async (context) => {
      const snapshot = await collectSnapshot(redis, broker);
      const problem = unusedPrices(snapshot, prices);
      if (problem !== undefined) log(problem);
      const text = metricsText(snapshot, prices);
      return context.text(`${text}\n${intakeMetrics()}`);
    });
    // Keep the error out of the response, because it may contain settings and this endpoint is unauthenticated.
    metrics.onError((error, context) => {
      log(messageOf(error));
      return context.text('See the output of agent-swarm serve.\n', 500);
    });
    const { url: metricsUrl } = await start(metrics, options.metrics);
    return { url, loginUrl, metricsUrl: `${metricsUrl}/metrics`, close };
  } catch (error) {
    await close();
    throw error;
  }
}

const LOOPBACK = /^(localhost|127\.[\d.]+|::1)$/;

/** @throws ValidationError if the dashboard listens on a non-loopback address without a full-access password */
function readPasswords(env: ServerOptions['env'], { host }: ListenAddress): Passwords {
  // Strip the trailing line break that secrets from files often have, because users cannot type it into a password
  // field.
  const [full, viewer] = [env.AGENT_SWARM_PASSWORD, env.AGENT_SWARM_VIEWER_PASSWORD].map((text) =>
    text?.trim() ? text.replace(/\r?\n$|\r$/, '') : undefined,
  );
  if (full || LOOPBACK.test(host)) return { full, viewer };
  throw new ValidationError(
    'AGENT_SWARM_PASSWORD',
    `is not set, and others can reach the dashboard at ${host}`,
    'Set a password, listen on 127.0.0.1, or disable the dashboard with --no-page.',
  );
}

function warnOfOpenAccess(
  { full, viewer }: Passwords,
  { signIn }: Pick<DashboardOptions, 'signIn'>,
  log: ServerOptions['log'],
): void {
  if (full !== undefined && full === viewer) {
    log('AGENT_SWARM_VIEWER_PASSWORD equals AGENT_SWARM_PASSWORD, so viewers have full access.');
  }
  if (signIn && trustsEverybody(signIn)) {
    log(
      '--proxy trusts every IP address: anyone who can reach this server can sign in under any name.',
    );
  }
}

const REPEAT_MS = 60_000;

/**
 * Wraps `log` to write each distinct message at most once a minute. Otherwise every request would log the same error
 * while RabbitMQ or Redis is down.
 */
function oncePerMinute(log: (text: string) => void): (text: string) => void {
  const logged = new Map<string, number>();
  return (text) => {
    const now = performance.now();
    if (now - (logged.get(text) ?? -Infinity) < REPEAT_MS) return;
    if (logged.size > 100) logged.clear();
    logged.set(text, now);
    log(text);
  };
}

export interface ListenAddress {
  readonly host: string;
  readonly port: number;
}

interface HttpServer {
  /** The server's base URL, such as `http://127.0.0.1:8780`. */
  readonly url: string;
  /** Stops accepting connections, and resolves once all requests in flight have finished, or after 10 s. */
  close(): Promise<void>;
}

/** Timeouts in ms that protect the server from slow or stalled clients. */
const TIMEOUTS = {
  headersTimeout: 10_000,
  requestTimeout: 30_000,
  keepAliveTimeout: 60_000,
  connectionsCheckingInterval: 5000,
};
const MAX_CONNECTIONS = 5000;
const CLOSE_MS = 10_000;

/** @throws RejectedError when the address is in use or does not exist */
export async function listen(app: Hono, { host, port }: ListenAddress): Promise<HttpServer> {
  const server = createAdaptorServer({ fetch: app.fetch, serverOptions: TIMEOUTS }) as NodeServer;
  server.maxConnections = MAX_CONNECTIONS;
  await new Promise<void>((resolve, reject) => {
    server.once('error', (error) => {
      const problem = `Cannot listen on ${host}:${port}: ${messageOf(error)}`;
      reject(
        new RejectedError('conflict', problem, 'Choose a different host or port with --listen.'),
      );
    });
    server.listen(port, host, resolve);
  });
  const bound = server.address();
  const actual = typeof bound === 'object' && bound ? bound.port : port;
  return {
    url: `http://${host.includes(':') ? `[${host}]` : host}:${actual}`,
    async close() {
      const closed = new Promise<void>((resolve) => server.close(() => resolve()));
      // Keep closing idle connections, because a keep-alive connection would stay open after its last response and
      // delay the shutdown.
      const idle = setInterval(() => server.closeIdleConnections(), 50);
      const late = setTimeout(() => server.closeAllConnections(), CLOSE_MS);
      await closed;
      clearInterval(idle);
      clearTimeout(late);
    },
  };
}
