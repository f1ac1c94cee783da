import { AsyncLocalStorage } from 'node:async_hooks';
import { subscribe } from 'node:diagnostics_channel';

import { currentTime, FoldedResponse, LITELLM_COST_HEADER } from '../../../src/internal';

/*
 * Captures the rate limit and cost headers of provider responses, which LangChain and n8n's request helpers often drop.
 * HTTP traffic is observed through Node's diagnostics channels, and attributed to an LLM call through
 * `AsyncLocalStorage`.
 */

/** The status of a provider's response, and its rate limit and cost headers. */
export interface ProviderResponse {
  readonly status: number;
  /** When the request was sent, as Unix time in ms. */
  readonly sentAt: number;
  /** Header values by lower-case name. */
  readonly headers: ReadonlyMap<string, string>;
}

/** One call to an LLM, which may send several HTTP requests. */
export interface ObservedCall {
  readonly id: string;
  /** The most recent response that had rate limit or cost headers. */
  response?: ProviderResponse | undefined;
  /** The billing details and the error of the last raw response, including those that LangChain drops. */
  raw?: FoldedResponse | undefined;
  /**
   * Set when the LLM call has ended, so that later HTTP requests are not attributed to it. Needed because
   * the call's async context can leak into the rest of the n8n node's run.
   */
  ended: boolean;
  /** Called with each undici or `node:http` request that this call sends. */
  onRequest?(request: object): void;
}

const calls = new AsyncLocalStorage<ObservedCall>();

/**
 * Starts observing the HTTP requests of an LLM call, by attaching the call to the current async context.
 *
 * In a LangChain callback, call this before the first `await`. After an `await`, the callback no longer shares its
 * async context with the model, so the model's requests would be missed.
 *
 * @param id identifies the LLM call. Callbacks that pass the same ID share one `ObservedCall`.
 */
export function observeCall(id: string): ObservedCall {
  subscribeOnce();
  const current = observedCall();
  if (current?.id === id) return current;
  const call = { id, ended: false };
  calls.enterWith(call);
  return call;
}

/**
 * Observes only the HTTP requests made within `send`. Unlike `observeCall`, this does not affect the caller's async
 * context.
 */
export function observeDuring<T>(call: ObservedCall, send: () => T): T {
  subscribeOnce();
  return calls.run(call, send);
}

/** Returns the LLM call in the current async context, unless it has ended. */
export function observedCall(): ObservedCall | undefined {
  const call = calls.getStore();
  return call?.ended ? undefined : call;
}

/**
 * Starts collecting the billing details of a response. Returns a function to call with the response body, or with each
 * stream event.
 */
export function observeResponse(): ((bodyOrEvent: unknown) => void) | undefined {
  const call = observedCall();
  if (!call) return undefined;
  const raw = (call.raw = new FoldedResponse());
  return (bodyOrEvent) => void raw.add(bodyOrEvent);
}

interface SentRequest {
  readonly call: ObservedCall;
  readonly sentAt: number;
}

/** Maps undici and `node:http` request objects to the LLM call that sent them. */
const requests = new WeakMap<object, SentRequest>();

/**
 * A diagnostics channel message. undici gives the headers as a flat array of names and values, and `node:http` as an
 * object.
 */
interface Published {
  readonly request: { readonly method?: string };
  readonly response: {
    readonly statusCode?: number;
    readonly headers: readonly (Buffer | string)[] | Readonly<Record<string, unknown>>;
  };
}

let subscribed = false;

/**
 * Subscribes to the diagnostics channels of both HTTP clients: undici (`fetch` and most SDKs) and `node:http` (AWS and
 * axios).
 */
function subscribeOnce(): void {
  if (subscribed) return;
  subscribed = true;
  subscribe('undici:request:create', onRequest);
  subscribe('undici:request:headers', onResponse);
  subscribe('http.client.request.start', onRequest);
  subscribe('http.client.response.finish', onResponse);
}

function onRequest(message: unknown): void {
  const call = observedCall();
  if (!call) return;
  const { request } = message as Published;
  // Ignore CONNECT requests, which are answered by a proxy rather than by the provider.
  if (request.method === 'CONNECT') return;
  requests.set(request, { call, sentAt: currentTime() });
  call.onRequest?.(request);
}

function onResponse(message: unknown): void {
  const { request, response } = message as Published;
  const sent = requests.get(request);
  if (!sent || sent.call.ended) return;
  const headers = keptHeaders(response.headers);
  // Ignore responses without relevant headers, such as a tracing service's, so that they do not overwrite the
  // provider's response.
  if (headers.size === 0) return;
  sent.call.response = { status: response.statusCode ?? 0, sentAt: sent.sentAt, headers };
}

/** Matches rate limit headers, including Cohere's `x-trial-endpoint-call-limit`, and Bedrock's token count header. */
const ABOUT_LIMITS = /rate-?limit|retry-after|endpoint-call|input-token-count/;

function keptHeaders(headers: Published['response']['headers']): Map<string, string> {
  const list = Array.isArray(headers) ? (headers as unknown[]) : Object.entries(headers).flat();
  const kept = new Map<string, string>();
  for (let at = 0; at < list.length; at += 2) {
    const name = String(list[at]).toLowerCase();
    if (ABOUT_LIMITS.test(name) || name === LITELLM_COST_HEADER)
      kept.set(name, String(list[at + 1]));
  }
  return kept;
}
