import { messageOf, ValidationError } from './errors';

/** Maximum nesting depth of arrays and objects in a message, which counts as one level itself. */
export const MAX_LEVELS = 100;

/**
 * Maximum depth of values that are not part of a message, such as results, payloads and schemas. It only protects the
 * stack, which `JSON.stringify` overflows at about 4,000 levels (measured with Node 20).
 */
export const STACK_LEVELS = 2000;

export const PROTO = 'has a field "__proto__"';
const DEEP = `is nested more than ${MAX_LEVELS} levels deep`;

/**
 * Returns the first reason why a value is unsafe to copy: excessive nesting, or a `__proto__` field, through which the
 * copy would inherit unvalidated fields.
 *
 * @param protoField the field name to reject (`__proto__`). Pass undefined to check only the nesting depth.
 * @param inspect checks each nested object. The default suits parsed JSON, and runs for every message.
 */
export function findProblem(
  value: object,
  protoField: string | undefined,
  levels: number,
  inspect?: typeof findInSerialised,
): string | undefined {
  if (levels === 0) return DEEP;
  // `for...in` converts each index of a list to a string, which is much slower (measured).
  if (Array.isArray(value)) {
    for (let at = 0; at < value.length; at += 1) {
      const part: unknown = value[at];
      if (typeof part !== 'object' || part === null) continue;
      const problem = (inspect ?? findProblem)(part, protoField, levels - 1);
      if (problem !== undefined) return problem;
    }
    return undefined;
  }
  for (const name in value) {
    if (name === protoField) return PROTO;
    const part: unknown = (value as Record<string, unknown>)[name];
    if (typeof part !== 'object' || part === null) continue;
    const problem = (inspect ?? findProblem)(part, protoField, levels - 1);
    if (problem !== undefined) return problem;
  }
  return undefined;
}

/** Like `findProblem`, for a value that has yet to be serialised: `toJSON` determines what an object contains. */
function findInSerialised(
  given: unknown,
  protoField: string | undefined,
  levels: number,
): string | undefined {
  const toJSON = (given as { toJSON?: unknown } | null | undefined)?.toJSON;
  const value: unknown = typeof toJSON === 'function' ? toJSON.call(given) : given;
  if (typeof value !== 'object' || value === null) return undefined;
  return findProblem(value, protoField, levels, findInSerialised);
}

/** Whether a value has more than `levels` levels. A circular value always has. */
export const isDeep = (value: unknown, levels = MAX_LEVELS): boolean =>
  findInSerialised(value, undefined, levels) !== undefined;

export const tooDeep = (field: string): ValidationError =>
  new ValidationError(
    field,
    'is nested too deeply',
    `Flatten it to fewer than ${MAX_LEVELS} levels, or convert the deep part to a JSON string. Remove any circular references.`,
  );

/** Returns `value`. @throws ValidationError if it is too deep to be serialised safely */
export function checkDepth<T>(field: string, value: T): T {
  if (isDeep(value, STACK_LEVELS)) throw tooDeep(field);
  return value;
}

/** Returns the error for a top-level field of a message, such as `data`, if the trigger would reject its value. */
export function messageFieldError(field: string, value: unknown): ValidationError | undefined {
  const problem = findInSerialised(value, '__proto__', MAX_LEVELS - 1);
  if (problem === PROTO) return new ValidationError(field, PROTO, 'Rename or remove that field.');
  return problem === undefined ? undefined : tooDeep(field);
}

export const isStackOverflow = (error: unknown): boolean =>
  messageOf(error) === 'Maximum call stack size exceeded';

/**
 * Runs a recursive reader whose input cannot be checked in advance, because the reader parses text on the way or needs
 * many stack frames per level.
 *
 * @throws ValidationError if the stack overflows
 */
export function withinStack<T>(field: string, read: () => T): T {
  try {
    return read();
  } catch (error) {
    throw isStackOverflow(error) ? tooDeep(field) : error;
  }
}
