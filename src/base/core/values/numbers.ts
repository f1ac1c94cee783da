import { millisecondsIn } from '../time';
import { invalidValue, isBlank, textIn } from './text';

/** Longer strings are not parsed as numbers. */
const MAX_LENGTH = 100;

const PLAIN = /^(?:\d+(?:\.\d*)?|\.\d+)(?:e[+-]?\d+)?$/i;
/** Matches a number with thousands separators and an optional, different decimal separator, such as `1.234,5`. */
const GROUPED = /^([1-9]\d{0,2}([,. _'’])\d{3}(?:\2\d{3})*)(?:(?!\2)[.,](\d+))?$/;
const DECIMAL_COMMA = /^\d+,\d+$/;
const EXPONENTS: Readonly<Record<string, string>> = { k: 'e3', K: 'e3', M: 'e6' };

/**
 * Normalises digits to the format that `Number()` accepts. Ambiguous separators are read as in English: `1.000` is one,
 * and `1,000` is a thousand.
 */
function toPlain(digits: string): string | undefined {
  if (PLAIN.test(digits)) return digits;
  const [, whole, , decimals = ''] = GROUPED.exec(digits) ?? [];
  if (whole !== undefined) return `${whole.replace(/\D/g, '')}.${decimals}`;
  return DECIMAL_COMMA.test(digits) ? digits.replace(',', '.') : undefined;
}

/** Returns the value as a normalised string for parsing, or an empty string if it is too long or of the wrong type. */
function shortText(value: unknown): string {
  const text = textIn(value) ?? '';
  return text.length > MAX_LENGTH ? '' : text.replace(/\s+/g, ' ').replace(/^[−–]/, '-');
}

/** Parses a finite number. Unlike `Number()`, returns undefined for a blank string, a boolean, an array or `0x10`. */
export function numberIn(value: unknown): number | undefined {
  if (typeof value === 'number') return Number.isFinite(value) ? value : undefined;
  const text = shortText(value);
  const exponent = EXPONENTS[text.slice(-1)] ?? '';
  const sign = /^[+-]/.exec(text)?.[0] ?? '';
  const plain = toPlain(text.slice(sign.length, exponent ? -1 : undefined).trimEnd());
  return plain === undefined ? undefined : numberIn(Number(`${sign}${plain}${exponent}`));
}

/** A zod preprocessor that converts numeric strings to numbers and leaves other values for the schema to validate. */
export const asNumber = (value: unknown): unknown => numberIn(value) ?? value;

/** Wraps a parser in a function that throws a ValidationError when a non-blank value cannot be parsed. */
const reader =
  (parse: (value: unknown) => number | undefined, cause: string, hint: string) =>
  (value: unknown, field: string): number | undefined => {
    const number = parse(value);
    if (number !== undefined || isBlank(value)) return number;
    throw invalidValue(field, cause, value, hint);
  };

export const readNumber = reader(
  numberIn,
  'is not a number',
  'Enter a number such as 30000 or 0.5.',
);

/** An ISO 8601 duration. Years and months are not accepted, because their length varies. */
const ISO_DURATION = /^P(?=.)(?:\d+[WD])?(?:T(?:\d+H)?(?:\d+M)?(?:\d+(?:\.\d+)?S)?)?$/;

/** Converts a duration with units, such as `90s`, `1h 30min` or `PT15M`, to ms. */
export function durationIn(value: unknown): number | undefined {
  const written = shortText(value);
  const text = ISO_DURATION.test(written) ? written.replace(/[PT]/g, '') : written;
  // Amounts and units alternate, and nothing follows the last unit.
  const parts = text.split(/([a-z]+)/i);
  if (parts.pop() !== '' || parts.length === 0) return undefined;
  let total = 0;
  for (let at = 0; at < parts.length; at += 2) {
    const amount = numberIn(parts[at]) ?? NaN;
    if (amount < 0 && parts.length > 2) return undefined;
    total += amount * (millisecondsIn(`1${parts[at + 1]}`) ?? NaN);
  }
  return numberIn(total);
}

/** Creates a parser that returns durations in units of `unitMs`. A bare number is assumed to be in that unit. */
export const durationReader = (unitMs: number) =>
  reader(
    (value) => {
      const ms = typeof value === 'string' ? durationIn(value) : undefined;
      return ms === undefined ? numberIn(value) : ms / unitMs;
    },
    'is not a number or a duration',
    'Enter a number, or a duration such as 90s, 15m, 2h or 7d.',
  );

const SIZE_UNIT = /([km])(?:i?b)?$/i;

export const readKibibytes = reader(
  (value) => {
    const text = shortText(value);
    const amount = numberIn(text.replace(SIZE_UNIT, ''));
    return amount && (SIZE_UNIT.exec(text)?.[1]?.toLowerCase() === 'm' ? amount * 1024 : amount);
  },
  'is not a number or a size',
  'Enter a number, or a size such as 64 KiB or 2 MiB.',
);

const APPROXIMATELY = /^(?:[~≈]|about|around|roughly|approximately|approx\.?|ca\.)/i;
const PERCENT_SIGN = /^%|(?:[%％]|percent)$/i;

/** Parses a percentage such as `45%` or `9 of 20`. Does not check that the result is between 0 and 100. */
export function percentIn(value: unknown): number | undefined {
  const text = shortText(value)
    .replace(APPROXIMATELY, '')
    .replace(/ (?:done|completed?)$/i, '');
  const parts = text.split(/\/| (?:out )?of /i);
  // Treat the comma in `33,333` as a decimal separator, because percentages do not run into the thousands.
  if (parts.length !== 2) return numberIn(text.replace(PERCENT_SIGN, '').replace(/,(?!000)/, '.'));
  const [part = NaN, whole = NaN] = parts.map(numberIn);
  return whole > 0 ? numberIn((100 * part) / whole) : undefined;
}

export const readPercentage = reader(
  percentIn,
  'is not a percentage',
  'Enter a number from 0 to 100, such as 45.',
);

/** The largest accepted amount. It is small enough to be a safe integer when counted in billionths of a dollar. */
export const MAX_DOLLARS = 1_000_000;

const DOLLAR_BEFORE = /^(?:US ?\$|\$|USD)/i;
const DOLLAR_AFTER = /(?:US ?\$|\$|USD|(?:US )?dollars?)$/i;
const CENTS = /(?:¢|cents?|ct)$/i;
const OTHER_CURRENCY = /(?![$¢])\p{Sc}|^(?!US)[A-Z]{1,2}\$|EUR|euro|GBP|CHF|JPY|CNY|INR|CAD|AUD/u;

/** Parses an amount in US dollars, from 0 to `MAX_DOLLARS`. */
export function readDollars(value: unknown, field: string): number | undefined {
  if (isBlank(value)) return undefined;
  const text = shortText(value);
  const dollars = CENTS.test(text)
    ? (numberIn(text.replace(CENTS, '')) ?? NaN) / 100
    : (numberIn(text.replace(DOLLAR_BEFORE, '').replace(DOLLAR_AFTER, '')) ?? NaN);
  if (dollars >= 0 && dollars <= MAX_DOLLARS) return dollars;
  const [cause, hint] = OTHER_CURRENCY.test(text)
    ? ['is not an amount of money in US dollars', 'Convert the amount to US dollars.']
    : ['is not an amount of money', `Enter dollars from 0 to ${MAX_DOLLARS}, such as 5 or 0.50.`];
  throw invalidValue(field, cause, value, hint);
}

/** Returns the lowest of the values that are set, or undefined if none is. */
export function lowest(...values: readonly (number | undefined)[]): number | undefined {
  const set = values.filter((value) => value !== undefined);
  return set.length > 0 ? Math.min(...set) : undefined;
}
