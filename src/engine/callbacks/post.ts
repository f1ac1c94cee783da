import { type IncomingHttpHeaders, request as httpRequest } from 'node:http';
import { request as httpsRequest } from 'node:https';

import { messageOf } from '../../base/core/errors';

/** How long to wait for a callback's response. The Standard Webhooks specification recommends 15 to 30 s. */
export const RESPONSE_TIMEOUT_MS = 20_000;

export type PostResult =
  | { readonly kind: 'response'; readonly status: number; readonly headers: IncomingHttpHeaders }
  | { readonly kind: 'timeout' }
  | { readonly kind: 'error'; readonly message: string }
  | { readonly kind: 'aborted' };

interface Post {
  readonly url: string;
  readonly headers: Readonly<Record<string, string>>;
  readonly body: string;
}

/**
 * Sends one POST request without following redirects. Failures are returned as a result, not thrown.
 *
 * It uses Node's global agents, which n8n replaces to apply its proxy settings. `fetch` would bypass them.
 */
export async function post({ url, headers, body }: Post, signal: AbortSignal): Promise<PostResult> {
  if (signal.aborted) return { kind: 'aborted' };
  return await new Promise((resolve) => {
    const send = new URL(url).protocol === 'https:' ? httpsRequest : httpRequest;
    const request = send(url, {
      method: 'POST',
      // Some firewalls reject requests without `accept` and `user-agent` headers.
      headers: { accept: '*/*', 'user-agent': 'node', ...headers },
    });
    const timer = setTimeout(() => cancel({ kind: 'timeout' }), RESPONSE_TIMEOUT_MS);
    const abort = () => cancel({ kind: 'aborted' });
    function settle(result: PostResult): void {
      clearTimeout(timer);
      signal.removeEventListener('abort', abort);
      resolve(result);
    }
    // Resolve the promise explicitly: a request that is still waiting for a proxy tunnel emits no event when destroyed.
    function cancel(result: PostResult): void {
      settle(result);
      request.destroy();
    }
    signal.addEventListener('abort', abort);
    request.on('error', (error) => settle({ kind: 'error', message: describe(error) }));
    request.on('response', (response) => {
      settle({ kind: 'response', status: response.statusCode ?? 0, headers: response.headers });
      // Discard the response body, and destroy the request if the body is incomplete: an endless body would keep the
      // connection open.
      response.on('error', () => undefined).resume();
      setImmediate(() => response.complete || request.destroy());
    });
    request.end(body);
  });
}

/**
 * Returns an error's message. If all IP addresses of a host fail, Node reports an AggregateError without a message, so
 * its first inner error is used.
 */
const describe = (error: Error): string =>
  messageOf(error instanceof AggregateError ? (error.errors[0] ?? error) : error);
