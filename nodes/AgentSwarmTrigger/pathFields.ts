import type { ITriggerFunctions } from 'n8n-workflow';

import { checkPath, parsePath } from '../../src/internal';
import { nameIn } from '../lib/forms/queueFields';

/*
 * Users often enter an expression such as `{{ $json.data.chat }}` in a field that expects a path. A trigger has no
 * input item, so n8n would evaluate the expression to an empty value, which would silently disable conversations. Such
 * expressions are therefore read unevaluated and parsed as paths. An expression that computes a path, such as `{{
 * $env.CHAT_PATH }}`, is evaluated as usual.
 */

const PATH_FIELDS = ['taskIdFrom', 'intentFrom', 'conversationFrom', 'textFrom'];

const READS_ITEM = /\$(json|input|node)\b|\$\(/;
/**
 * Matches expressions that read `$env`, `$vars` or `$secrets`. Only these expressions may deliberately evaluate to an
 * empty path.
 */
const READS_CONFIGURATION = /\$(env|vars|secrets)\b/;

const isPathExpression = (name: string, raw: unknown): raw is string =>
  PATH_FIELDS.includes(name) && typeof raw === 'string' && /^=\s*\S/.test(raw);

/** Reads a parameter of the trigger: a field, or a collection of fields. */
export function readParameter(context: ITriggerFunctions, name: string): unknown {
  const evaluate = (at: string): unknown => context.getNodeParameter(at, null) ?? undefined;
  const readField = (at: string, field: string, raw: unknown): unknown => {
    if (!isPathExpression(field, raw)) return evaluate(at);
    if (READS_ITEM.test(raw) || parsePath(raw).kind === 'path') return raw;
    const value = evaluate(at);
    return nameIn(value) !== '' || READS_CONFIGURATION.test(raw) ? value : raw;
  };
  const raw: unknown = context.getNodeParameter(name, null, { rawExpressions: true });
  const fields = typeof raw === 'object' && raw !== null ? Object.entries(raw) : [];
  if (!fields.some(([field, value]) => isPathExpression(field, value))) {
    return readField(name, name, raw);
  }
  // Evaluate each field separately. Evaluating the whole collection throws if any expression refers to a node that has
  // not run.
  return Object.fromEntries(
    fields.map(([field, value]) => [field, readField(`${name}.${field}`, field, value)]),
  );
}

/**
 * Validates a path field and returns the path, or undefined if the field is blank.
 *
 * @throws ValidationError if the value is not a valid path
 */
export function readPath(given: unknown, label: string): string | undefined {
  if (nameIn(given) === '') return undefined;
  // Do not trim the path: a JSON property name may end with a space.
  const path = typeof given === 'string' ? given : nameIn(given);
  checkPath(label, path);
  return path;
}
