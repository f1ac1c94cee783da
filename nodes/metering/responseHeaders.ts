import { AsyncLocalStorage } from 'node:async_hooks';
import { subscribe } from 'node:diagnostics_channel';

import { currentTime, LITELLM_COST_HEADER, ResponseUsage } from '../../src';

/** The headers of a response that state rate limits or its cost. */
export interface ProviderResponse {
  readonly status: number;
  /** When its request was sent, ms since 1970. */
  readonly sentAt: number;
  /** Names in lower case. */
  readonly headers: ReadonlyMap<string, string>;
}

/** A call of a model, which may make several requests. */
export interface ObservedCall {
  readonly id: string;
  /** The last one with such headers. */
  response?: ProviderResponse | undefined;
  /** The billing details of the last response, before LangChain dropped any. */
  raw?: ResponseUsage | undefined;
  /** Later requests do not belong to it. In Node 20 those of the same run would still be found. */
  ended: boolean;
  /** Gets each request of undici or of Node's http that the call sends. */
  onRequest?(request: object): void;
}

const calls = new AsyncLocalStorage<ObservedCall>();

/**
 * Observes the requests that the running function and its callers make from now on. The callback of a model must call
 * this before it awaits anything: later its caller has another context, and nothing is observed.
 *
 * @param id of the call. Several callbacks of one call share what is observed
 */
export function observeCall(id: string): ObservedCall {
  subscribeOnce();
  const current = observedCall();
  if (current?.id === id) return current;
  const call = { id, ended: false };
  calls.enterWith(call);
  return call;
}

/** Observes the requests of one function, and none of its caller. */
export function observeDuring<T>(call: ObservedCall, send: () => T): T {
  subscribeOnce();
  return calls.run(call, send);
}

/** The call to which the running function belongs. */
export function observedCall(): ObservedCall | undefined {
  const call = calls.getStore();
  return call?.ended ? undefined : call;
}

/** Starts to collect the billing details of a response. Returns the function that takes its body or its events. */
export function observeResponse(): ((bodyOrEvent: unknown) => void) | undefined {
  const call = observedCall();
  if (!call) return undefined;
  const raw = (call.raw = new ResponseUsage());
  return (bodyOrEvent) => void raw.add(bodyOrEvent);
}

interface SentRequest {
  readonly call: ObservedCall;
  readonly sentAt: number;
}

/** By the request objects of undici and of Node's http. */
const requests = new WeakMap<object, SentRequest>();

/** What the channels publish: undici the headers as a list of names and values, http as an object. */
interface Published {
  readonly request: { readonly method?: string };
  readonly response: {
    readonly statusCode?: number;
    readonly headers: readonly (Buffer | string)[] | Readonly<Record<string, unknown>>;
  };
}

let subscribed = false;

/** `fetch` and most SDKs use undici; AWS and axios use http. */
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
  // To a proxy, which answers it before the provider is reached.
  if (request.method === 'CONNECT') return;
  requests.set(request, { call, sentAt: currentTime() });
  call.onRequest?.(request);
}

function onResponse(message: unknown): void {
  const { request, response } = message as Published;
  const sent = requests.get(request);
  if (!sent || sent.call.ended) return;
  const headers = keptHeaders(response.headers);
  // Such as the answer of a tracing service, which may come after that of the provider.
  if (headers.size === 0) return;
  sent.call.response = { status: response.statusCode ?? 0, sentAt: sent.sentAt, headers };
}

/** Cohere's `x-trial-endpoint-call-limit` has a name of its own. Bedrock counts tokens in headers. */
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
