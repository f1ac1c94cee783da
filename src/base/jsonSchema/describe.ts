import type { ErrorObject } from 'ajv';

import type { Json } from '../core/json';
import { truncate } from '../core/text';
import { isLongInteger } from './convert';
import { type Path, splitPointer, valueAt } from './keywords';
import { SchemaError, show, showPath } from './problem';

type Params = Readonly<Record<string, Json | undefined>>;

/** Returns the data path of an Ajv error, including the name of a missing or disallowed field. */
function pathOf({ instancePath, params }: ErrorObject): Path {
  const { missingProperty, additionalProperty, unevaluatedProperty, propertyName } =
    params as Params;
  const name = missingProperty ?? additionalProperty ?? unevaluatedProperty ?? propertyName;
  return [...splitPointer(instancePath), ...(typeof name === 'string' ? [name] : [])];
}

/**
 * Picks the most useful error to report.
 *
 * Ajv normally returns a single error. For `anyOf` and `oneOf`, it returns the errors of all branches, followed by a
 * summary error. The error that lies deepest in the data wins, because the user probably meant that branch. `const` and
 * `enum` errors rank lower, because they usually show that the user meant a different branch.
 */
export function mostSpecific(errors: readonly ErrorObject[]): ErrorObject {
  const last = errors.at(-1) as ErrorObject;
  if (!['anyOf', 'oneOf'].includes(last.keyword) || last.params.passingSchemas) return last;
  const rank = (error: ErrorObject) =>
    2 * pathOf(error).length - (['const', 'enum'].includes(error.keyword) ? 1 : 0);
  const best = errors.reduce((one, other) => (rank(other) > rank(one) ? other : one));
  if (best.keyword !== 'type') return best;
  const types = errors
    .filter(({ keyword, instancePath }) => keyword === 'type' && instancePath === best.instancePath)
    .flatMap(({ params }) => params.type as string | string[]);
  return { ...best, params: { type: [...new Set(types)] } };
}

/** Builds the message for invalid data, such as `"address.city" is missing`. */
export function describeData(errors: readonly ErrorObject[], data: Json): string {
  const error = mostSpecific(errors);
  const path = pathOf(error);
  return `${path.length > 0 ? `${showPath(path)} ` : ''}${problemOf(error, valueAt(data, path))}`;
}

function problemOf(error: ErrorObject, value: Json | undefined): string {
  const params = error.params as Params;
  switch (error.keyword) {
    case 'required':
      return 'is missing';
    case 'dependencies':
    case 'dependentRequired':
      return `is missing, and is required together with ${show(params.property)}`;
    case 'additionalProperties':
    case 'unevaluatedProperties':
      return 'is not in the schema';
    case 'propertyNames':
      return 'is not an allowed field name';
    case 'false schema':
      return 'is not allowed';
    case 'enum':
      return `must be one of ${truncate(JSON.stringify(params.allowedValues), 200)}`;
    case 'const':
      return `must be ${show(params.allowedValue)}`;
    case 'type': {
      const types = [params.type].flat() as string[];
      return isLongInteger(value) && types.some((type) => type === 'integer' || type === 'number')
        ? 'has too many digits for a JavaScript number and is kept as a string: give it the type ["integer", "string"]'
        : `must be ${types.join(' or ')}`;
    }
    default:
      return error.message ?? 'does not match the schema';
  }
}

/**
 * Builds the error for an invalid schema.
 *
 * @param errors the errors from validating `schema` against the meta-schema
 * @param path the location of `schema` in the user's document
 */
export function describeSchema(errors: readonly ErrorObject[], schema: Json, path: Path): Error {
  const error = mostSpecific(errors);
  const below = splitPointer(error.instancePath);
  const value = valueAt(schema, below);
  const found = `${showPath([...path, ...below])} is ${show(value)}`;
  const types = [error.params.type as unknown].flat();
  if (types.includes('object') && types.includes('boolean')) {
    return new SchemaError(
      `${found}, not a schema`,
      'Describe the value instead of giving an example, as in {"type": "string"}.',
    );
  }
  if (below.at(-1) === 'required' && !Array.isArray(value)) {
    return new SchemaError(
      `${found}, not a list of names`,
      'List the required fields beside "properties", as in "required": ["city"].',
    );
  }
  const typeError = errors.find(({ keyword }) => keyword === 'enum');
  const problem = problemOf(below.includes('type') ? (typeError ?? error) : error, null);
  return new SchemaError(`${found}, but ${problem}`, 'Correct the JSON Schema.');
}
