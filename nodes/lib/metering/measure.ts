import {
  type Fields,
  fieldsIn,
  firstIn,
  stringIn,
  withoutModelsPrefix,
} from '../../../src/internal';

/* Helpers for estimating the token counts of requests and responses. */

/** The characters per token in English text. */
export const CHARS_PER_TOKEN = 4;

export function tokensOf(chars: number, charsPerToken: number): number {
  return Math.ceil(chars / charsPerToken);
}

/**
 * Returns the length of a text part, or the JSON length of any other value, in characters of English text. A user who
 * has changed `charsPerToken` has allowed for the script already.
 */
export function charsOf(part: unknown, charsPerToken: number): number {
  const text = textOf(part);
  // Only ASCII has one byte per character.
  if (charsPerToken !== CHARS_PER_TOKEN || Buffer.byteLength(text) === text.length)
    return text.length;
  let chars = 0;
  for (let at = 0; at < text.length; at += 1) chars += weightOf(text.charCodeAt(at));
  return chars;
}

/**
 * Returns how many characters of English text take as many tokens as this UTF-16 code unit. The weights are rough
 * values from the encodings o200k_base and cl100k_base, applied to translated software messages.
 */
function weightOf(code: number): number {
  if (code < 0x80) return 1;
  const isAccented = code < 0x370;
  const isCyrillic = code >= 0x400 && code < 0x530;
  // Chinese, Japanese and Korean. An emoji consists of two surrogates.
  const isEastAsian = code >= 0x2e80 && (code < 0xd800 || code > 0xdfff);
  return isAccented ? 3 : isCyrillic ? 1.5 : isEastAsian ? 4 : 2.5;
}

function textOf(part: unknown): string {
  const text = typeof part === 'string' ? part : fieldsIn(part).text;
  if (typeof text === 'string') return text;
  try {
    return part == null ? '' : (JSON.stringify(part) ?? '');
  } catch {
    // Serialising failed. A circular object cannot be sent in a request, so it adds no tokens.
    return '';
  }
}

export function modelNameIn(fields: Fields): string | undefined {
  return firstIn(['model', 'modelName', 'model_name', 'modelId'], (key) => stringIn(fields[key]));
}

/** Normalises a model name for lookup in the trigger's Prices and Model Limits. */
export const modelKeyOf = (model: string): string =>
  withoutModelsPrefix(model.trim().toLowerCase());
