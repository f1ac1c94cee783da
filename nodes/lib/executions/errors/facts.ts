import {
  type Answer,
  type Fields,
  fieldsIn,
  firstIn,
  stringIn,
  type TaskData,
  waitInFields,
  waitInHeaders,
  waitInText,
} from '../../../../src/internal';
import { statusOfMessage } from '../../n8nInternals/access/n8nTexts';
import { CODE_FIELDS, isOf, originalMessages, TEXT_FIELDS } from './layers';
import { withoutData } from './withoutData';

/* Collects from the layers of an error the facts that classify it, without the task's own data. */

export interface Facts extends Pick<Answer, 'status' | 'codes' | 'texts'> {
  /** The retry delay that the server requested, in ms. */
  readonly retryAfterMs?: number | undefined;
}

export interface Reading {
  /** Unix time in ms, used when Retry-After is a date. */
  readonly now: number;
  /** The task's data. Undefined for a message of the workflow's author, all of which counts. */
  readonly data: TaskData | undefined;
}

export function factsOf(given: readonly Fields[], { now, data }: Reading): Facts {
  const layers = data ? withoutData(given, data) : given;
  const texts = layers.flatMap(textsOf);
  const codes = [...layers.flatMap(codesOf), ...texts.filter((text) => CODE_AS_TEXT.test(text))];
  const reply = data ? replyCodesOf(layers, texts) : [];
  // The number in such a reply is no HTTP status, although n8n may have taken it for one.
  if (reply.length > 0) return { status: undefined, codes: [...codes, ...reply], texts };
  const status = data && isOf(layers, FTP) ? undefined : readStatus(layers, texts, !!data);
  const headers = layers.flatMap((layer) => headersOf(layer.headers) ?? []);
  const retryAfterMs =
    firstIn(layers, ({ failure }) => declaredWait(fieldsIn(failure), now)) ??
    firstIn(headers, (each) =>
      waitInHeaders(new Map([...each, [':status', String(status)]]), now),
    ) ??
    firstIn(layers, (layer) => waitInFields(layer, now)) ??
    firstIn(texts, (text) => waitInText(text, now));
  return { status, codes, texts, retryAfterMs };
}

const MAIL = /\.emailSend(Tool)?$/;
const FTP = /\.ftp(Tool)?$/;

const textsOf = (layer: Fields): string[] => [
  ...TEXT_FIELDS.flatMap((name) => stringIn(layer[name]) ?? []),
  ...originalMessages(layer),
];

/**
 * Matches a message that is really an error code, such as OpenRouter's `in_flight_budget_exhausted`. n8n keeps only the
 * text of an error response.
 */
const CODE_AS_TEXT = /^[a-z]+(_[a-z]+)+$/i;

/** Collects the error codes that a node has declared, or a server has put in its response body or headers. */
function codesOf(layer: Fields): string[] {
  const { failure, headers, code, type, fbtrace_id: trace } = layer;
  const cause = stringIn(fieldsIn(failure).cause);
  const isOfMeta = typeof code === 'number' && (type === 'OAuthException' || trace !== undefined);
  return [
    ...CODE_FIELDS.map((name) => layer[name]),
    layer.httpCode,
    headersOf(headers)?.get('x-amzn-errortype'),
    cause && `n8n:${cause}`,
    isOfMeta && `meta:${code}`,
  ].flatMap((each) => stringIn(each) ?? []);
}

/** Matches the reply that the mail client appends to its message, with the optional enhanced status code. */
const SMTP_REPLY = /(?:^|: )([45]\d\d)(?:[ -]#?([45]\.\d{1,3}\.\d{1,3}))?\b/;

/** Returns the codes with which a mail, FTP or database server has answered, with the prefixes of `SERVER_REPLY`. */
function replyCodesOf(layers: readonly Fields[], texts: readonly string[]): string[] {
  const isFtp = isOf(layers, FTP);
  const codes = layers.flatMap(({ code, httpCode, severity, responseCode, response }) => {
    if (typeof responseCode === 'number' && typeof response === 'string') return smtpIn(response);
    const number = String(code ?? httpCode);
    if (isFtp && /^[45]\d\d$/.test(number)) return `ftp:${number}`;
    if (typeof code !== 'string') return [];
    if (severity !== undefined && /^[\dA-Z]{5}$/.test(code)) return `sqlstate:${code}`;
    return /^(ER|SQLITE)_[A-Z]/.test(code) ? `driver:${code}` : [];
  });
  // With On Error set to continue, Send Email outputs only the message.
  return codes.length === 0 && isOf(layers, MAIL) ? texts.flatMap(smtpIn) : codes;
}

const smtpIn = (text: string): string[] =>
  (SMTP_REPLY.exec(text)?.slice(1) ?? []).filter(Boolean).map((code) => `smtp:${code}`);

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

function readStatus(
  layers: readonly Fields[],
  texts: readonly string[],
  isOfService: boolean,
): number | undefined {
  // In a response body, `code` often repeats the HTTP status. In an exception it may belong to another protocol, such as
  // FTP's 550 for a missing file, so it is ignored there.
  const statusIn = (layer: Fields, field: string) =>
    field === 'code' && isOfService && layer.stack ? undefined : toStatus(layer[field]);
  return (
    firstIn(layers, (layer) => firstIn(STATUS_FIELDS, (field) => statusIn(layer, field))) ??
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

/** Reads the wait from the `failure` that a node has declared. */
function declaredWait({ retryAfterMs, resetsAtEpochMs }: Fields, now: number): number | undefined {
  const waits = [retryAfterMs, Number(resetsAtEpochMs) - now].map(Number).filter(Number.isFinite);
  return waits.length > 0 ? Math.max(0, ...waits) : undefined;
}

/** Converts fetch, axios or plain-object headers to a map with lower-case names. */
function headersOf(headers: unknown): ReadonlyMap<string, string> | undefined {
  if (typeof headers !== 'object' || headers === null) return undefined;
  const entries: Iterable<[string, unknown]> =
    headers instanceof Headers ? headers.entries() : Object.entries(headers);
  return new Map([...entries].map(([name, value]) => [name.toLowerCase(), String(value).trim()]));
}
