import type { RE2JS as RE2JSClass } from 're2js';

import { memoize } from '../../base/core/maps';

/** Returns the position of the first match in a string, at or after the index `from`. */
type Search = (
  text: string,
  from?: number,
) => { readonly start: number; readonly end: number } | undefined;

/**
 * Compiles a regular expression from a price list with RE2. Users can supply their own lists, and JavaScript's
 * backtracking engine can take exponential time on an untrusted pattern.
 *
 * @throws Error when RE2 does not support the pattern
 */
export const listPattern: (source: string) => Search = memoize(compileWithExclusion);

/** Matches a negative lookahead after plain text, as in `^(?!` or `https://(?!`. Price lists use no other lookahead. */
const EXCLUSION = /^(\^?[\w:/-]*)\(\?!/;

/** RE2 has no lookaheads, so this tests a pattern's exclusion as a separate pattern. */
function compileWithExclusion(source: string): Search {
  const [opening, prefix] = EXCLUSION.exec(source) ?? [];
  if (!opening) return compile(source);
  const end = endOfFirstGroup(source);
  const excluded = compile(`${prefix}(?:${source.slice(opening.length, end)}`);
  const rest = source.slice(end);
  // In `^(?!x)a|b`, the lookahead applies only to `a`, so text that starts with `x` can still match `b`. Such text is
  // tested with `others`, in which `a` is disabled by the never-matching prefix `[^\s\S]`.
  const [allowed, others] = [compile(`${prefix}${rest}`), compile(`[^\\s\\S]${rest}`)];
  return (text, from = 0) => {
    for (let found = allowed(text, from); found; found = allowed(text, found.start + 1)) {
      if (excluded(text, found.start)?.start !== found.start) return found;
      const other = others(text, found.start);
      if (other?.start === found.start) return other;
    }
    return undefined;
  };
}

function endOfFirstGroup(source: string): number {
  let depth = 0;
  let inClass = false;
  for (const { 0: token, index } of source.matchAll(/\\.|[()[\]]/g)) {
    if (token === '[' || token === ']') inClass = token === '[';
    else if (!inClass && token === '(') depth += 1;
    else if (!inClass && token === ')' && --depth === 0) return index + 1;
  }
  return source.length;
}

function compile(source: string): Search {
  // Loaded lazily, so that processes that never price a request skip the loading time.
  // eslint-disable-next-line @typescript-eslint/no-require-imports
  const { RE2JS } = require('re2js') as { RE2JS: typeof RE2JSClass };
  const pattern = RE2JS.compile(RE2JS.translateRegExp(source));
  return (text, from = 0) => {
    const matcher = pattern.matcher(text);
    const isFound = from <= text.length && matcher.find(from);
    return isFound ? { start: matcher.start(), end: matcher.end() } : undefined;
  };
}
