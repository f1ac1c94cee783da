import { z } from 'zod/v4';

import { ValidationError } from './errors';

/** An integer from `min` to `max`. */
export const integer = (min: number, max: number) => z.int().min(min).max(max);

const WITH_SECONDS = z.regexes.datetime({ offset: true });
const WITHOUT_SECONDS = z.regexes.datetime({ offset: true, precision: -1 });

export const isTimestamp = (text: string): boolean =>
  WITH_SECONDS.test(text) || WITHOUT_SECONDS.test(text);

/** An ISO 8601 time with a time zone. Unlike in `z.iso.datetime`, the seconds are optional. */
export const timestamp = (error: string) => z.string(error).refine(isTimestamp, error);

/** @throws ValidationError naming the first invalid field */
export function readSettings<S extends z.ZodType>(schema: S, given: unknown): z.output<S> {
  return readFields(schema, given, (field) => `Set ${field} to a valid value.`);
}

/**
 * Parses `given` with a schema.
 *
 * @param whole the name of the entire input, used in errors that concern no single field
 * @throws ValidationError naming the first invalid field
 */
export function readFields<S extends z.ZodType>(
  schema: S,
  given: unknown,
  hint: (field: string) => string,
  whole?: string,
): z.output<S> {
  const result = schema.safeParse(given, { error: describeIssue });
  if (result.success) return result.data;
  const { field, problem } = firstProblem(result.error, whole);
  throw new ValidationError(field, problem, hint(field));
}

/**
 * Returns a function that maps a misspelt name, such as `maxLength` or `"task_id "`, to the known name that differs
 * only in case, spaces or punctuation. Correct and unknown names map to undefined.
 */
export function spellingsOf(known: readonly string[]): (written: string) => string | undefined {
  const plain = (name: string) => name.toLowerCase().replace(/[^a-z\d]/g, '');
  const names = new Map(known.map((name) => [plain(name), name]));
  return (written) => {
    const name = names.get(plain(written));
    return name === written ? undefined : name;
  };
}

/** Returns the known name that is closest to `written`, if they differ in at most two characters apart from case. */
export function likelySpelling(written: string, known: readonly string[]): string | undefined {
  const isWithin = (edits: number, one: string, other: string): boolean => {
    if (edits < 0 || Math.abs(one.length - other.length) > edits) return false;
    if (one === '' || other === '') return true;
    const [rest, otherRest] = [one.slice(1), other.slice(1)];
    if (one[0] === other[0]) return isWithin(edits, rest, otherRest);
    const pairs = [
      [rest, other],
      [one, otherRest],
      [rest, otherRest],
    ] as const;
    return pairs.some(([left, right]) => isWithin(edits - 1, left, right));
  };
  const within = (edits: number) =>
    known.find((name) => isWithin(edits, written.toLowerCase(), name));
  return within(1) ?? within(2);
}

const TYPES: Readonly<Record<string, string>> = {
  string: 'a string',
  number: 'a number',
  int: 'a whole number',
  boolean: 'true or false',
  array: 'a list',
  object: 'a JSON object',
  record: 'a JSON object',
};

const PARTS_OF: Readonly<Record<string, string>> = { string: 'characters', array: 'entries' };

/** Provides the default message for a zod issue. The message follows the field name, as in "intent is missing". */
export const describeIssue: z.core.$ZodErrorMap = (issue) => {
  if (issue.input === undefined) return 'is missing';
  // State the unit, because the user may have entered the value in another unit, such as seconds.
  const unit = String(issue.path?.at(-1)).endsWith('Ms') ? ' ms' : '';
  switch (issue.code) {
    case 'invalid_type':
      return `is not ${TYPES[issue.expected] ?? issue.expected}`;
    case 'invalid_value':
      return `is not one of ${issue.values.map(String).join(', ')}`;
    case 'unrecognized_keys':
      return `has an unknown field "${issue.keys[0]}"`;
    case 'too_small': {
      const parts = PARTS_OF[issue.origin];
      if (parts !== undefined) return `has fewer than ${issue.minimum} ${parts}`;
      return `is ${issue.inclusive === false ? 'not above' : 'below'} ${issue.minimum}${unit}`;
    }
    case 'too_big': {
      const parts = PARTS_OF[issue.origin];
      return parts === undefined
        ? `is above ${issue.maximum}${unit}`
        : `has more than ${issue.maximum} ${parts}`;
    }
    default:
      return 'is not valid';
  }
};

/** Returns the first issue of a zod error. `field` is the dotted path of the invalid value. */
export function firstProblem(
  error: z.core.$ZodError,
  whole = 'message',
): { field: string; problem: string } {
  const issue = error.issues[0];
  if (!issue) return { field: whole, problem: 'is not valid' };
  return { field: issue.path.join('.') || whole, problem: issue.message };
}
