import { ValidationError } from '../../../base/core/errors';
import { checkData, reviewSchema } from '../../../base/jsonSchema/dataSchema';

/**
 * Returns the first interpretation of a reported result that matches the schema.
 *
 * @param readings the possible interpretations, most likely first: `42` may be a number or a string
 * @param schema a JSON Schema
 * @throws ValidationError if none matches, naming the path and the expected value; or if the schema is invalid
 */
export function fittingResult(readings: readonly unknown[], schema: unknown): unknown {
  const reviewed = reviewSchema('Result Schema', schema, { isStrict: false });
  const checks = readings.map((reading) => checkData(reading, { schema: reviewed, clean: false }));
  const fitting = checks.findIndex(({ kind }) => kind === 'valid');
  if (fitting !== -1) return readings[fitting];
  const [first] = checks;
  throw new ValidationError(
    'Result',
    `does not match Result Schema: ${first?.kind === 'invalid' ? first.problem : 'it is missing'}`,
    'Correct the result and report it again. The task fails if the execution ends without a valid result.',
  );
}
