import { isBlank, MAX_DOLLARS, ValidationError } from '../../../src/internal';
import { field } from './fields';

/* Helpers for form fields that hold an amount of money. */

export const dollarsField = (
  label: string,
  description: string,
  suggested: number | null,
  unit = 'USD',
) =>
  field.number(`${label} (${unit})`, description, {
    default: suggested,
    max: MAX_DOLLARS,
  });

/**
 * Returns `value`, but throws if it is the blank result of an expression. Treating that as an empty field would
 * silently disable a limit or a price. An explicit `null` is allowed.
 *
 * @param raw the unevaluated parameter
 * @throws ValidationError naming the field
 */
export function requireValue(raw: unknown, value: unknown, label: string): unknown {
  const isExpression = typeof raw === 'string' && raw.startsWith('=') && raw.includes('{{');
  if (!isExpression || value === null || !isBlank(value)) return value;
  throw new ValidationError(
    label,
    `has an expression that returned no value: ${raw.slice(1, 200).trim()}`,
    "If a node before this one replaces the item, name the node that has the value: write $('Node Name').first().json instead of $json. To leave the field unset, make the expression return null.",
  );
}
