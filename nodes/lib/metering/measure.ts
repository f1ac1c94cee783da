import { type Fields, fieldsIn, firstIn, stringIn } from '../../../src/internal';

/* Helpers for estimating the token counts of requests and responses. */

export function tokensOf(chars: number, charsPerToken: number): number {
  return Math.ceil(chars / charsPerToken);
}

/** Returns the length of a text part, or the JSON length of any other value. */
export function charsOf(part: unknown): number {
  const text = typeof part === 'string' ? part : fieldsIn(part).text;
  if (typeof text === 'string') return text.length;
  try {
    return part == null ? 0 : (JSON.stringify(part)?.length ?? 0);
  } catch {
    // Serialising failed. A circular object cannot be sent in a request, so it adds no tokens.
    return 0;
  }
}

export function modelNameIn(fields: Fields): string | undefined {
  return firstIn(['model', 'modelName', 'model_name', 'modelId'], (key) => stringIn(fields[key]));
}
