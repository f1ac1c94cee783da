import {
  currentTime,
  mask,
  readRefusal,
  type RunError,
  truncate,
  waitInFields,
  waitInHeaders,
  waitInText,
} from '../../src';
import { firstOf } from '../shared/errors';

const MAX_MESSAGE = 2000;
const MAX_STACK = 4000;
const MAX_CODE = 100;

/**
 * Reads an error of a run in any shape that n8n gives it: an Error or a copy of its fields, with `httpCode` as text or
 * with a code such as ECONNRESET in its place; an error of axios or of a provider's SDK; the plain data of queue mode;
 * a text. It takes only named fields: the `node` of an error contains all parameters, and its `request` the headers
 * that were sent.
 *
 * @param also more about the same error, such as the error of the sub-node that caused it
 * @param now ms since 1970, for a Retry-After that is a date
 * @param isModel whether a call of a model failed; by default the error says it, if it names the node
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
    ...TEXT_FIELDS.flatMap((name) => textOf(layer[name]) ?? []),
    ...originalMessages(layer),
  ]);
  const httpStatus = readStatus(layers, texts);
  const headers = layers.flatMap((layer) => headersOf(layer.headers) ?? []);
  const retryAfterMs =
    firstOf(headers, (each) =>
      waitInHeaders(new Map([...each, [':status', String(httpStatus)]]), now),
    ) ??
    firstOf(layers, (layer) => waitInFields(layer, now)) ??
    firstOf(texts, (text) => waitInText(text, now));
  const codes = [...layers.flatMap(codesOf), ...texts.filter((text) => CODE_AS_TEXT.test(text))];
  const response = {
    status: httpStatus,
    codes,
    texts,
    hasWait: retryAfterMs !== undefined,
    isModel: isModel ?? layers.some(({ node }) => MODEL.test(textOf(fieldsOf(node)?.type) ?? '')),
  };
  const stack = firstOf(outer, (layer) => textOf(layer.stack));
  return {
    name: firstOf(outer, ({ name }) => textOf(name)) ?? 'Error',
    message: readMessage(layers),
    httpStatus,
    stack: stack && cut(stack, MAX_STACK),
    node: firstOf(outer, ({ node }) =>
      textOf(typeof node === 'object' ? (node as Fields | null)?.name : node),
    ),
    code: readCode(layers),
    refusal: readRefusal(response),
    retryAfterMs,
  };
}

/** Masks first, because the start of a secret is not recognised without the rest. */
const cut = (text: string, max: number) => (text.length <= max ? text : truncate(mask(text), max));

type Fields = Readonly<Record<string, unknown>>;

/** Types of nodes whose errors are those of a model's provider. */
const MODEL =
  /langchain\.(lm|embeddings|openAi|anthropic|googleGemini|ollama|mistral|alibabaCloud|minimax|moonshot)/i;

/** Such as `in_flight_budget_exhausted` of OpenRouter. n8n keeps only the text of an answer. */
const CODE_AS_TEXT = /^[a-z]+(_[a-z]+)+$/i;

const TEXT_FIELDS = ['message', 'description', 'error', 'detail'];

/**
 * Fields in which errors and the answers of servers keep more about themselves. Not `request`, `options` or `node`, which
 * contain keys and parameters of the node.
 */
const CAUSES = [
  ...['cause', 'error', 'errorResponse', 'response', 'reason', 'details', 'errorDetails', 'errors'],
  ...['body', 'data', 'metadata', '$metadata', 'violations', 'parameters'],
];
const MAX_LAYERS = 30;
const MAX_BODY = 64 * 1024;

/** The error and its causes, outer ones first. */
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

/** n8n's HTTP Request keeps an answer only as text: status, a dash, and the body as a JSON string. */
const QUOTED_BODY = /^\d{3} - (".*")$/s;

function quotedBody(message: string): unknown {
  const [, quoted] = QUOTED_BODY.exec(message) ?? [];
  if (quoted === undefined) return undefined;
  try {
    return JSON.parse(JSON.parse(quoted) as string);
  } catch {
    return undefined;
  }
}

/** The fields of an object, or of the JSON text of an HTTP response. */
function fieldsOf(value: unknown): Fields | undefined {
  if (typeof value === 'object' && value !== null) return value as Fields;
  if (typeof value !== 'string' || !/^\s*\{/.test(value) || value.length > MAX_BODY) {
    return undefined;
  }
  try {
    return JSON.parse(value) as Fields;
  } catch {
    return undefined;
  }
}

function textOf(value: unknown): string | undefined {
  return typeof value === 'string' && value !== '' ? value : undefined;
}

/** What the server wrote. n8n keeps it here when it replaces the message with a sentence of its own. */
function originalMessages({ messages }: Fields): string[] {
  return Array.isArray(messages) ? messages.flatMap((each) => textOf(each) ?? []) : [];
}

function readMessage(layers: readonly Fields[]): string {
  const [message, ...others] = layers.flatMap((layer) => textOf(layer.message) ?? []);
  if (message === undefined) return 'the execution failed';
  // Nothing more would fit, and searching a long message for each further text takes quadratic time.
  if (message.length >= MAX_MESSAGE) return cut(message, MAX_MESSAGE);
  const description = firstOf(layers, (layer) => textOf(layer.description));
  const more = description ?? others.find((other) => !message.includes(other));
  const whole = more === undefined || message.includes(more) ? message : `${message} (${more})`;
  return cut(whole, MAX_MESSAGE);
}

const STATUS_FIELDS = [
  ...['httpCode', 'status', 'statusCode', 'status_code', 'http_status', 'httpStatusCode', 'code'],
  'error_code',
];
/** "Request failed with status code 429", "HTTP 404". */
const STATUS_IN_TEXT = /\b(?:status code|HTTP(?:\/[\d.]+)?)[ :]*([45]\d\d)\b/i;
/** n8n keeps the message of a server as "429 Rate limit reached" or `500 - "{...}"`. */
const STATUS_FIRST = /^\s*([45]\d\d)\b/;
/**
 * Sentences that n8n writes instead of a server's message. An error output has nothing else, so the status is read from
 * them.
 */
const SENTENCES: readonly (readonly [string, number])[] = [
  ['Bad request - please check your parameters', 400],
  ['Authorization failed - please check your credentials', 401],
  ['Payment required - perhaps check your payment details?', 402],
  ['Forbidden - perhaps check your credentials?', 403],
  ['The resource you are requesting could not be found', 404],
  ['Method not allowed - please check you are using the right HTTP method', 405],
  ['The service is receiving too many requests from you', 429],
];

function readStatus(layers: readonly Fields[], texts: readonly string[]): number | undefined {
  return (
    firstOf(layers, (layer) => firstOf(STATUS_FIELDS, (field) => toStatus(layer[field]))) ??
    firstOf(layers.flatMap(originalMessages), (each) => toStatus(STATUS_FIRST.exec(each)?.[1])) ??
    firstOf(texts, (each) => toStatus(STATUS_IN_TEXT.exec(each)?.[1])) ??
    firstOf(texts, (each) => SENTENCES.find(([sentence]) => each.startsWith(sentence))?.[1])
  );
}

function toStatus(value: unknown): number | undefined {
  const status = typeof value === 'string' && value !== '' ? Number(value) : value;
  return typeof status === 'number' && Number.isInteger(status) && status >= 300 && status < 600
    ? status
    : undefined;
}

/** Axios uses these codes for every 4xx and 5xx. */
const GENERIC_CODE = /^ERR_BAD_(REQUEST|RESPONSE)$/;

function readCode(layers: readonly Fields[]): string | undefined {
  const codes = layers.flatMap(({ code, httpCode }) => [textOf(code), textOf(httpCode)]);
  return codes
    .find((code) => code !== undefined && Number.isNaN(Number(code)) && !GENERIC_CODE.test(code))
    ?.slice(0, MAX_CODE);
}

const CODE_FIELDS = [
  ...['code', 'error_code', 'errorCode', 'error', 'type', 'status', 'reason', 'quotaId'],
  ...['__type', 'name'],
];

/** What a server calls the reason of its refusal. */
function codesOf(layer: Fields): string[] {
  const codes = CODE_FIELDS.flatMap((name) => textOf(layer[name]) ?? []);
  const amazon = headersOf(layer.headers)?.get('x-amzn-errortype');
  return amazon === undefined ? codes : [...codes, amazon];
}

/** Headers of fetch, of axios, or as a plain object; names in lower case. */
function headersOf(headers: unknown): ReadonlyMap<string, string> | undefined {
  if (typeof headers !== 'object' || headers === null) return undefined;
  const entries: Iterable<[string, unknown]> =
    headers instanceof Headers ? headers.entries() : Object.entries(headers);
  return new Map([...entries].map(([name, value]) => [name.toLowerCase(), String(value).trim()]));
}
