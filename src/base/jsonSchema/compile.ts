import type { Json, JsonObject } from '../core/json';
import { Cleaner } from './clean';
import { ASSERT_FORMATS } from './keywords';
import { explainInvalid, lint, type SchemaFinding } from './lint';
import { normalize } from './normalize';
import { SchemaError } from './problem';
import { Validator } from './validator';

export interface CompiledSchema {
  readonly findings: readonly SchemaFinding[];
  /** Returns the validation error message, or undefined if the data is valid. */
  problemOf(data: Json): string | undefined;
  /** @returns a cleaned copy, which may still be invalid */
  clean(data: Json): Json;
}

/** @throws SchemaError when the schema is not valid */
export function compileSchema(document: JsonObject): CompiledSchema {
  try {
    const normalized = normalize(document);
    const validator = new Validator(normalized, document[ASSERT_FORMATS] === true);
    return {
      findings: lint(document, normalized),
      problemOf: (data) => validator.problemOf(data),
      clean: (data) =>
        validator.withSubschemas((fits) =>
          new Cleaner(normalized.definitions, fits).cleanRoot(data),
        ),
    };
  } catch (error) {
    throw error instanceof SchemaError ? explainInvalid(document, error) : error;
  }
}
