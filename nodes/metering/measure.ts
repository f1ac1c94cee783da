import { type Fields, fieldsOf } from '../internals/langchain';
import { firstOf } from '../shared/errors';

/* What estimates of requests and of responses have in common. */

export function tokensOf(chars: number, charsPerToken: number): number {
  return Math.ceil(chars / charsPerToken);
}

/** Characters of a text, or of the JSON of anything else. */
export function charsOf(part: unknown): number {
  const text = typeof part === 'string' ? part : fieldsOf(part).text;
  if (typeof text === 'string') return text.length;
  try {
    return part == null ? 0 : (JSON.stringify(part)?.length ?? 0);
  } catch {
    // A circular object cannot be part of a request.
    return 0;
  }
}

export function modelNameIn(fields: Fields): string | undefined {
  return firstOf(['model', 'modelName', 'model_name', 'modelId'], (key) => {
    const name = fields[key];
    return typeof name === 'string' && name !== '' ? name : undefined;
  });
}
