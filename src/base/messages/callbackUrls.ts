/** Masks callback URLs when messages are displayed. Their query strings and credentials often contain a token. */
import { isObject, type Json, type JsonObject } from '../core/json';
import { maskProse } from '../core/mask';
import type { Headers } from '../domain/message';
import { HEADER } from '../domain/names';

const maskUrl = (url: string): string =>
  url.replace(/^([^/?]*\/\/)[^/?]*@/, '$1***@').replace(/^([^?]*\?)[^]+/, '$1***');

/** Masks the URL at the start of a recipient string, leaving the client name and task ID that follow it. */
const maskRecipient = (recipient: Json): Json =>
  typeof recipient === 'string' ? recipient.replace(/^[^\s#]+/, maskUrl) : recipient;

export function maskCallbackHeader(headers: JsonObject): JsonObject {
  const recipients = headers[HEADER.callbacks];
  if (recipients === undefined) return headers;
  const shown = Array.isArray(recipients)
    ? recipients.map(maskRecipient)
    : maskRecipient(recipients);
  return { ...headers, [HEADER.callbacks]: shown };
}

/**
 * Masks the `callback_url` fields in a message body. If the message has no callbacks header, the field is ordinary
 * workflow data, and only recognisable secrets in it are masked.
 *
 * @param body a task, a list of tasks, a task that combines chat messages, or a string that could not be parsed
 */
export function maskCallbackUrls(body: Json, headers: Readonly<Headers>): Json {
  const hide = HEADER.callbacks in headers ? maskUrl : maskProse;
  const inner = (task: Json) => maskCallbackUrls(task, headers);
  if (typeof body === 'string') {
    return body.replace(
      /(callback_url[\\"']{0,8}\s{0,20}[:=]\s{0,20}[\\"']{0,8})([^\s"']+)/g,
      (_whole, name: string, url: string) => name + hide(url),
    );
  }
  if (Array.isArray(body)) return body.map(inner);
  if (!isObject(body)) return body;
  const { callback_url: url, data } = body;
  return {
    ...body,
    ...(typeof url === 'string' && { callback_url: hide(url) }),
    ...(isObject(data) &&
      Array.isArray(data.messages) && {
        data: { ...data, messages: data.messages.map(inner) },
      }),
  };
}

/**
 * Puts the real callback URLs back into a user's edit of a message body. The user sees the body with masked URLs, so
 * the edit may contain them. A masked URL must not overwrite the real URL in `before`.
 */
export function restoreCallbackUrls(edit: Json, before: Json | undefined): Json {
  if (Array.isArray(edit) && Array.isArray(before)) {
    // Match entries by task ID, because the edit may have removed or reordered the messages of a conversation.
    const idOf = (entry: Json) => (isObject(entry) ? entry.task_id : undefined);
    return edit.map((entry, at) => {
      const same = [before[at] ?? null, ...before].find((one) => idOf(one) === idOf(entry));
      return restoreCallbackUrls(entry, same);
    });
  }
  if (!isObject(edit) || !isObject(before)) return edit;
  const entries = Object.entries(edit).map(([name, value]): [string, Json] => {
    const real = before[name];
    const isMasked =
      name === 'callback_url' &&
      typeof real === 'string' &&
      [maskUrl, maskProse].some((hide) => hide(real) === value);
    return [name, isMasked ? real : restoreCallbackUrls(value, real)];
  });
  return Object.fromEntries(entries);
}
