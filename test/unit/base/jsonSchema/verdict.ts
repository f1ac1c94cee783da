import { checkData, dataSchema } from '../../../../src/base/jsonSchema/dataSchema';

export const DRAFT_7 = 'http://json-schema.org/draft-07/schema#';
export const DRAFT_2020 = 'https://json-schema.org/draft/2020-12/schema';

/** Validates `data`, and returns "valid" or the validation error message. */
export function verdict(schema: object, data: unknown): string {
  const checked = checkData(data, dataSchema.parse({ schema }));
  return checked.kind === 'valid' ? 'valid' : checked.problem;
}

/** Applies Clean Data, and returns the cleaned data or the validation error message. */
export function cleaned(schema: object, data: unknown): unknown {
  const checked = checkData(data, dataSchema.parse({ schema, clean: true }));
  return checked.kind === 'valid' ? checked.data : checked.problem;
}

const branch = (operator: string) => ({
  type: 'object',
  properties: { left: { $ref: '#' }, operator: { const: operator } },
  required: ['operator'],
});

/**
 * A recursive schema on which a naive validator takes exponential time: each `oneOf` branch descends into `left` before
 * it checks the operator.
 */
export const EXPRESSION = { oneOf: [branch('and'), branch('or'), { type: 'number' }] };

export const nested = (depth: number, leaf: unknown): unknown =>
  depth === 0 ? leaf : { left: nested(depth - 1, leaf), operator: 'or' };
