import type { Json } from '../core/json';
import { shorten } from '../core/text';
import type { Path } from './keywords';

/** An invalid or unsupported schema. The message says where in the schema the problem is. */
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

/** Formats a value as truncated JSON for an error message. */
export const show = (value: Json | undefined): string =>
  shorten(JSON.stringify(value ?? null), MAX_SHOWN);

/** Formats a schema path for an error message, such as `"properties.zip.pattern"`. */
export const showPath = (path: Path): string => (path.length ? `"${path.join('.')}"` : 'its root');
