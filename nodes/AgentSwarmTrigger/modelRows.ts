import { type Fields, fieldsIn, readDollars, textIn, ValidationError } from '../../src/internal';
import type { MeteringPlan, ModelLimits } from '../lib/executions/meteringPlan';
import { withoutExpressions } from '../lib/forms/parameters';
import { readLimits } from '../lib/forms/rateLimitFields';
import { modelKeyOf } from '../lib/metering/measure';

/* Reads the trigger's lists that have one row per model. */

/** n8n stores an array, but an expression may return a single row. */
export const rowsOf = (list: unknown): Fields[] =>
  [fieldsIn(list).models ?? []].flat().map(fieldsIn);

const hasNoExpression = (row: Fields): boolean =>
  Object.keys(withoutExpressions(row)).length === Object.keys(row).length;

/** Returns the rows without expressions. Only these can be validated when the workflow is published. */
export const fixedRowsOf = (list: unknown): Fields[] =>
  rowsOf(list).filter((row) => hasNoExpression(row) && hasNoExpression(fieldsIn(row.limits)));

function readRows<T>(
  label: string,
  rows: readonly Fields[],
  read: (row: Fields, name: string) => T,
): (T & { readonly model: string })[] {
  const all = rows.map((row) => {
    const name = textIn(row.model);
    if (name !== undefined) return { model: modelKeyOf(name), ...read(row, name) };
    const remedy = 'Enter the model name, or remove the entry.';
    throw new ValidationError('Model', `is empty in ${label}`, remedy);
  });
  const repeated = all.find(({ model }, at) => all.findIndex((one) => one.model === model) < at);
  if (!repeated) return all;
  throw new ValidationError(label, `lists "${repeated.model}" twice`, 'Remove one of the entries.');
}

/** @throws ValidationError naming the invalid field */
export const readModelPrices = (rows: readonly Fields[]): MeteringPlan['prices'] =>
  readRows('Prices', rows, (row, name) => {
    const price = (value: unknown, label: string): number => {
      const dollars = readDollars(value, label);
      if (dollars !== undefined) return dollars;
      throw new ValidationError(label, `is missing for "${name}"`, 'Enter 0 if it is free.');
    };
    return { input: price(row.input, 'Input Price'), output: price(row.output, 'Output Price') };
  });

/** @throws ValidationError naming the invalid field */
export const readModelLimits = (rows: readonly Fields[]): ModelLimits[] =>
  readRows('Model Limits', rows, (row, name) => {
    if (Object.keys(fieldsIn(row.limits)).length > 0) return { limits: readLimits(row.limits) };
    const remedy = 'Add a rate limit, such as Requests per Minute, or remove the entry.';
    throw new ValidationError('Model Limits', `has no limit for "${name}"`, remedy);
  });
