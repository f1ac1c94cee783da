import { ClientRequest, type IncomingMessage } from 'node:http';
import { Readable } from 'node:stream';

import {
  factsOfBody,
  failureInBody,
  type Fields,
  fieldsIn,
  parseResponseBody,
  storedBody,
  usageOfBody,
} from '../../../../src/internal';
import { wantsFullResponse } from '../../n8nInternals/runningExecution/requestHelpers';
import type { Outcome } from '../llmRequest';
import { CHARS_PER_TOKEN, charsOf, tokensOf } from '../measure';
import {
  type ObservedCall,
  observedCall,
  observeDuring,
  type ProviderResponse,
} from '../responseHeaders';
import { peek } from './peek';
import type { ApiRequest } from './request';

/** Larger responses are not parsed, and their usage is estimated instead. */
const MAX_RESPONSE_BYTES = 32 * 2 ** 20;
/** The default timeout of n8n's HTTP Request node. */
const IDLE_MS = 300_000;
const CALL_ID = 'http';

/**
 * Returns whether the current code runs inside a request that is already being metered. n8n's OAuth helpers call other
 * helpers, which must not count the request again.
 */
export const isWithinAttempt = (): boolean => observedCall()?.id === CALL_ID;

/** The result of one call to an n8n request helper. */
export interface HttpAttempt {
  readonly outcome: Outcome;
  /** The parsed response, if it could be read. */
  readonly body?: unknown;
  /** The number of bytes of the response stream that are buffered in memory. */
  readonly bufferedBytes?: number | undefined;
  /** Returns the result of n8n's HTTP request helper, or rethrows its error. */
  deliver(): unknown;
  /** Releases the connection of a response that will not be passed to the node. */
  discard?(): void;
}

/**
 * Sends a request once through n8n's HTTP helper, and derives the outcome from the response or error. Never rejects.
 *
 * @param signal aborts the request
 * @param mayBuffer whether a successful response stream may be buffered before the node reads it
 */
export async function attempt(
  sent: ApiRequest,
  send: () => Promise<unknown>,
  signal: AbortSignal,
  mayBuffer: () => boolean,
): Promise<HttpAttempt> {
  const wire = new Wire(sent.url, signal);
  try {
    return await read(sent, await observeDuring(wire, send), wire, mayBuffer);
  } catch (error) {
    return {
      outcome: { error, response: wire.response, wasSent: wire.wasUsed },
      deliver() {
        throw error;
      },
    };
  } finally {
    wire.ended = true;
  }
}

/**
 * Observes the underlying HTTP requests of one n8n helper call. Most helpers neither return the status and headers nor
 * accept an abort signal, so this class captures the status and headers and aborts the request directly.
 */
class Wire implements ObservedCall {
  readonly id = CALL_ID;
  response: ProviderResponse | undefined;
  ended = false;
  wasUsed = false;
  head: Pick<IncomingMessage, 'statusCode' | 'headers'> | undefined;

  constructor(
    private readonly url: URL,
    private readonly signal: AbortSignal,
  ) {}

  onRequest(request: object): void {
    this.wasUsed = true;
    // Ignore unrelated requests that n8n's HTTP helper sends, for example to refresh an OAuth token.
    if (!(request instanceof ClientRequest) || !request.path.includes(this.url.pathname)) return;
    request.once('response', ({ statusCode = 200, headers }) => {
      // Do not record the status of a redirect. n8n follows the redirect, and the final response may come from a path
      // that this class does not watch.
      if (statusCode < 300 || statusCode >= 400) this.head = { statusCode, headers };
    });
    const abort = () => void request.destroy();
    if (this.signal.aborted) queueMicrotask(abort);
    this.signal.addEventListener('abort', abort);
    request.once('close', () => this.signal.removeEventListener('abort', abort));
  }
}

async function read(
  sent: ApiRequest,
  result: unknown,
  wire: Wire,
  mayBuffer: () => boolean,
): Promise<HttpAttempt> {
  const full = wantsFullResponse(sent.options) ? fieldsIn(result) : undefined;
  const { statusCode = 200, headers }: Fields = full ?? wire.head ?? {};
  const hasFailed = Number(statusCode) >= 300;
  const contentType = String(fieldsIn(headers)['content-type']);
  const isBinary = /^(?:audio|image|video)\//.test(contentType);
  // A cached response is served as JSON, and a node that reads the headers would treat another type differently.
  const reuse = full && !contentType.includes('application/json') ? undefined : sent.reuse;
  const given = full ? full.body : result;
  const peeked =
    given instanceof Readable && !isBinary && (hasFailed || mayBuffer())
      ? await peek(given, MAX_RESPONSE_BYTES, Number(sent.options.timeout) || IDLE_MS)
      : undefined;
  const body = isBinary ? undefined : parsed(peeked?.content ?? given);
  const { response } = wire;
  const error = hasFailed
    ? { message: `HTTP ${Number(statusCode)}`, statusCode, headers, body }
    : peeked?.error;
  return {
    outcome: error ? { error, response } : outcomeOf({ ...sent, reuse }, body, response),
    body,
    bufferedBytes: peeked?.stream.readableLength,
    deliver() {
      if (!peeked) return result;
      return full ? Object.assign(full, { body: peeked.stream }) : peeked.stream;
    },
    discard: () => void peeked?.stream.destroy(),
  };
}

function parsed(body: unknown): unknown {
  if (typeof body !== 'string' && !Buffer.isBuffer(body)) {
    return body instanceof Readable ? undefined : body;
  }
  return body.length < MAX_RESPONSE_BYTES ? parseResponseBody(body.toString()) : undefined;
}

/** The outcome of a response with a 2xx status, whose body may still report an error. */
export function outcomeOf(sent: ApiRequest, body: unknown, response?: ProviderResponse): Outcome {
  const { tokens, charges, model, error } = usageOfBody(sent.api.kind, body, response?.headers);
  if (error) return { ...failureInBody(error, tokens && { ...tokens, ...charges }), response };
  const used = { ...(tokens ?? estimate(sent, body)), ...charges };
  return { used, model, response, stored: sent.reuse && storedBody(body, sent.body) };
}

/**
 * Estimates the tokens for a response that reports no usage. Omits `output` if the output tokens cannot be estimated.
 * The request's cost is then unknown.
 */
function estimate({ api, request }: ApiRequest, body: unknown) {
  const estimated = { input: request.input, by: 'estimate' } as const;
  if (request.mayBeUnpriced) return { ...estimated, input: 0 };
  if (api.kind === 'embeddings') return { ...estimated, output: 0 };
  const texts = [body].flat().map((one) => factsOfBody(one).text);
  const chars = charsOf(texts.join(''), CHARS_PER_TOKEN);
  return chars === 0 ? estimated : { ...estimated, output: tokensOf(chars, CHARS_PER_TOKEN) };
}
