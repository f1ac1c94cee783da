import { ValidationError } from '../../base/core/errors';
import { parseBody } from '../../base/messages/body';
import { parseUrl, pathOf } from './allowlist';

/* Parses and validates the lists of URLs and secrets that operators enter in the callback settings. */

/** Matches a list separator. A semicolon before `name=` is not a separator, because it starts a URL parameter. */
const SEPARATOR = /[\s,]|;(?![\w.-]+=)/;
const QUOTE_AT_EDGE = /^["'`‘’“”„]|["'`‘’“”]$/g;

/**
 * Returns the entries of a JSON or YAML list, or of a string separated by commas, semicolons or whitespace. Quotes, `#`
 * comments and invisible characters are dropped.
 */
export function entriesIn(given: string | readonly string[]): string[] {
  if (typeof given !== 'string') return given.flatMap(entriesIn);
  const json = parseBody(given);
  if (Array.isArray(json) && json.every((entry) => typeof entry === 'string'))
    return entriesIn(json);
  const lines = given.replace(/\p{Cf}/gu, '').split(/[\r\n]/);
  const text = lines.map((line) => line.split(/(?:^|\s)#/, 1)[0]).join('\n');
  return unquoted(text.trim())
    .replace(/^\[(.*)\]$/s, '$1')
    .split(SEPARATOR)
    .map(unquoted)
    .filter((entry) => entry !== '' && entry !== '-');
}

const unquoted = (text: string): string => text.replace(QUOTE_AT_EDGE, '');

export const isValidEntry = (entry: string): boolean => faultOf(entry) === undefined;

/**
 * Validates an allowlist entry.
 *
 * @param field the name of the setting, for the error message
 * @throws ValidationError if the entry could never match, or would allow more URLs than it appears to
 */
export function checkEntry(entry: string, field: string): void {
  const fault = faultOf(entry);
  if (!fault) return;
  // Mask the credentials and query: the error is logged, and they may contain a password or token.
  const shown = entry.replace(/^(\w+:\/\/)?.*@/, '$1***@').replace(/([?#]).*/, '$1***');
  const [cause, hint] = fault;
  throw new ValidationError(field, `contains ${JSON.stringify(shown)}, which ${cause}`, hint);
}

const EXAMPLE = 'Enter URLs such as https://hooks.example.com/, separated by commas.';
const WILDCARD: [string, string] = [
  'has an unsupported wildcard',
  'Use * only for subdomains, as in https://*.example.com/. An entry covers everything below its path.',
];
const HOST = /^(?:\*\.)?[\w-]+(?:\.[\w-]+)*\.?$|^\[/;

function faultOf(entry: string): [cause: string, hint: string] | undefined {
  const url = parseUrl(entry);
  if (entry === '*' || /:\*/.test(entry)) return WILDCARD;
  if (!url && !entry.includes('://')) return ['does not start with https:// or http://', EXAMPLE];
  if (!url) return ['is not an HTTP URL without credentials', EXAMPLE];
  const { hostname, search, hash } = url;
  const host = hostname.replace(/^\*\.(?=[^.]+\.[^.])/, '');
  if (`${host}${pathOf(url)}${search}`.includes('*')) return WILDCARD;
  // Reject three slashes: `https://$HOST/hooks` with an empty variable would otherwise allow the host "hooks".
  if (!HOST.test(hostname) || /^\w+:\/{3}/.test(entry)) return ['has no valid host', EXAMPLE];
  const [beforeQuery = ''] = entry.split('?');
  const [stray] = /[{}<>|"\\]|\/:|\$[A-Z_]/.exec(beforeQuery) ?? /\$\{|\\/.exec(search) ?? [];
  if (stray !== undefined) {
    const hint = `An entry covers everything below its path, so it needs no placeholders. ${EXAMPLE}`;
    return [`has a placeholder or an unknown separator at ${stray}`, hint];
  }
  if (hash === '') return undefined;
  return [
    'has a fragment',
    'Remove the # and everything after it: fragments are not sent over HTTP.',
  ];
}
