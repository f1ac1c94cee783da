import { outcomeOperation, reasonField } from './outcomeOperation';

export const deadLetterOperation = outcomeOperation({
  name: 'Dead-Letter',
  action: 'Dead-letter task',
  description: 'Move the current task to the dead-letter queue without retrying it',
  toolDescription:
    'Give up the task you are working on, so that a person looks at it. Only use this when another attempt cannot succeed, for example because something the task needs does not exist.',
  result: 'dead_lettered',
  fields: { reason: reasonField },
  read:
    ({ values, context }) =>
    (index) => {
      const { reason = `Dead-Letter in the node "${context.getNode().name}"` } = values(index);
      return { kind: 'dead_letter', message: reason, isAsked: true };
    },
});
