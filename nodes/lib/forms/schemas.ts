import type { IExecuteFunctions } from 'n8n-workflow';

import { type JsonObject, reviewSchema } from '../../../src/internal';
import { field } from './fields';
import { hintOnce } from './hints';
import { behaviourOf } from './versions';

/** An execution or trigger context. A trigger has no output pane, so it lacks `addExecutionHints`. */
type Context = Pick<IExecuteFunctions, 'getNode' | 'logger'> &
  Partial<Pick<IExecuteFunctions, 'addExecutionHints'>>;

/**
 * Returns the Data Schema and Clean Data fields, which `readDataSchema` reads.
 *
 * @param refused a sentence for the field's description that says what happens to invalid data
 */
export const dataSchemaFields = (refused: string) => ({
  dataSchema: field.json(
    'Data Schema',
    `JSON Schema for the task data. ${refused}. External references are not loaded.`,
    { placeholder: 'e.g. {"type": "object", "required": ["city"]}' },
  ),
  cleanData: field.flag(
    'Clean Data',
    'Whether to apply the defaults of Data Schema, coerce types (such as "3" to 3) and remove unknown fields before validation',
  ),
});

/**
 * Reads a JSON Schema field, and reports the parts of the schema that validation would silently ignore.
 *
 * @returns undefined for `{}`, the field's default
 * @throws ValidationError naming the field
 */
export function readSchema(
  context: Context,
  label: string,
  given: unknown = {},
): JsonObject | undefined {
  if (JSON.stringify(given) === '{}') return undefined;
  return reviewSchema(label, given, {
    isStrict: behaviourOf(context.getNode()).rejectsIgnoredSchemaParts,
    warn: (text) =>
      context.addExecutionHints
        ? hintOnce(context, text, 'warning')
        : context.logger.warn(`Agent Swarm: node "${context.getNode().name}": ${text}`),
  });
}

/** Converts the Data Schema and Clean Data fields to the engine's `dataSchema` setting. */
export function readDataSchema(context: Context, given: unknown, clean: unknown) {
  const schema = readSchema(context, 'Data Schema', given);
  return schema && { schema, clean };
}
