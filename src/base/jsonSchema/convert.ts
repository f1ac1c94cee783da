import type { Json } from '../core/json';

const DECIMAL = /^[+-]?(?:\d+(?:\.\d*)?|\.\d+)(?:e[+-]?\d+)?$/i;
/**
 * Matches postcodes, account numbers and phone numbers, which would lose their leading `0` or `+` if converted to a
 * number. Two-digit values such as the month `08` do not match.
 */
const CODE = /^(?:0\d\d|\+\d{7})/;

/** Whether a value is a string holding an integer too large for a JavaScript number, such as a 64-bit ID. */
export const isLongInteger = (value: Json | undefined): boolean =>
  typeof value === 'string' && /^-?\d+$/.test(value) && !Number.isSafeInteger(Number(value));

export function hasType(value: Json, type: Json): boolean {
  if (type === 'integer') return Number.isInteger(value);
  if (value === null) return type === 'null';
  return type === (Array.isArray(value) ? 'array' : typeof value);
}

/**
 * Converts a value to another JSON type if its meaning is preserved. Null is never converted, and booleans never become
 * numbers.
 *
 * @returns undefined if there is no such conversion
 */
export function convert(value: Json, type: Json): Json | undefined {
  switch (type) {
    case 'string':
      return typeof value === 'number' || typeof value === 'boolean' ? String(value) : undefined;
    case 'number':
    case 'integer': {
      const number = typeof value === 'string' ? toNumber(value.trim()) : undefined;
      return number !== undefined && hasType(number, type) ? number : undefined;
    }
    case 'boolean':
      return BOOLEANS.get(typeof value === 'string' ? value.trim().toLowerCase() : value);
    case 'null':
      // Spreadsheets represent an empty cell as an empty string.
      return value === '' ? null : undefined;
    default:
      return undefined;
  }
}

const BOOLEANS = new Map<Json, boolean>([
  ['true', true],
  ['false', false],
  [1, true],
  [0, false],
]);

function toNumber(text: string): number | undefined {
  if (!DECIMAL.test(text) || CODE.test(text)) return undefined;
  const number = Number(text);
  const hasUnderflow = number === 0 && /^[^e1-9]*[1-9]/i.test(text);
  // Above `MAX_SAFE_INTEGER`, accept a number only if it converts back to the same string.
  const isExact = Math.abs(number) <= Number.MAX_SAFE_INTEGER || String(number) === text;
  return isExact && !hasUnderflow ? number : undefined;
}
