import type { INode } from 'n8n-workflow';

import { ownValueAt, textIn, ValidationError } from '../../../src/internal';
import { field } from './fields';
import { defaultOf, defaultsOf } from './versions';

const SHAPES = ['item', 'item_and_fields', 'task'] as const;

/** What Agent Swarm Trigger outputs for a task: see `executions/taskRows.ts`. */
export type ItemShape = (typeof SHAPES)[number];

export const itemShapeField = field.choice('Output', 'What the workflow receives for each task', {
  choices: {
    item: [
      'Item',
      'The item that was sent. Task fields are added under swarm only for a task with a ref or without data, a join, a conversation and a batch.',
    ],
    item_and_fields: [
      'Item and Task Fields',
      'The item, with the task ID, ref, intent, tenant and attempt under swarm',
    ],
    task: [
      'Task With Data',
      'The task fields, with the item under data. Includes the secret delivery token.',
    ],
  },
  ...defaultsOf('itemShape'),
  noDataExpression: true,
});

/**
 * Returns the shape of a trigger's items. Batches and conversations always have task fields.
 *
 * @throws ValidationError if a workflow's JSON has another value than the choices
 */
export function readItemShape(trigger: Pick<INode, 'typeVersion' | 'parameters'>): ItemShape {
  const option = (...path: string[]) => ownValueAt(trigger.parameters, ['options', ...path]);
  const chosen = option('itemShape') ?? defaultOf(trigger, 'itemShape');
  const shape = SHAPES.find((each) => each === chosen);
  if (!shape) {
    throw new ValidationError(
      'Output',
      'is not one of its choices',
      'Select Item, Item and Task Fields, or Task With Data.',
    );
  }
  // An expression cannot be evaluated here, so assume that it enables batches.
  const hasBatches = Number(option('batching', 'values', 'batchSize') ?? 1) !== 1;
  const hasConversations = textIn(option('conversations', 'values', 'conversationFrom'));
  return shape === 'item' && (hasBatches || hasConversations) ? 'item_and_fields' : shape;
}
