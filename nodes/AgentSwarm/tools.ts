import type { IDataObject, IExecuteFunctions } from 'n8n-workflow';

import { truncate } from '../../src/internal';
import { field, type Property, propertiesOf, shownIf } from '../lib/forms/fields';
import { withToolDefaults } from '../lib/forms/toolFields';
import { isTool } from '../lib/n8nInternals/runningExecution/execution';
import type { Operation } from './operation';

/** Returns an operation's form fields, including those shown only when the node is used as a tool. */
export function withToolFields({ toolDescription, fields, variants = {} }: Operation): Property[] {
  const description = field.text(
    'Tool Description',
    'Explains to the LLM what this tool does. Add when to use it in this workflow.',
    { typeOptions: { rows: 3 }, default: toolDescription },
  );
  const form = { toolDescription: shownIf({ '@tool': [true] }, description), ...fields };
  return withToolDefaults([...propertiesOf(form), ...propertiesOf(variants)]);
}

/** The maximum length of a result that is returned to an LLM, to limit token usage. */
const MAX_CHARACTERS = 1000;

/**
 * Shrinks an output item when the node runs as a tool: keeps only the listed `fields` that have a value, and truncates
 * a long `result`.
 */
export function trimForTool(
  context: IExecuteFunctions,
  json: object,
  fields: readonly string[],
): IDataObject {
  const all = json as IDataObject;
  if (!isTool(context)) return all;
  const filled = fields.filter((field) => all[field] !== undefined && all[field] !== null);
  return Object.fromEntries(
    filled.map((field) => [field, field === 'result' ? cut(all[field]) : all[field]]),
  ) as IDataObject;
}

function cut(result: unknown): unknown {
  const text = typeof result === 'string' ? result : JSON.stringify(result);
  if (text.length <= MAX_CHARACTERS) return result;
  return `${truncate(text, MAX_CHARACTERS)}… (cut: ${text.length} characters in all)`;
}
