import type { Json } from '../../core/json';
import { shorten } from '../../core/text';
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
export const show = (value: Json | undefined): string =>
  shorten(JSON.stringify(value ?? null), MAX_SHOWN);

/** A place in a schema for a message, such as `"properties.zip.pattern"`. */
export const showPath = (path: Path): string => (path.length ? `"${path.join('.')}"` : 'its root');
