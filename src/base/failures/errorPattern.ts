import { truncate } from '../core/text';

/** Maximum length of an error pattern, in characters. */
const MAX_CAUSE = 300;

interface ErrorParts {
  readonly message: string;
  readonly node?: string | null | undefined;
  readonly status?: number | string | null | undefined;
}

const URL_OR_EMAIL = /(?<![\w+.%-])[\w+.%-]+(:\/\/|@)[!#-&*+./\w:=?@~-]+/g;

/**
 * Replaces a whitespace-delimited word with `…` if it contains a URL or email address. If the word looks like JSON or
 * has non-ASCII characters, only the address is replaced, because such text can run on without spaces.
 */
function withoutUrlsOrEmails(word: string): string {
  if (!/:\/\/|@/.test(word)) return word;
  return /["{]|[^ -~]/.test(word) ? word.replace(URL_OR_EMAIL, '…') : '…';
}

/**
 * Builds a key for grouping similar errors from the node name, HTTP status and message. Parts that vary between tasks
 * become `…`: URLs, email addresses and words containing a digit (numbers, IDs, times, IP addresses). For example, "try
 * again in 4.77s" and "try again in 3.1s" give the same pattern.
 */
export function errorPatternOf(error: ErrorParts): string {
  const message = error.message
    .slice(0, MAX_CAUSE)
    .replace(/\s+/g, ' ')
    .replace(/\S+/g, withoutUrlsOrEmails)
    .replace(/[\w.:%+-]+/g, (word) => (/\d/.test(word) ? '…' : word));
  return errorLineOf({ ...error, message });
}

/** Formats an error like `errorPatternOf`, but with its numbers and addresses. */
export function errorLineOf({ message, node, status }: ErrorParts): string {
  const text = message.slice(0, MAX_CAUSE).replace(/\s+/g, ' ');
  const parts = [node, status && `HTTP ${status}`, text].filter(Boolean).join(': ');
  // Remove control characters, which would be lost when the pattern is passed through an HTML form or a URL.
  return truncate(parts.replace(/\p{C}/gu, ''), MAX_CAUSE);
}
