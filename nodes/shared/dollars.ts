import { ValidationError } from '../../src';
import { field } from './fields';

/* Form fields with an amount of money. */

/** A larger amount has no exact number of billionths. */
const MAX_DOLLARS = 1_000_000;

export const dollarsField = (displayName: string, description: string, suggested = 0) =>
  field.number(displayName, description, {
    default: suggested,
    max: MAX_DOLLARS,
    typeOptions: { minValue: 0, maxValue: MAX_DOLLARS, numberPrecision: 4 },
  });

/**
 * An expression that finds nothing must not count as an empty field: a limit or a price would silently stop applying.
 *
 * @param raw the field as it is saved
 * @returns the value
 * @throws ValidationError naming the field
 */
export function requireValue(raw: unknown, value: unknown, label: string): unknown {
  const isExpression = typeof raw === 'string' && raw.startsWith('=') && raw.includes('{{');
  const isBlank = value === undefined || (typeof value === 'string' && value.trim() === '');
  if (!isExpression || !isBlank) return value;
  throw new ValidationError(
    label,
    `has an expression without a value: ${raw.slice(1, 200).trim()}`,
    "If a node before this one replaces the item, refer to the trigger, as in {{ $('Agent Swarm Trigger').first().json.data.budget }}. To leave the field unset, make the expression return null.",
  );
}

/** Such as `5`, `$1,200.50` and `0.25 USD`. */
const AMOUNT = /^(?:US\$|\$|USD)?\s*([1-9]\d{0,2}(?:,\d{3})+(?:\.\d+)?|[\d.e+-]+)\s*(?:\$|USD)?$/i;

/**
 * @returns undefined for an empty field and for null
 * @throws ValidationError naming the field
 */
export function readDollars(value: unknown, label: string): number | undefined {
  if (value === undefined || value === null || value === '') return undefined;
  const text = typeof value === 'string' || typeof value === 'number' ? String(value).trim() : '';
  const dollars = Number(AMOUNT.exec(text)?.[1]?.replaceAll(',', ''));
  if (dollars >= 0 && dollars <= MAX_DOLLARS) return dollars;
  throw new ValidationError(
    label,
    'is not an amount of money',
    `Enter dollars from 0 to ${MAX_DOLLARS}, with a point before the cents.`,
  );
}
