/** A character as people see it: a flag, or a code point with its accents, modifiers and joined emoji. */
const GRAPHEME = /\p{RI}{2}|[^](?:[\p{M}\p{Emoji_Modifier}\u{e0020}-\u{e007f}]|\u200d[^]?)*/gu;

/** The longest start of a text that has at most `max` UTF-16 code units and does not split a character. */
export function truncate(text: string, max: number): string {
  if (text.length <= max) return text;
  let end = 0;
  for (const { index } of text.slice(0, max + 2).matchAll(GRAPHEME)) if (index <= max) end = index;
  // A single character can be longer than the limit.
  return end > 0 ? text.slice(0, end) : text.slice(0, max).replace(/[\ud800-\udbff]$/, '');
}

/** Like `truncate`, with an ellipsis that counts toward `max`. */
export const shorten = (text: string, max: number): string =>
  text.length <= max ? text : `${truncate(text, max - 1)}…`;

/** Characters that control a terminal or reverse the direction of a line, without tab and line feed. */
const CONTROL = /[\u0000-\u0008\u000b-\u001f\u007f-\u009f\u2028-\u202e\u2066-\u2069]/g;

export const replaceControls = (text: string): string => text.replace(CONTROL, '�');

/** The same JSON value in a text that `replaceControls` does not change. */
export const escapeControls = (json: string): string =>
  json.replace(CONTROL, (sign) => `\\u${sign.charCodeAt(0).toString(16).padStart(4, '0')}`);
