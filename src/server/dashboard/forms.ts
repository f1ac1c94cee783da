import type { Context } from 'hono';

import { ValidationError } from '../../base/core/errors';
import { truncate } from '../../base/core/text';
import { PAGE_SIZE } from './ui/pager';

export type FormFields = Readonly<Partial<Record<string, string>>>;

export const RELOAD = 'Reload the page and try again.';

export const NOTHING_SELECTED = { text: 'Select at least one task first.', isWarning: true };

/**
 * Parses a submitted form, keeping all values of repeated fields.
 *
 * @throws ValidationError when the body is malformed or contains a file
 */
export async function readFormValues({ req }: Context): Promise<URLSearchParams> {
  const fields = await req.parseBody({ all: true }).catch(() => {
    throw new ValidationError('Form', 'cannot be read', RELOAD);
  });
  const values = new URLSearchParams();
  for (const [name, given] of Object.entries(fields)) {
    for (const value of [given].flat()) {
      if (typeof value !== 'string') throw new ValidationError(name, 'is a file', RELOAD);
      values.append(name, value);
    }
  }
  return values;
}

/** Reads the last value of each field, so that a submit button overrides a hidden field. */
export const readForm = async (context: Context): Promise<FormFields> =>
  Object.fromEntries(await readFormValues(context));

/**
 * Parses a form field as a positive number.
 *
 * @throws ValidationError for any other value, including a blank, so that an omitted limit never means "unlimited"
 */
export function positive(field: string, text = ''): number {
  const value = Number(text);
  if (value > 0 && Number.isFinite(value)) return value;
  throw new ValidationError(field, `is "${truncate(text, 80)}", not a number above 0`, RELOAD);
}

export function positiveInteger(field: string, text?: string): number {
  const value = positive(field, text);
  if (Number.isSafeInteger(value)) return value;
  throw new ValidationError(field, 'is not a whole number', RELOAD);
}

/** @throws ValidationError when the text is none of the choices */
export function oneOf<Choice extends string>(
  field: string,
  text: string | undefined,
  choices: readonly Choice[],
): Choice {
  const choice = choices.find((one) => one === text);
  if (choice !== undefined) return choice;
  throw new ValidationError(
    field,
    `is "${truncate(text ?? '', 80)}", not one of ${choices.join(', ')}`,
    RELOAD,
  );
}

/** The relative URL of the requested screen. */
export function urlOf({ req }: Context): string {
  const { pathname, search } = new URL(req.url);
  return (pathname.slice(1) || './') + search;
}

/**
 * Returns the URL to redirect to after a form submission. To prevent open redirects, anything but a relative dashboard
 * URL yields the overview.
 */
export const backOf = ({ back = '' }: FormFields): string =>
  /^(?:\.\/|[a-z-]+)(?:\?[!-~]*)?$/.test(back) ? back : './';

/** Converts the 1-based `page` parameter to a row offset. */
export const offsetOf = ({ page }: FormFields): number =>
  (positiveInteger('page', page || '1') - 1) * PAGE_SIZE;
