import type { IncomingMessage, ServerResponse } from 'node:http';

import { readBody, sendJson } from '../../process/loopback';
import { Watchers } from '../../time/watchers';
import { seededChance } from './chance';
import { CURRENT_MODELS, findRejection } from './currentModels';
import * as errors from './errors';
import { FaultPlan } from './faults';
import { rateHeaders, retryHeaders } from './headers';
import { Limits, type Refused } from './limits';
import { parseBody } from './mediaRequest';
import type { Fault, ProviderOptions } from './options';
import { composeReply } from './reply';
import { readRequest, type LlmRequest } from './request';
import { findRoute, type Api } from './routes';
import { sendReply } from './sendReply';

/** Matches the per-deployment prefix of Azure's URL paths. */
const DEPLOYMENT = /^\/openai\/deployments\/[^/]+/;
/** The models that `GET /v1/models` lists for credential tests. Requests may name any model. */
const MODELS = ['stand-in', 'gpt-5-mini', ...CURRENT_MODELS];

/** One request in the mock provider's log. */
export interface Call {
  /** The request's sequence number in arrival order, starting at 1. */
  readonly number: number;
  /** When the request arrived and ended, as Unix time in ms. `endedAt` is unset while it is in flight. */
  readonly at: number;
  endedAt?: number;
  /** When the request passed the rate limits and processing began, as Unix time in ms. */
  admittedAt?: number;
  /**
   * The API that was called. Unset for invalid requests, and for requests that involve no model, such as `GET
   * /v1/models`.
   */
  api?: Api;
  model?: string;
  stream?: boolean;
  taskId?: string | undefined;
  /** The HTTP status, or `dropped` if the provider closed the connection, or `aborted` if the client disconnected. */
  status?: number | 'dropped' | 'aborted';
  /** The reason for HTTP 429. */
  refusedBy?: Refused['by'] | 'fault';
  /** The tokens charged. 0 for a rejected request. */
  inputTokens: number;
  outputTokens: number;
}

/** A request that is still waiting for its response. */
interface Open {
  readonly call: Call;
  readonly response: ServerResponse;
  /** Aborts when the client disconnects. */
  readonly signal: AbortSignal;
  refuse(status: number, error: errors.ErrorBody, headers?: Record<string, string>): void;
}

function inFormatOf(
  api: Api | undefined,
  status: number,
  error: errors.ErrorBody,
  headers?: Record<string, string>,
): unknown {
  if (api === 'messages') return errors.anthropicError(status, error);
  if (api?.startsWith('gemini')) return errors.geminiError(status, error, headers?.['retry-after']);
  return error;
}

/**
 * The request handler of the mock LLM provider. It logs each request, validates it, applies injected faults, enforces
 * the rate limits, and then responds.
 */
export class ProviderServer {
  readonly calls: Call[] = [];
  readonly limits: Limits;
  readonly watchers = new Watchers(() => {
    const statuses = this.calls.map(({ status = 'running' }) => status);
    return `${statuses.length} calls: ${statuses.join(', ')}`;
  });
  private readonly chance = seededChance(1);
  private readonly faults = new FaultPlan(this.chance);

  constructor(private options: ProviderOptions) {
    this.limits = new Limits(Date.now, options, options);
  }

  configure(partial: Partial<ProviderOptions>): void {
    this.options = { ...this.options, ...partial };
    this.limits.setLimits(this.options);
  }

  async handle(request: IncomingMessage, response: ServerResponse): Promise<void> {
    const { pathname } = new URL(request.url ?? '/', 'http://provider');
    const path = pathname.replace(DEPLOYMENT, '/v1');
    const number = this.calls.length + 1;
    const call: Call = { number, at: Date.now(), inputTokens: 0, outputTokens: 0 };
    this.calls.push(call);
    const gone = new AbortController();
    response.once('close', () => {
      gone.abort();
      this.end(call, 'aborted');
    });
    const route = request.method === 'POST' ? findRoute(path) : undefined;
    const send = (status: number, body: unknown, headers: Record<string, string> = {}) => {
      this.end(call, status);
      sendJson(response, status, body, { 'x-request-id': `req_${call.number}`, ...headers });
    };
    const refuse: Open['refuse'] = (status, error, headers) =>
      send(status, inFormatOf(route?.api, status, error, headers), headers);

    if (request.method === 'GET' && path === '/v1/models') {
      const data = MODELS.map((id) => ({ id, object: 'model', created: 0, owned_by: 'stand-in' }));
      return send(200, { object: 'list', data });
    }
    if (route === undefined) return refuse(404, errors.unknownPath(request.method ?? '', path));
    const { apiKey } = this.options;
    if (apiKey !== undefined && request.headers.authorization !== `Bearer ${apiKey}`) {
      return refuse(401, errors.errorBody('Incorrect API key provided.', 'invalid_request_error'));
    }
    let read: LlmRequest;
    let body: unknown;
    try {
      body = parseBody(await readBody(request), request.headers['content-type']);
      read = readRequest(route, body);
    } catch (error) {
      return refuse(400, errors.errorBody(String(error), 'invalid_request_error'));
    }
    const { api, model, stream, taskId } = read;
    Object.assign(call, { api, model, stream, taskId });
    const rejection = this.options.currentModels && findRejection(read, body);
    if (rejection) {
      return refuse(rejection.status, errors.errorBody(rejection.message, 'invalid_request_error'));
    }
    this.watchers.changed();
    await this.process({ call, response, signal: gone.signal, refuse }, read);
  }

  private async process(open: Open, request: LlmRequest): Promise<void> {
    const { call, response, refuse } = open;
    const fault = this.faults.next(request, this.options.faults);
    if (fault?.kind === 'hang') return;
    if (fault?.kind === 'drop' && fault.at === 'start') {
      this.end(call, 'dropped');
      response.destroy();
      return;
    }
    if (fault?.kind === 'status') {
      if (fault.status === 429) call.refusedBy = 'fault';
      const { retryAfterSeconds: seconds } = fault;
      const headers = retryHeaders(seconds && seconds * 1000, this.options.countsAs);
      return refuse(fault.status, errors.injected(fault.status, fault.message), headers);
    }
    await this.answer(open, request, fault);
  }

  /**
   * Enforces the rate limits and sends the response.
   *
   * @param fault if set, the connection is dropped before the response is complete
   */
  private async answer(
    { call, response, signal, refuse }: Open,
    request: LlmRequest,
    fault: Fault | undefined,
  ): Promise<void> {
    const { countsAs, rateHeaders: hasHeaders, ...options } = this.options;
    const reply = composeReply(request, this.options, call.number);
    const counted = { ...reply.usage, maxOutput: request.maxOutputTokens };
    const { refused, limits } = this.limits.arrive(counted);
    const headers = {
      'x-request-id': `req_${call.number}`,
      ...(hasHeaders && rateHeaders(limits, countsAs, Date.now())),
    };
    if (refused) {
      call.refusedBy = refused.by;
      const isTold = options.retryAfter === 'window';
      const retry = isTold ? retryHeaders(refused.retryAfterMs, countsAs) : {};
      const error = errors.limitReached(request.model, refused, countsAs);
      return refuse(429, error, { ...headers, ...retry });
    }
    call.admittedAt = Date.now();
    call.inputTokens = reply.usage.input;
    call.outputTokens = reply.usage.output;
    const { latencyMs, jitter, tokensPerSecond = Infinity } = options;
    const factor = 1 + jitter * (2 * this.chance('latency', request.input) - 1);
    const tokensMs = (reply.usage.output / tokensPerSecond) * 1000;
    const lost = fault !== undefined;
    if (options.hold) await options.hold(request);
    const sent = sendReply(response, {
      request,
      reply,
      firstMs: latencyMs * factor,
      totalMs: (latencyMs + tokensMs) * factor,
      headers,
      gzip: options.gzip === true && /gzip/.test(response.req.headers['accept-encoding'] ?? ''),
      signal,
      lost,
      end: () => {
        this.limits.end(counted);
        this.end(call, signal.aborted ? 'aborted' : lost ? 'dropped' : 200);
      },
    });
    this.watchers.changed();
    await sent;
    if (lost) response.destroy();
  }

  private end(call: Call, status: Call['status']): void {
    if (call.endedAt !== undefined) return;
    call.status = status;
    call.endedAt = Date.now();
    this.watchers.changed();
  }
}
