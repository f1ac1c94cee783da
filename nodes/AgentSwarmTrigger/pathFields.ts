import type { ITriggerFunctions } from 'n8n-workflow';

import { checkPath, parsePath } from '../../src';
import { nameIn } from '../shared/queueFields';

/*
 * People fill a path field with an expression such as `{{ $json.data.chat }}`. A trigger has no input item, so n8n would
 * evaluate it to nothing, which would silently switch conversations off. Such an expression is therefore read as written.
 * One that computes a path, such as `{{ $env.CHAT_PATH }}`, is evaluated as usual.
 */

const PATH_FIELDS = ['taskIdFrom', 'intentFrom', 'conversationFrom', 'textFrom'];

const READS_ITEM = /\$(json|input|node)\b|\$\(/;
/** Only these may evaluate to nothing on purpose. */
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
  // Field by field: evaluating the collection throws if an expression names a node that has not run.
  return Object.fromEntries(
    fields.map(([field, value]) => [field, readField(`${name}.${field}`, field, value)]),
  );
}

/**
 * Undefined for a blank field.
 *
 * @throws ValidationError when it is not a path
 */
export function readPath(given: unknown, label: string): string | undefined {
  if (nameIn(given) === '') return undefined;
  // Not trimmed: the name of a field may end with a blank.
  const path = typeof given === 'string' ? given : nameIn(given);
  checkPath(label, path);
  return path;
}
