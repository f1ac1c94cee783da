import { posix } from 'node:path';

import type { INodeTypeDescription } from 'n8n-workflow';

import { fieldRow, fieldTable, isGroup } from '../forms/fieldTable';
import { type FormField, formFields } from '../forms/formFields';
import { blocks, bold, code, linkToHeading, sentence, table } from '../markdown';
import { exampleOutput } from './examples';
import { OPERATION_NOTES } from './operationNotes';
import { type Operation, operationsOf } from './operations';

/** Renders the index of a node's operations into `file`, and a page for each resource into the folder of that name. */
export function renderOperationPages(
  file: string,
  node: INodeTypeDescription,
): [file: string, text: string][] {
  const all = operationsOf(node);
  const resources = [...new Set(all.map(({ resource }) => resource))].map((name) => ({
    name,
    page: `${posix.basename(file, '.md')}/${name.toLowerCase().replaceAll(' ', '-')}.md`,
    operations: all.filter(({ resource }) => resource === name),
  }));
  const index = resources.flatMap(({ name, page, operations }) => [
    `## ${name}`,
    renderIndex(operations, page),
  ]);
  return [
    [file, blocks(...index)],
    ...resources.map(({ page, operations }): [string, string] => [
      posix.join(posix.dirname(file), page),
      blocks(
        'See [how to read the field tables](../../values.md#how-to-read-the-field-tables).',
        ...operations.map((operation) => renderOperation(operation, operations)),
      ),
    ]),
  ];
}

function renderIndex(operations: readonly Operation[], page: string): string {
  const rows = operations.map(({ id, title, description }) => [
    linkToHeading(title, title, page),
    sentence(description),
    id.split('/').map(code).join(', '),
  ]);
  return table(['Operation', 'Purpose', '`resource`, `operation`'], rows);
}

function renderOperation(operation: Operation, all: readonly Operation[]): string {
  const { id, title, description } = operation;
  const notes = OPERATION_NOTES[id];
  if (!notes) throw new Error(`${id} has no entry in operationNotes.ts`);
  const similar = all.find((other) => other.id === notes.sharesFieldsWith);
  const [guide, behaviour] = notes.pages;
  const links = `See the [guide](../../../guides/${guide}.md) and the [exact behaviour](../../behaviour/${behaviour}.md).`;
  return blocks(
    `## ${title}`,
    [sentence(description), notes.usage, links].filter(Boolean).join(' '),
    renderFields(operation, similar),
    `${bold('Output.')} ${notes.output}`,
    exampleOutput(id),
    notes.counts &&
      blocks(
        `With ${bold('Output')} set to Counts: ${notes.counts}`,
        exampleOutput(`${id}/counts`),
      ),
  );
}

/**
 * Renders an operation's fields. Fields that are identical in the `similar` operation are listed by name only, with a
 * link to that operation.
 */
function renderFields(operation: Operation, similar: Operation | undefined): string {
  const fields = fieldsOf(operation);
  if (!similar) return fieldTable(fields);
  const rows = new Set(fieldsOf(similar).map((field) => fieldRow(field).join()));
  const own = fields.filter((field) => !rows.has(fieldRow(field).join()));
  const shared = fields.filter((field) => !own.includes(field)).map(({ path }) => bold(path));
  return blocks(
    `These fields are the same as in ${linkToHeading(similar.title)}: ${shared.join(', ')}.`,
    own.length > 0 && fieldTable(own),
  );
}

const flatten = (field: FormField): FormField[] =>
  isGroup(field) ? field.children.flatMap(flatten) : [field];

const fieldsOf = ({ properties }: Operation): FormField[] =>
  formFields(properties).flatMap(flatten);
