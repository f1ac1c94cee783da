import type { RE2JS as RE2JSClass } from 're2js';

/** Finds the first match in a text. */
type Search = (text: string) => { readonly start: number; readonly end: number } | undefined;

const searches = new Map<string, Search>();

/**
 * Compiles a regular expression of a price list with RE2. Users supply lists, and JavaScript's own engine can take
 * exponential time on a pattern that nobody has checked.
 *
 * @throws Error when RE2 does not support the pattern
 */
export function listPattern(source: string): Search {
  const search = searches.get(source) ?? compileWithExclusion(source);
  searches.set(source, search);
  return search;
}

const EXCLUSION = '^(?!';

/** RE2 has no lookahead. Lists use one kind: `^(?!…)` at the start, which can be decided before the search. */
function compileWithExclusion(source: string): Search {
  if (!source.startsWith(EXCLUSION)) return compile(source);
  const end = endOfFirstGroup(source);
  const excluded = compile(`^(?:${source.slice(EXCLUSION.length, end)}`);
  const rest = source.slice(end);
  // Only the first alternative is subject to the exclusion: `[^\s\S]` makes that one fail.
  const [allowed, others] = [compile(`^${rest}`), compile(`[^\\s\\S]${rest}`)];
  return (text) => (excluded(text) ? others : allowed)(text);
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
  // Loaded on first use, which only processes that price requests should pay for.
  // eslint-disable-next-line @typescript-eslint/no-require-imports
  const { RE2JS } = require('re2js') as { RE2JS: typeof RE2JSClass };
  const pattern = RE2JS.compile(RE2JS.translateRegExp(source));
  return (text) => {
    const matcher = pattern.matcher(text);
    return matcher.find() ? { start: matcher.start(), end: matcher.end() } : undefined;
  };
}
