/* Lenient accessors for foreign data, such as an LLM response, in which any field may be missing or of any type. */

export type Fields = Readonly<Record<string, unknown>>;

export const fieldsIn = (value: unknown): Fields =>
  typeof value === 'object' && value !== null ? (value as Fields) : {};

export const listIn = (value: unknown): Fields[] =>
  Array.isArray(value) ? value.map(fieldsIn) : [];

export const stringIn = (value: unknown): string | undefined =>
  typeof value === 'string' && value !== '' ? value : undefined;

/** Returns the value at `path`, following only own properties. */
export const ownValueAt = (root: unknown, path: readonly (string | number)[]): unknown =>
  path.reduce(
    (at, name) => (Object.hasOwn(fieldsIn(at), name) ? fieldsIn(at)[name] : undefined),
    root,
  );

export const MAX_COUNT = 1_000_000_000;

export const countIn = (value: unknown): number | undefined =>
  typeof value === 'number' && value >= 0 ? Math.min(Math.ceil(value), MAX_COUNT) : undefined;

/** Applies `read` to each element and returns the first result that is not undefined. */
export function firstIn<T, R>(all: readonly T[], read: (one: T) => R | undefined): R | undefined {
  for (const one of all) {
    const found = read(one);
    if (found !== undefined) return found;
  }
  return undefined;
}
