import { ValidationError } from '../core/errors';
import { parseBody } from '../messages/body';
import { parseUrl, pathOf } from './allowlist';

/* Lists in the callback settings, as operators type them. */

/** A semicolon before `name=` is a parameter of a URL. */
const SEPARATOR = /[\s,]|;(?![\w.-]+=)/;
const QUOTE_AT_EDGE = /^["'`‘’“”„]|["'`‘’“”]$/g;

/**
 * The entries of a JSON or YAML list, or of text with commas, semicolons or whitespace between them. Quotes, `#` comments
 * and invisible characters are dropped.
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
 * @param field names the setting
 * @throws ValidationError for an allowlist entry that could never match, or would allow more than it says
 */
export function checkEntry(entry: string, field: string): void {
  const fault = faultOf(entry);
  if (!fault) return;
  // The entry is logged, and may have a password or token.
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
  // `https://$HOST/hooks` with an empty variable would allow the host "hooks".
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
