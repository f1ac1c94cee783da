import { truncate } from '../core/text';

/** Longest cause, in characters. */
const MAX_CAUSE = 300;

const URL_OR_EMAIL = /(?<![\w+.%-])[\w+.%-]+(:\/\/|@)[!#-&*+./\w:=?@~-]+/g;

/** JSON without blanks, and languages that write none, say more than the address in the same word. */
function withoutUrlsOrEmails(word: string): string {
  if (!/:\/\/|@/.test(word)) return word;
  return /["{]|[^ -~]/.test(word) ? word.replace(URL_OR_EMAIL, '…') : '…';
}

/**
 * Node, HTTP status and error text, without what differs from task to task: words with a digit (numbers, IDs, times, IP
 * addresses), URLs and email addresses become `…`. So "try again in 4.77s" and "try again in 3.1s" have one pattern.
 */
export function errorPatternOf(error: {
  readonly message: string;
  readonly node?: string | null | undefined;
  readonly status?: number | string | null | undefined;
}): string {
  const { message, node, status } = error;
  const text = message
    .slice(0, MAX_CAUSE)
    .replace(/\s+/g, ' ')
    .replace(/\S+/g, withoutUrlsOrEmails)
    .replace(/[\w.:%+-]+/g, (word) => (/\d/.test(word) ? '…' : word));
  const parts = [node, status && `HTTP ${status}`, text].filter(Boolean).join(': ');
  // Control characters do not survive a form or an address.
  return truncate(parts.replace(/\p{C}/gu, ''), MAX_CAUSE);
}
