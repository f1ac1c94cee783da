/**
 * Maximum nesting depth of arrays and objects. Much deeper data overflows the stack in code that copies it, including
 * n8n.
 */
export const MAX_LEVELS = 100;
export const PROTO = 'has a field "__proto__"';

/**
 * Returns the first reason why a value is unsafe to copy: excessive nesting, or a `__proto__` field, through which the
 * copy would inherit unvalidated fields.
 *
 * @param protoField the field name to reject (`__proto__`). Pass undefined to check only the nesting depth.
 */
export function findProblem(
  value: object,
  protoField: string | undefined,
  levels: number,
): string | undefined {
  if (levels === 0) return `is nested more than ${MAX_LEVELS} levels deep`;
  for (const name in value) {
    if (name === protoField) return PROTO;
    const part: unknown = (value as Record<string, unknown>)[name];
    const problem =
      typeof part === 'object' && part ? findProblem(part, protoField, levels - 1) : undefined;
    if (problem !== undefined) return problem;
  }
  return undefined;
}

/** Whether a value is nested too deeply to be copied. */
export function isDeep(value: unknown): boolean {
  const isContainer = typeof value === 'object' && value !== null;
  return isContainer && findProblem(value, undefined, MAX_LEVELS) !== undefined;
}
