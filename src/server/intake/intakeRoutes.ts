import { type Context, Hono } from 'hono';
import { bodyLimit } from 'hono/body-limit';
import { HTTPException } from 'hono/http-exception';

import { MetricsPage } from '../../operations/monitoring/metrics';
import type { ApiKeys, Client } from './apiKeys';
import type { Intake } from './intake';
import type { IntakeSettings } from './intakeSettings';
import type { LargeRequests } from './largeRequests';
import { openApi } from './openApi';
import {
  type IntakeResponse,
  errorResponse,
  respondToTasks,
  tooLarge,
  unavailable,
} from './taskRequests';

/** Maximum size of a request body, in bytes. */
const MAX_REQUEST_BYTES = 4 * 1024 * 1024;
const TOO_MANY_BYTES = `exceeds ${MAX_REQUEST_BYTES} bytes`;
/** Maximum combined size of all request bodies in flight, in bytes. Requests that would exceed it get HTTP 503. */
const MAX_BYTES_IN_FLIGHT = 256 * 1024 * 1024;
/**
 * Bodies larger than this many bytes are processed in a worker thread. JSON with many keys takes up to 1 ms per KiB,
 * which would block the event loop.
 */
const MAX_BYTES_HERE = 64 * 1024;

interface Env {
  /** The authenticated API client. */
  Variables: { client: Client };
}

export interface IntakeRoutes {
  readonly app: Hono<Env>;
  /** Returns the request and task counters since start-up, in Prometheus text format. */
  metrics(): string;
}

/**
 * Builds the routes of the HTTP task API:
 *
 * - `POST /tasks/<queue>`: 202 with each task's status URL; otherwise 400, 401, 403, 404, 413, 415, or 503 with
 *   Retry-After.
 * - `GET /tasks/<status token>`: the task's state, attempt, and result or failure reason.
 * - `GET /openapi.json`: the OpenAPI description, limited to the queues that the API key may use.
 *
 * @param log receives the cause of a 503 response, which is withheld from clients because it can contain host names
 */
export function intakeRoutes(
  intake: Intake,
  largeRequests: LargeRequests,
  settings: IntakeSettings,
  keys: ApiKeys,
  log: (text: string) => void,
): IntakeRoutes {
  const app = new Hono<Env>();
  const send = (context: Context, { status, json, headers, problem }: IntakeResponse): Response => {
    if (problem !== undefined) log(problem);
    return context.json(json, status, headers);
  };
  const requests = new Map<string, number>();
  let accepted = 0;
  let bytesInFlight = 0;

  app.use(async (context, next) => {
    await next();
    const label = `${context.req.method} ${context.res.status}`;
    requests.set(label, (requests.get(label) ?? 0) + 1);
  });

  app.onError((error, context) => {
    if (error instanceof HTTPException) return error.getResponse();
    return send(context, errorResponse(error));
  });

  app.post(
    '/tasks/:queue',
    async (context, next) => {
      const queue = context.req.param('queue');
      const client = await keys.authenticate(context.req.header('authorization'));
      if (!client) return unauthorized(context);
      if (!Object.hasOwn(settings.queues, queue)) {
        return context.json({ error: 'not_found', message: 'Queue not found.' }, 404);
      }
      if (!client.queues.includes(queue)) {
        const message = `"${client.name}" is not allowed to send to this queue.`;
        return context.json({ error: 'permission_denied', message }, 403);
      }
      if (!/^(identity)?$/i.test(context.req.header('content-encoding') ?? '')) {
        const message =
          'Compressed bodies are not accepted. Send the request without Content-Encoding.';
        return context.json({ error: 'unsupported', message }, 415);
      }
      context.set('client', client);
      const bytes = Number(context.req.header('content-length') ?? MAX_REQUEST_BYTES);
      if (bytes > MAX_REQUEST_BYTES) return send(context, tooLarge(TOO_MANY_BYTES));
      if (bytesInFlight + bytes > MAX_BYTES_IN_FLIGHT) return send(context, unavailable('busy'));
      bytesInFlight += bytes;
      try {
        return await next();
      } finally {
        bytesInFlight -= bytes;
      }
    },
    bodyLimit({
      maxSize: MAX_REQUEST_BYTES,
      onError: (context) => send(context, tooLarge(TOO_MANY_BYTES)),
    }),
    async (context) => {
      const body = await context.req.arrayBuffer();
      const { name: client, tenant } = context.get('client');
      // Authenticate again, because the API key may have been revoked during a slow upload.
      const current = await keys.authenticate(context.req.header('authorization'));
      if (current?.name !== client) return unauthorized(context);
      const request = {
        queue: context.req.param('queue'),
        client,
        tenant,
        body,
        contentType: context.req.header('content-type'),
        key: context.req.header('idempotency-key'),
        traceparent: context.req.header('traceparent'),
        base: settings.public_url?.replace(/\/$/, '') ?? new URL(context.req.url).origin,
      };
      const response = await (request.body.byteLength > MAX_BYTES_HERE
        ? largeRequests.respond(request)
        : respondToTasks(intake, request));
      accepted += response.accepted ?? 0;
      return send(context, response);
    },
  );

  app.get('/tasks/:address', async (context) => {
    const status = await intake.status(context.req.param('address'));
    context.header('cache-control', 'no-store');
    if (status) return context.json(status);
    return context.json(
      { error: 'not_found', message: 'This is not a valid task status URL.' },
      404,
    );
  });

  app.get('/openapi.json', async (context) => {
    const client = await keys.authenticate(context.req.header('authorization'));
    context.header('vary', 'authorization');
    return context.json(openApi(settings, client?.queues ?? [], client?.tenant));
  });

  return {
    app,
    metrics() {
      const page = new MetricsPage();
      for (const [label, count] of requests) {
        const [method = '', status = ''] = label.split(' ');
        const help = 'HTTP requests handled';
        page.counter('http_requests_total', help, { method, status }, count);
      }
      page.counter('http_tasks_accepted_total', 'Tasks accepted with HTTP 202', {}, accepted);
      return page.text;
    },
  };
}

function unauthorized(context: Context): Response {
  context.header('www-authenticate', 'Bearer');
  const message = 'Send your API key as Authorization: Bearer <key>.';
  return context.json({ error: 'authentication_failed', message }, 401);
}
