import type { INode } from 'n8n-workflow';

import { ownValueAt, ValidationError } from '../../../src/internal';
import { field } from './fields';
import { defaultOf, defaultsOf } from './versions';

export const parallelOutputField = field.choice('Output', 'What leaves through Done and Failed', {
  choices: {
    auto: ['Automatic', 'Items, or Reports if the tasks come from a list'],
    items: ['Items', "Done has the worker's items. Failed has the input item with an error field."],
    reports: ['Reports', 'One item per task, with its result, data, state and cost'],
  },
  ...defaultsOf('parallelOutput'),
  noDataExpression: true,
  addedIn: 'hasFailedOutput',
});

/**
 * Returns whether a Run in Parallel node outputs its worker's items, instead of a report for each task.
 *
 * @throws ValidationError if a workflow's JSON has another value than the choices
 */
export function outputsRows(node: Pick<INode, 'typeVersion' | 'parameters'>): boolean {
  const { parameters } = node;
  const chosen =
    ownValueAt(parameters, ['options', 'parallelOutput']) ?? defaultOf(node, 'parallelOutput');
  if (chosen === 'auto') return parameters.childrenFrom !== 'list';
  if (chosen === 'items' || chosen === 'reports') return chosen === 'items';
  throw new ValidationError(
    'Output',
    'is not one of its choices',
    'Select Automatic, Items or Reports.',
  );
}
