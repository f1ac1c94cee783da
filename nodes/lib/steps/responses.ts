import { IncomingMessage } from 'node:http';
import { Socket } from 'node:net';
import type { Readable } from 'node:stream';

import { type Fields, fieldsIn } from '../../../src/internal';
import { peek } from '../metering/http/peek';
import { isStream } from '../n8nInternals/runningExecution/requestHelpers';

/* Converts what n8n's request helpers return to JSON, and back. */

const MAX_BYTES = 1024 * 1024;
const IDLE_MS = 10_000;

export interface StoredResponse {
  /** Set if the helper has returned more than the body. */
  readonly head?: Fields | undefined;
  readonly json?: string | undefined;
  readonly bytes?: string | undefined;
  /** Set if the body was a stream: what n8n has noted on it, such as the file name. */
  readonly stream?: Fields | undefined;
  /** Set instead of the other fields if the helper has fetched several pages. */
  readonly pages?: readonly StoredResponse[];
}

/**
 * @returns `response`: what to give the node, because reading a stream can replace it; `stored`: undefined if the body
 *   is too large or incomplete
 */
export async function storeResponse(
  response: unknown,
  isFull: boolean,
): Promise<{ readonly response: unknown; readonly stored: StoredResponse | undefined }> {
  if (isFull && Array.isArray(response)) {
    const all = await Promise.all(response.map((page) => storeResponse(page, true)));
    const pages = all.flatMap(({ stored }) => stored ?? []);
    return { response, stored: pages.length === all.length ? { pages } : undefined };
  }
  // Pagination sets `__bodyResolved` once it has read a stream.
  const { headers, statusCode, statusMessage, __bodyResolved, body } = isFull
    ? fieldsIn(response)
    : ({ body: response } as Fields);
  const head = isFull
    ? { headers: { ...fieldsIn(headers) }, statusCode, statusMessage, __bodyResolved }
    : undefined;
  if (isStream(body)) {
    const { contentType, contentDisposition, encoding } = fieldsIn(body);
    const { stream, content } = await peek(body as Readable, MAX_BYTES, IDLE_MS);
    return {
      response: isFull ? Object.assign(response as object, { body: stream }) : stream,
      stored: content && {
        head,
        bytes: content.toString('base64'),
        stream: { contentType, contentDisposition, encoding },
      },
    };
  }
  const stored = Buffer.isBuffer(body)
    ? { head, bytes: body.toString('base64') }
    : { head, json: JSON.stringify(body) };
  return {
    response,
    stored: (stored.bytes ?? stored.json ?? '').length > MAX_BYTES ? undefined : stored,
  };
}

export function restoreResponse({ head, json, bytes, stream, pages }: StoredResponse): unknown {
  if (pages) return pages.map(restoreResponse);
  let body: unknown = json === undefined ? undefined : JSON.parse(json);
  if (bytes !== undefined) body = Buffer.from(bytes, 'base64');
  if (stream) {
    const message = Object.assign(new IncomingMessage(new Socket()), stream, {
      headers: head?.headers ?? {},
      complete: true,
    });
    message.push(body);
    message.push(null);
    body = message;
  }
  return head ? { ...head, body } : body;
}
