import { ValidationError } from '../core/errors';
import { checkData, reviewSchema } from '../domain/dataSchema';

/**
 * @param readings of what was given as a result, the likeliest first: `42` may be a number or a text
 * @param schema JSON Schema
 * @returns the first that fits
 * @throws ValidationError naming the place in the result, and what was expected there; or when the schema is not valid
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
