import type { PromptMessage } from '../providers/promptMessages';

/*
 * Finds the parts of a prompt that the provider fetches or looks up, such as an image behind a URL or an uploaded file.
 * Their content can change while the request stays the same. Providers keep adding kinds of parts, so a URL counts in
 * every field that is not known to hold text.
 */

/** Fields whose string value the model reads as text, even if it is a URL. */
const TEXT_FIELDS = new Set(['text', 'content', 'output', 'arguments']);
/** Fields that hold the arguments or the result of a tool call, or the sources of an earlier response. */
const DATA_FIELDS = new Set(['input', 'args', 'response', 'json', 'annotations', 'citations']);
const FILE_FIELD = /^file_?(?:id|uri)s?$/i;
/** Does not match a `data:` URL, which contains its content. */
const REMOTE_URL = /^\s*[a-z][a-z\d+.-]*:\/\//i;

export const refersToRemoteContent = (messages: readonly PromptMessage[]): boolean =>
  messages.some(({ content, name }) => isRemote(content, 'content') || isRemote(name, 'text'));

function isRemote(value: unknown, field: string): boolean {
  if (typeof value === 'string') {
    return FILE_FIELD.test(field) || (!TEXT_FIELDS.has(field) && REMOTE_URL.test(value));
  }
  if (typeof value !== 'object' || value === null || DATA_FIELDS.has(field)) return false;
  if (Array.isArray(value)) return value.some((part) => isRemote(part, field));
  const part = value as Readonly<Record<string, unknown>>;
  // The references by ID of the Responses API, of LangChain, and of an earlier audio response in Chat Completions.
  if (part.type === 'item_reference' || part.source_type === 'id') return true;
  if (field === 'audio' && part.id !== undefined) return true;
  return Object.entries(part).some(([name, inner]) => isRemote(inner, name));
}
