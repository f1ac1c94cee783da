import type { Json } from '../../core/json';

const DECIMAL = /^[+-]?(?:\d+(?:\.\d*)?|\.\d+)(?:e[+-]?\d+)?$/i;
/** Postal codes, account numbers and phone numbers, which lose their first character as a number. `08` is a month. */
const CODE = /^(?:0\d\d|\+\d{7})/;

/** Whether a text is an integer that a JavaScript number cannot hold, such as a 64-bit ID. */
export const isLongInteger = (value: Json | undefined): boolean =>
  typeof value === 'string' && /^-?\d+$/.test(value) && !Number.isSafeInteger(Number(value));

export function hasType(value: Json, type: Json): boolean {
  if (type === 'integer') return Number.isInteger(value);
  if (value === null) return type === 'null';
  return type === (Array.isArray(value) ? 'array' : typeof value);
}

/**
 * The same value in another type. Null is never a number, a text or false, and true is not an amount.
 *
 * @returns undefined when the type has no value with the same meaning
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
      // An empty cell of a spreadsheet.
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
  // Beyond this, a number is exact only if it is written back with the same digits.
  const isExact = Math.abs(number) <= Number.MAX_SAFE_INTEGER || String(number) === text;
  return isExact && !hasUnderflow ? number : undefined;
}
