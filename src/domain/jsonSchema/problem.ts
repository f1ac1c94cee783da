import type { Json } from '../../core/json';
import type { Path } from './keywords';

/** A schema that cannot be used. The message names the place in it. */
export class SchemaError extends Error {
  override readonly name = 'SchemaError';

  constructor(
    message: string,
    readonly hint: string,
  ) {
    super(message);
  }
}

const MAX_SHOWN = 80;

/** A value for a message, as JSON. */
export function show(value: Json | undefined): string {
  const characters = Array.from(JSON.stringify(value ?? null).slice(0, 2 * MAX_SHOWN + 2));
  return characters.slice(0, MAX_SHOWN).join('') + (characters.length > MAX_SHOWN ? '…' : '');
}

/** A place in a schema for a message, such as `"properties.zip.pattern"`. */
export const showPath = (path: Path): string => (path.length ? `"${path.join('.')}"` : 'its root');
