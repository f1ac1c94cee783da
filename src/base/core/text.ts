/** Matches one user-perceived character: a flag emoji, or a code point with its accents, modifiers and joined emoji. */
const GRAPHEME = /\p{RI}{2}|[^](?:[\p{M}\p{Emoji_Modifier}\u{e0020}-\u{e007f}]|\u200d[^]?)*/gu;

/** No character below this code point extends a grapheme, unless it follows a zero-width joiner. */
const FIRST_COMBINING_MARK = 0x300;

/** Truncates a string to at most `max` UTF-16 code units without splitting a grapheme. */
export function truncate(text: string, max: number): string {
  if (text.length <= max) return text;
  const isBoundary =
    text.charCodeAt(max) < FIRST_COMBINING_MARK && text.charAt(max - 1) !== '\u200d';
  if (isBoundary) return text.slice(0, max);
  let end = 0;
  for (const { index } of text.slice(0, max + 2).matchAll(GRAPHEME)) if (index <= max) end = index;
  // If the first grapheme alone exceeds the limit, cut inside it, but do not leave half a surrogate pair.
  return end > 0 ? text.slice(0, end) : text.slice(0, max).replace(/[\ud800-\udbff]$/, '');
}

/** Like `truncate`, with an ellipsis that counts toward `max`. */
export const shorten = (text: string, max: number): string =>
  text.length <= max ? text : `${truncate(text, max - 1)}…`;

/** Terminal control characters and bidirectional overrides. Tab and line feed are not included. */
const CONTROL = /[\u0000-\u0008\u000b-\u001f\u007f-\u009f\u2028-\u202e\u2066-\u2069]/g;

export const replaceControls = (text: string): string => text.replace(CONTROL, '�');

/** Replaces control characters in JSON with `\u` escapes, so that `replaceControls` does not alter the data. */
export const escapeControls = (json: string): string =>
  json.replace(CONTROL, (sign) => `\\u${sign.charCodeAt(0).toString(16).padStart(4, '0')}`);
