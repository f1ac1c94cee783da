import { RE2JS } from 're2js';

import { messageOf } from '../core/errors';
import { truncate } from '../core/text';
import { SchemaError, show } from './problem';

/**
 * The character ranges of JavaScript's `\s` and `\S`, because RE2's `\s` matches only ASCII. Both strings end with a
 * class escape, so that a hyphen following them cannot form a range.
 */
const SPACE = String.raw`\t-\r \xa0\x{1680}\x{2000}-\x{200a}\x{2028}\x{2029}\x{202f}\x{205f}\x{3000}\x{feff}\s`;
const NOT_SPACE = String.raw`\x00-\x08\x0e-\x1f!-\x9f\xa1-\x{167f}\x{1681}-\x{1fff}\x{200b}-\x{2027}\x{202a}-\x{202e}\x{2030}-\x{205e}\x{2060}-\x{2fff}\x{3001}-\x{fefe}\x{ff00}-\x{10ffff}\d`;
const NOT_LINE_END = String.raw`[^\n\r\x{2028}\x{2029}]`;

/** Maps Unicode general category names to their short forms, the only forms that RE2 accepts. */
const CATEGORIES = new Map(
  Object.entries({
    ...{ Letter: 'L', Lowercase_Letter: 'Ll', Uppercase_Letter: 'Lu', Mark: 'M', Number: 'N' },
    ...{ Decimal_Number: 'Nd', digit: 'Nd', Punctuation: 'P', Symbol: 'S', Separator: 'Z' },
  }),
);

const TOKEN =
  /\\[pP]\{[\w=]{1,60}\}|\\u[dD][89abAB][\da-fA-F]{2}\\u[dD][c-fC-F][\da-fA-F]{2}|\\[^]|\[:\^?[a-z]{1,6}:\]|[[\].]/g;

/** Translates a pattern from JavaScript syntax, which JSON Schema specifies, to RE2 syntax. */
function translate(pattern: string): string {
  const dotMatchesAll = /\(\?[imU]{0,3}s/.test(pattern);
  let isInClass = false;
  const asClass = (ranges: string) => (isInClass ? ranges : `[${ranges}]`);
  const translated = pattern.replace(TOKEN, (token) => {
    if (token === '[' || token === ']') isInClass = token === '[';
    if (token === '.' && !isInClass && !dotMatchesAll) return NOT_LINE_END;
    if (token === '\\s') return asClass(SPACE);
    if (token === '\\S') return asClass(NOT_SPACE);
    if (token === '\\b' && isInClass) return '\\x08';
    // RE2 would silently treat `\k` as the letter k.
    if (token === '\\k') throw new Error('backreferences are not supported');
    if (/^\\u./.test(token)) return JSON.parse(`"${token}"`) as string;
    if (!/^\\[pP]\{/.test(token)) return token;
    const name = token.slice(3, -1).replace(/^(?:Script|sc|General_Category|gc)=/, '');
    return `${token.slice(0, 3)}${CATEGORIES.get(name) ?? name}}`;
  });
  return RE2JS.translateRegExp(translated);
}

/**
 * Compiles a pattern with RE2, which matches in linear time. JavaScript's backtracking engine can take hours for one
 * match, which would block n8n's event loop.
 *
 * @throws SchemaError when the pattern is not valid, or needs backtracking
 */
export function compilePattern(pattern: string): {
  test(text: string): boolean;
  toString(): string;
} {
  try {
    const compiled = RE2JS.compile(translate(pattern));
    // Ajv caches patterns by `toString()`. Without that method, it would use the first pattern for every `pattern`
    // keyword.
    return { test: (text) => compiled.matcher(text).find(), toString: () => pattern };
  } catch (error) {
    const cause = truncate(messageOf(error).replace('error parsing regexp: ', ''), 120);
    throw new SchemaError(
      `the pattern ${show(pattern)} is invalid or unsupported (${cause})`,
      'Patterns have no lookaround, no backreferences and no counts above 1000. Use "not", "allOf" or "maxLength" instead.',
    );
  }
}
