import { type Fields, fieldsIn, jsonIn, stringIn } from '../../../../src/internal';

/* Unwraps an error: nodes, n8n's request helpers and HTTP clients each wrap the error before them. */

/**
 * The fields in which errors and HTTP responses nest further details. Excludes `request`, `options` and `node`, which
 * contain API keys and node parameters.
 */
const CAUSES = [
  ...['cause', 'error', 'errorResponse', 'response', 'reason', 'details', 'errorDetails', 'errors'],
  ...['body', 'data', 'metadata', '$metadata', 'violations', 'parameters', 'extensions'],
];
const MAX_LAYERS = 30;
const MAX_BODY = 64 * 1024;

/** Returns the error and its nested causes, outermost first. */
export function layersOf(error: Fields): Fields[] {
  const layers = new Set([error]);
  for (const layer of layers) {
    if (layers.size >= MAX_LAYERS) break;
    const bodies = originalMessages(layer).map(quotedBody);
    const inner = [...CAUSES.map((name) => layer[name]), fieldsOf(layer.context)?.data, ...bodies];
    // A body can be a list of errors.
    for (const cause of inner.flat().map(fieldsOf).flat().map(fieldsOf)) {
      if (cause) layers.add(cause);
    }
  }
  return [...layers].slice(0, MAX_LAYERS);
}

/**
 * Matches the string in which n8n's HTTP Request node keeps an error response: the status, a dash, and the JSON-encoded
 * body.
 */
const QUOTED_BODY = /^\d{3} - (".*")$/s;

function quotedBody(message: string): unknown {
  const [, quoted] = QUOTED_BODY.exec(message) ?? [];
  return quoted && jsonIn(quoted);
}

/** Matches the code in the XML errors of AWS and Azure. */
const XML_CODE = /<Code>([\w.]{1,100})<\/Code>/;

/** Returns `value` if it is an object, or parses it if it is a response body. */
export function fieldsOf(value: unknown): Fields | undefined {
  const body = Buffer.isBuffer(value) ? value.toString('utf8', 0, MAX_BODY) : value;
  if (typeof body === 'object' && body !== null) return body as Fields;
  if (typeof body !== 'string' || body.length > MAX_BODY) return undefined;
  if (/^\s*(\[\s*)?\{/.test(body)) return jsonIn(body) as Fields | undefined;
  const code = /^\s*</.test(body) && XML_CODE.exec(body)?.[1];
  return code ? { code } : undefined;
}

/** Returns the server's original error messages, which n8n moves to `messages` when it substitutes its own wording. */
export function originalMessages({ messages }: Fields): string[] {
  return Array.isArray(messages) ? messages.flatMap((each) => stringIn(each) ?? []) : [];
}

/** Whether the error comes from a node of this type. */
export const isOf = (layers: readonly Fields[], type: RegExp): boolean =>
  layers.some(({ node }) => type.test(String(fieldsIn(node).type)));

export const TEXT_FIELDS = ['message', 'description', 'error', 'detail'];
export const CODE_FIELDS = [
  ...['code', 'error_code', 'errorCode', 'error', 'type', 'status', 'reason', 'quotaId'],
  ...['__type', 'name', 'domain', 'policyName', 'codeName'],
];
