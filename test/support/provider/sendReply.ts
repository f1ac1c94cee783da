import type { ServerResponse } from 'node:http';
import { setTimeout as delay } from 'node:timers/promises';
import { gzipSync } from 'node:zlib';

import { chatBody, chatEvents } from './chatShape';
import { geminiBody, geminiEvents } from './geminiShape';
import { MEDIA_BODIES } from './mediaShape';
import { messagesBody, messagesEvents } from './messagesShape';
import type { Reply } from './reply';
import type { LlmRequest } from './request';
import { responsesBody, responsesEvents } from './responsesShape';
import { isTextApi, type TextApi } from './routes';

const EVENT_STREAM = {
  'content-type': 'text/event-stream; charset=utf-8',
  'cache-control': 'no-cache',
};

/** The whole answer, and the events of a stream. */
const SHAPES: Record<
  TextApi,
  { body(reply: Reply): unknown; events(reply: Reply, includeUsage: boolean): string[] }
> = {
  chat: { body: chatBody, events: chatEvents },
  responses: { body: responsesBody, events: responsesEvents },
  messages: { body: messagesBody, events: messagesEvents },
  gemini: { body: geminiBody, events: geminiEvents },
};

interface Sending {
  request: LlmRequest;
  reply: Reply;
  /** Time until the first part of the answer, and for the whole answer, ms. */
  firstMs: number;
  totalMs: number;
  headers: Record<string, string>;
  /** Compress the body, unless it is a stream. */
  gzip: boolean;
  /** The client has disconnected. */
  signal: AbortSignal;
  /** The connection is closed before the end of the answer. */
  lost: boolean;
  /** Called before the last byte is sent, so that the call is in the log when the client has the answer. */
  end: () => void;
}

/** Sends the answer in the requested format, at the configured speed. */
export async function sendReply(response: ServerResponse, sending: Sending): Promise<void> {
  const { request, reply, firstMs, totalMs, headers, signal, lost, end } = sending;
  const { api } = request;
  const pause = async (ms: number) => {
    if (ms > 0) await delay(ms, undefined, { signal }).catch(() => undefined);
  };
  if (!request.stream || !isTextApi(api)) {
    await pause(totalMs);
    end();
    if (lost || signal.aborted) return;
    const body = isTextApi(api) ? SHAPES[api].body(reply) : MEDIA_BODIES[api](reply, request);
    sendBody(response, body, sending);
    return;
  }
  await pause(firstMs);
  const events = SHAPES[api].events(reply, request.includeUsage);
  // Sends half of a stream that is cut off, so that clients have received some parts.
  const sent = lost ? events.slice(0, Math.ceil(events.length / 2)) : events;
  if (!signal.aborted) response.writeHead(200, { ...EVENT_STREAM, ...headers });
  for (const event of sent.slice(0, -1)) {
    if (signal.aborted) break;
    response.write(event);
    await pause((totalMs - firstMs) / events.length);
  }
  end();
  if (signal.aborted) return;
  // Waits until it is flushed, because closing the connection would drop unsent data.
  await new Promise<void>((resolve) => response.write(sent.at(-1), () => resolve()));
  if (!lost) response.end();
}

function sendBody(response: ServerResponse, body: unknown, { headers, gzip }: Sending): void {
  const [type, content] = encode(body);
  const bytes = gzip ? gzipSync(content) : content;
  response.writeHead(200, {
    'content-type': type,
    'content-length': String(bytes.length),
    ...(gzip && { 'content-encoding': 'gzip' }),
    ...headers,
  });
  response.end(bytes);
}

function encode(body: unknown): [contentType: string, content: Buffer] {
  if (Buffer.isBuffer(body)) return ['audio/mpeg', body];
  if (typeof body === 'string') return ['text/plain; charset=utf-8', Buffer.from(body)];
  return ['application/json', Buffer.from(JSON.stringify(body))];
}
