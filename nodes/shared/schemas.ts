import type { IExecuteFunctions } from 'n8n-workflow';

import { type JsonObject, reviewSchema } from '../../src';
import { field } from './fields';
import { hintOnce } from './hints';
import { isVersion3 } from './versions';

/** The context of an execution, or that of an active trigger, which has no output pane. */
type Context = Pick<IExecuteFunctions, 'getNode' | 'logger'> &
  Partial<Pick<IExecuteFunctions, 'addExecutionHints'>>;

/** The fields that `readDataSchema` reads. @param refused what happens to invalid data */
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
 * Reads a field with a JSON Schema. Version 3 rejects a schema that checks less than it seems to, and earlier versions
 * warn.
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
    isStrict: isVersion3(context),
    warn: (text) =>
      context.addExecutionHints
        ? hintOnce(context, text, 'warning')
        : context.logger.warn(`Agent Swarm: node "${context.getNode().name}": ${text}`),
  });
}

/** The engine's setting for Data Schema and Clean Data. */
export function readDataSchema(context: Context, given: unknown, clean: unknown) {
  const schema = readSchema(context, 'Data Schema', given);
  return schema && { schema, clean };
}
