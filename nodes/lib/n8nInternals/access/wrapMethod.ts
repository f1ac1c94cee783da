import { fieldsIn } from '../../../../src/internal';

type Method = (this: unknown, ...given: unknown[]) => unknown;

/** Replaces a method of one object with a wrapper that calls `around`. @returns false if the property is read-only */
export function wrapMethod(
  owner: object,
  name: string,
  around: (given: unknown[], original: () => unknown) => unknown,
): boolean {
  const original = fieldsIn(owner)[name];
  if (typeof original !== 'function') return true;
  return Reflect.set(owner, name, function (this: unknown, ...given: unknown[]) {
    return around(given, () => (original as Method).apply(this, given));
  });
}
