import type { IExecuteFunctions, INode } from 'n8n-workflow';

import { ownValueAt } from '../../../src/internal';
import { field } from './fields';
import { readFlagField } from './parameters';
import { defaultOf, defaultsOf } from './versions';

/** Returns the option Include Files. It applies to all items, because a node decides once how to read them. */
export const includeFilesField = (description: string) =>
  field.flag('Include Files', description, {
    ...defaultsOf('includeFiles'),
    noDataExpression: true,
  });

export const returnFilesField = field.flag(
  'Return Files',
  "Whether the files of the last node's items are part of the task's result. A copy stays in n8n's file store for as long as the result is kept.",
  { ...defaultsOf('returnFiles'), noDataExpression: true },
);

type Context = Parameters<typeof readFlagField>[0] & Pick<IExecuteFunctions, 'getNode'>;

function readOption(
  context: Context,
  node: INode,
  name: 'includeFiles' | 'returnFiles',
  label: string,
): boolean {
  const chosen = ownValueAt(node.parameters, ['options', name]);
  return (
    (chosen === undefined ? undefined : readFlagField(context, chosen, label)) ??
    defaultOf(node, name)
  );
}

export const includesFiles = (context: Context): boolean =>
  readOption(context, context.getNode(), 'includeFiles', 'Include Files');

export const returnsFiles = (context: Context, trigger: INode): boolean =>
  readOption(context, trigger, 'returnFiles', returnFilesField.displayName);
