import { z } from 'zod/v4';

import { isDeep, isStackOverflow } from '../core/depth';
import { formatError, messageOf, ValidationError } from '../core/errors';
import { isObject, type Json, type JsonObject } from '../core/json';
import { setNewest } from '../core/maps';
import type * as Compiler from './compile';
import { ASSERT_FORMATS } from './keywords';
import { SchemaError } from './problem';

/** Settings for validating a task's `data` against a user-supplied JSON Schema. */
export const dataSchema = z
  .object({
    /** A JSON Schema, draft 7 or 2020-12. References to other documents are not loaded. */
    schema: z.custom<JsonObject>(isObject, 'is not a JSON object'),
    /** Whether to fill in defaults, convert types and remove unknown fields before validation. */
    clean: z.boolean().default(false),
  })
  .check(({ value, issues }) => {
    try {
      compiled(value.schema, '');
    } catch (error) {
      issues.push({ code: 'custom', message: formatError(error).trim(), input: value });
    }
  });

export type DataSchema = z.output<typeof dataSchema>;

export type CheckDataResult =
  | { readonly kind: 'valid'; readonly data: JsonObject }
  /** `problem` begins with the path of the field, such as `"address.city" is missing`. */
  | { readonly kind: 'invalid'; readonly problem: string };

/**
 * Validates a task's data, cleaning it first if configured. Missing data is treated as `{}`. `given` is never mutated,
 * because n8n shares the object with other nodes.
 */
export function checkData(given: unknown, settings: DataSchema): CheckDataResult {
  const schema = compiled(settings.schema, 'Data Schema');
  try {
    // Round-trip through JSON to validate the data as it will be sent. A Date, for example, becomes a string.
    const sent = JSON.parse(JSON.stringify(given) ?? '{}') as Json;
    const data = settings.clean ? schema.clean(sent) : sent;
    const problem = schema.problemOf(data);
    return problem === undefined
      ? { kind: 'valid', data: data as JsonObject }
      : { kind: 'invalid', problem };
  } catch (error) {
    if (!isStackOverflow(error)) throw error;
    const problem = isDeep(given)
      ? 'is nested too deeply'
      : 'cannot be validated, because the schema is too large';
    return { kind: 'invalid', problem };
  }
}

export interface SchemaReview {
  /**
   * Enables strict mode, which rejects a schema that has a clear mistake. It also validates every `format` keyword,
   * unless the schema opts out.
   */
  readonly isStrict: boolean;
  /** Receives each warning about the schema. The text describes the problem and suggests a fix. */
  warn?(text: string): void;
}

/** Warnings are capped so that they do not flood the log or n8n's output pane. */
const MAX_WARNINGS = 3;

/**
 * Checks a user's schema for mistakes that would let invalid data through. For example, the user may have pasted sample
 * data instead of a schema.
 *
 * @returns the schema to validate with
 * @throws ValidationError naming the field, when the schema is not valid
 */
export function reviewSchema(
  field: string,
  given: unknown,
  { isStrict, warn }: SchemaReview,
): JsonObject {
  if (!isObject(given)) {
    const hint = 'Enter a JSON Schema, such as {"type": "object", "required": ["city"]}.';
    throw new ValidationError(field, 'is not a JSON object', hint);
  }
  const schema = isStrict ? { [ASSERT_FORMATS]: true, ...given } : given;
  const { findings } = compiled(schema, field);
  for (const { problem, hint, isMistake } of findings.slice(0, MAX_WARNINGS)) {
    if (isStrict && isMistake) throw new ValidationError(field, problem, hint);
    warn?.(`${field} ${problem}. ${hint}`);
  }
  return schema;
}

/** An LRU cache of compiled schemas, keyed by their JSON. */
const cache = new Map<string, Compiler.CompiledSchema>();
const MAX_CACHED = 50;

/** @throws ValidationError naming the field, when the schema is not valid */
function compiled(schema: JsonObject, field: string): Compiler.CompiledSchema {
  try {
    const json = JSON.stringify(schema);
    const result = cache.get(json) ?? compile(JSON.parse(json) as JsonObject);
    return setNewest(cache, json, result, MAX_CACHED);
  } catch (error) {
    if (isStackOverflow(error)) {
      // A flat schema can overflow the stack too, because Ajv nests the code for each property in that of the previous.
      const cause = isDeep(schema) ? 'nested too deeply' : 'too large';
      const remedy =
        'Use fewer levels and properties. Describe similar fields with "additionalProperties".';
      throw new ValidationError(field, `is not valid: it is ${cause}`, remedy);
    }
    const hint = error instanceof SchemaError ? error.hint : 'Correct the JSON Schema.';
    throw new ValidationError(field, `is not valid: ${messageOf(error)}`, hint);
  }
}

function compile(schema: JsonObject): Compiler.CompiledSchema {
  // Loaded lazily: most processes never use a schema, and Ajv and RE2 take about 100 ms to load.
  // eslint-disable-next-line @typescript-eslint/no-require-imports
  const { compileSchema } = require('./compile') as typeof Compiler;
  return compileSchema(schema);
}
