import {
  currentTime,
  type Fields,
  firstIn,
  jsonIn,
  mask,
  providerOfNode,
  readRefusal,
  type RunError,
  stringIn,
  truncate,
  urlIn,
  waitInFields,
  waitInHeaders,
  waitInText,
} from '../../../src/internal';
import { statusOfMessage } from '../n8nInternals/access/n8nTexts';
import { remedyFor } from './futileErrors';

const MAX_MESSAGE = 2000;
const MAX_STACK = 4000;
const MAX_CODE = 100;

/**
 * Normalises an execution error to a `RunError`. Accepts every shape that n8n produces:
 * - an Error or a copy of its fields, whose `httpCode` is a status string or a code such as ECONNRESET
 * - an error from axios or a provider's SDK
 * - a plain object, in queue mode
 * - a string
 *
 * Only known fields are copied, to avoid leaking secrets: an error's `node` contains all parameters, and its `request`
 * contains the sent headers.
 *
 * @param also other objects that describe the same error, such as the error of the sub-node that caused it
 * @param now Unix time in ms, used when Retry-After is a date
 * @param isModel whether the error comes from an LLM request. By default this is inferred from the error's node type.
 */
export function readRunError(
  error: unknown,
  also: readonly unknown[] = [],
  now = currentTime(),
  isModel?: boolean,
): RunError {
  const outer = [error, ...also].flatMap((each): Fields[] => {
    if (typeof each === 'string') return [{ message: each }];
    return typeof each === 'object' && each !== null ? [each as Fields] : [];
  });
  const layers = outer.flatMap(layersOf);
  const texts = layers.flatMap((layer) => [
    ...TEXT_FIELDS.flatMap((name) => stringIn(layer[name]) ?? []),
    ...originalMessages(layer),
  ]);
  const httpStatus = readStatus(layers, texts);
  const headers = layers.flatMap((layer) => headersOf(layer.headers) ?? []);
  const retryAfterMs =
    firstIn(headers, (each) =>
      waitInHeaders(new Map([...each, [':status', String(httpStatus)]]), now),
    ) ??
    firstIn(layers, (layer) => waitInFields(layer, now)) ??
    firstIn(texts, (text) => waitInText(text, now));
  const codes = [...layers.flatMap(codesOf), ...texts.filter((text) => CODE_AS_TEXT.test(text))];
  const response = {
    status: httpStatus,
    codes,
    texts,
    hasWait: retryAfterMs !== undefined,
    isModel: isModel ?? layers.some(({ node }) => callsModel(stringIn(fieldsOf(node)?.type))),
  };
  const message = readMessage(layers);
  const stack = firstIn(outer, (layer) => stringIn(layer.stack));
  return {
    name: firstIn(outer, ({ name }) => stringIn(name)) ?? 'Error',
    message,
    httpStatus,
    stack: stack && cut(stack, MAX_STACK),
    node: firstIn(outer, ({ node }) =>
      stringIn(typeof node === 'object' ? (node as Fields | null)?.name : node),
    ),
    host: readHost(layers, texts),
    code: readCode(layers),
    refusal: readRefusal(response),
    retryAfterMs,
    remedy: httpStatus === undefined ? remedyFor(message) : undefined,
  };
}

/** Replaces an error's stack with the ID of the execution that has the full error. */
export function keptOf({ stack: _stack, ...error }: RunError, execution: string): RunError {
  return { ...error, execution };
}

/** Masks secrets before truncating, because a truncated secret might not be recognised. */
const cut = (text: string, max: number) => (text.length <= max ? text : truncate(mask(text), max));

/** Whether the errors of a node type come from an LLM provider. */
const callsModel = (type = ''): boolean =>
  /langchain\.(?:lm|embeddings)/i.test(type) || providerOfNode(type) !== undefined;

/**
 * Matches a message that is really an error code, such as OpenRouter's `in_flight_budget_exhausted`. n8n keeps only the
 * text of an error response.
 */
const CODE_AS_TEXT = /^[a-z]+(_[a-z]+)+$/i;

const TEXT_FIELDS = ['message', 'description', 'error', 'detail'];

/**
 * The fields in which errors and HTTP responses nest further details. Excludes `request`, `options` and `node`, which
 * contain API keys and node parameters.
 */
const CAUSES = [
  ...['cause', 'error', 'errorResponse', 'response', 'reason', 'details', 'errorDetails', 'errors'],
  ...['body', 'data', 'metadata', '$metadata', 'violations', 'parameters'],
];
const MAX_LAYERS = 30;
const MAX_BODY = 64 * 1024;

/** Returns the error and its nested causes, outermost first. */
function layersOf(error: Fields): Fields[] {
  const layers = new Set([error]);
  for (const layer of layers) {
    if (layers.size >= MAX_LAYERS) break;
    const bodies = originalMessages(layer).map(quotedBody);
    const inner = [...CAUSES.map((name) => layer[name]), fieldsOf(layer.context)?.data, ...bodies];
    for (const cause of inner.flat().map(fieldsOf)) {
      if (cause) layers.add(cause);
    }
  }
  return [...layers];
}

/**
 * Matches the string in which n8n's HTTP Request node keeps an error response: the status, a dash, and the JSON-encoded
 * body.
 */
const QUOTED_BODY = /^\d{3} - (".*")$/s;

function quotedBody(message: string): unknown {
  const [, quoted] = QUOTED_BODY.exec(message) ?? [];
  const body = quoted && jsonIn(quoted);
  return typeof body === 'string' ? jsonIn(body) : undefined;
}

/** Returns `value` if it is an object, or parses it if it is a JSON response body. */
function fieldsOf(value: unknown): Fields | undefined {
  if (typeof value === 'object' && value !== null) return value as Fields;
  const isBody = typeof value === 'string' && /^\s*\{/.test(value) && value.length <= MAX_BODY;
  return isBody ? (jsonIn(value) as Fields | undefined) : undefined;
}

/** Returns the server's original error messages, which n8n moves to `messages` when it substitutes its own wording. */
function originalMessages({ messages }: Fields): string[] {
  return Array.isArray(messages) ? messages.flatMap((each) => stringIn(each) ?? []) : [];
}

function readMessage(layers: readonly Fields[]): string {
  const [message, ...others] = layers.flatMap((layer) => stringIn(layer.message) ?? []);
  if (message === undefined) return 'the execution failed';
  // A message this long leaves no room to append details from nested errors. Returning early also avoids the substring
  // searches below, which can take quadratic time.
  if (message.length >= MAX_MESSAGE) return cut(message, MAX_MESSAGE);
  const description = firstIn(layers, (layer) => stringIn(layer.description));
  const more = description ?? others.find((other) => !message.includes(other));
  const whole = more === undefined || message.includes(more) ? message : `${message} (${more})`;
  return cut(whole, MAX_MESSAGE);
}

const STATUS_FIELDS = [
  ...['httpCode', 'status', 'statusCode', 'status_code', 'http_status', 'httpStatusCode', 'code'],
  'error_code',
];
/** Matches the HTTP status in messages such as "Request failed with status code 429" or "HTTP 404". */
const STATUS_IN_TEXT = /\b(?:status code|HTTP(?:\/[\d.]+)?)[ :]*([45]\d\d)\b/i;
/**
 * Matches the leading HTTP status in a server message as n8n stores it, such as "429 Rate limit reached" or `500 -
 * "{...}"`.
 */
const STATUS_FIRST = /^\s*([45]\d\d)\b/;

function readStatus(layers: readonly Fields[], texts: readonly string[]): number | undefined {
  return (
    firstIn(layers, (layer) => firstIn(STATUS_FIELDS, (field) => toStatus(layer[field]))) ??
    firstIn(layers.flatMap(originalMessages), (each) => toStatus(STATUS_FIRST.exec(each)?.[1])) ??
    firstIn(texts, (each) => toStatus(STATUS_IN_TEXT.exec(each)?.[1])) ??
    firstIn(texts, statusOfMessage)
  );
}

function toStatus(value: unknown): number | undefined {
  const status = typeof value === 'string' && value !== '' ? Number(value) : value;
  return typeof status === 'number' && Number.isInteger(status) && status >= 300 && status < 600
    ? status
    : undefined;
}

/** Matches the host in Node's connection errors, such as "getaddrinfo ENOTFOUND gone.example". */
const HOST_IN_TEXT = /\b(?:getaddrinfo|connect) E[A-Z_]+ ([\w.:-]{1,260})/;

function readHost(layers: readonly Fields[], texts: readonly string[]): string | undefined {
  const requests = layers.flatMap(({ context, options, config }) => [
    fieldsOf(context)?.request,
    options,
    config,
  ]);
  const hostOf = (request: unknown) =>
    urlIn(stringIn(fieldsOf(request)?.uri ?? fieldsOf(request)?.url) ?? '')?.host;
  return firstIn(requests, hostOf) ?? firstIn(texts, (text) => HOST_IN_TEXT.exec(text)?.[1]);
}

/** Axios uses these codes for every 4xx and 5xx. */
const GENERIC_CODE = /^ERR_BAD_(REQUEST|RESPONSE)$/;

function readCode(layers: readonly Fields[]): string | undefined {
  const codes = layers.flatMap(({ code, httpCode }) => [stringIn(code), stringIn(httpCode)]);
  return codes
    .find((code) => code !== undefined && Number.isNaN(Number(code)) && !GENERIC_CODE.test(code))
    ?.slice(0, MAX_CODE);
}

const CODE_FIELDS = [
  ...['code', 'error_code', 'errorCode', 'error', 'type', 'status', 'reason', 'quotaId'],
  ...['__type', 'name'],
];

/** Collects the error codes that a server may have put in its response body or headers. */
function codesOf(layer: Fields): string[] {
  const codes = CODE_FIELDS.flatMap((name) => stringIn(layer[name]) ?? []);
  const amazon = headersOf(layer.headers)?.get('x-amzn-errortype');
  return amazon === undefined ? codes : [...codes, amazon];
}

/** Converts fetch, axios or plain-object headers to a map with lower-case names. */
function headersOf(headers: unknown): ReadonlyMap<string, string> | undefined {
  if (typeof headers !== 'object' || headers === null) return undefined;
  const entries: Iterable<[string, unknown]> =
    headers instanceof Headers ? headers.entries() : Object.entries(headers);
  return new Map([...entries].map(([name, value]) => [name.toLowerCase(), String(value).trim()]));
}
