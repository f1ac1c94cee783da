import type { INodePropertyOptions } from 'n8n-workflow';

import { bold, code, sentence, table } from '../markdown';
import { shownWhen } from './conditions';
import { choicesOf, type FormField } from './formFields';
import { SUPPLEMENTS } from './supplements';
import { defaultOf, typeOf } from './values';

/**
 * Returns whether a field's nested fields are listed. Initial Limits is an exception: it has the same fields as Limits,
 * so it gets a single row that links there.
 */
export const isGroup = ({ children, property }: FormField): boolean =>
  children.length > 0 && property.name !== 'initialLimits';

export function fieldRow(field: FormField): string[] {
  const { path, parameter, property } = field;
  return [
    `${bold(path)}<br>${code(parameter)}`,
    typeOf(property),
    defaultOf(field),
    describe(field),
  ];
}

export const fieldTable = (fields: readonly FormField[]): string =>
  table(['Field', 'Type', 'Default', 'Description'], fields.map(fieldRow));

/**
 * Returns a field's description for the reference.
 *
 * @throws Error if the field has neither help text nor an entry in `SUPPLEMENTS`
 */
function describe(field: FormField): string {
  const { description, hint, name } = field.property;
  const fromForm = description || hint;
  const text = [fromForm && sentence(fromForm), SUPPLEMENTS[name]].filter(Boolean).join(' ');
  if (!text) throw new Error(`${field.path} has no description`);
  const choices = choicesOf(field.property);
  const lines = choices.some((choice) => choice.description)
    ? choices.map((choice) => `• ${describeChoice(choice)}`)
    : [choices.map(describeChoice).join(', ')];
  return [text, ...lines, shownWhen(field)].filter(Boolean).join('<br>');
}

const describeChoice = ({ name, value, description }: INodePropertyOptions): string =>
  `_${name}_ (${code(String(value))})${description ? `: ${sentence(description)}` : ''}`;
