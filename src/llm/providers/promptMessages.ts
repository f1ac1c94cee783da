import { isObject } from '../../base/core/json';

/** A library-independent chat message in an LLM request. */
export interface PromptMessage {
  /** `system`, `user`, `assistant` or `tool`. Messages with any other role are always part of the cache key. */
  readonly role: string;
  /** A string, or an array of content parts such as `{ type: 'text', text }` and images. */
  readonly content: unknown;
  readonly toolCalls?: unknown;
  readonly toolCallId?: unknown;
  readonly name?: unknown;
}

/** The text parts of a message's content, joined. */
export function textOfContent(content: unknown): string {
  if (typeof content === 'string') return content;
  if (!Array.isArray(content)) return '';
  return content
    .map((part) => (isObject(part) && part.type === 'text' ? part.text : ''))
    .filter((text) => typeof text === 'string')
    .join('');
}
