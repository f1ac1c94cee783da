import type { IDataObject, IExecuteFunctions } from 'n8n-workflow';

import { truncate } from '../../src';
import { isTool } from '../internals/execution';
import { field, type Property, propertiesOf, shownIf } from '../shared/fields';
import type { Operation } from './operation';

/** n8n's own mark for a field that the model fills in. */
const MARK = '/*n8n-auto-generated-fromAI-override*/';

/**
 * Lets the model fill in a field.
 *
 * @param key name of the field for the model
 * @param more `fallback` makes the field optional for the model
 */
export function fromAi(
  key: string,
  description: string,
  more: { readonly type?: 'number' | 'json'; readonly fallback?: string | number } = {},
): string {
  const { type = 'string', fallback } = more;
  const given = typeof fallback === 'string' ? `'${fallback}'` : fallback;
  const last = given === undefined ? '' : `, ${given}`;
  return `={{ ${MARK} $fromAI('${key}', \`${description}\`, '${type}'${last}) }}`;
}

/** n8n shows one description as a node and as a tool; in a tool some fields have other defaults. */
export function withToolFields({ toolDescription, fields }: Operation): Property[] {
  const description = field.text(
    'Tool Description',
    'Tells the model what this tool does. Add what it is for in this workflow.',
    { typeOptions: { rows: 3 }, default: toolDescription },
  );
  const form = { toolDescription: shownIf({ '@tool': [true] }, description), ...fields };
  return propertiesOf(form).flatMap(({ toolDefault, ...own }) => {
    if (toolDefault === undefined) return [own];
    return [
      shownIf({ '@tool': [false] }, own),
      shownIf({ '@tool': [true] }, { ...own, default: toolDefault }),
    ];
  });
}

/** Characters of one result that a model gets to see: each of them costs tokens. */
const MAX_CHARACTERS = 1000;

/** For an agent only the fields that a model needs, without those that are empty, and with a long result cut. */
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
