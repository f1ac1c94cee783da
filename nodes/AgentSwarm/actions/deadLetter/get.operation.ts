import { getDeadLetter, ValidationError } from '../../../../src/internal';
import { field } from '../../../lib/forms/fields';
import { trimForTool } from '../../tools';
import { deadQueueOperation } from './deadQueueOperation';
import { idFromAi } from './fields';
import { FOR_AGENTS } from './getMany.operation';

const LABEL = 'Dead Letter ID';
const HINT = 'Put Dead Letter: Get Many before this node, or enter an ID that it returned.';

export const getDeadLetterOperation = deadQueueOperation({
  name: 'Get',
  action: 'Get dead letter',
  description: 'Get a failed task with its error and its content',
  toolDescription: 'Read one failed task: what it had to do, and why it failed.',
  fields: {
    deadLetterId: field.text(LABEL, 'An ID from Dead Letter: Get Many', {
      required: true,
      default: '={{ $json.id ?? null }}',
      toolDefault: idFromAi,
    }),
  },
  async forItem({ deadLetterId: id }, { source, ofTask }, context) {
    if (id === undefined) throw new ValidationError(LABEL, 'is empty', HINT);
    const found = await getDeadLetter(source, id);
    const isVisible =
      found && (!ofTask || (found.key !== null && ofTask(found.key, found.queue, id)));
    if (isVisible) return [trimForTool(context, found, FOR_AGENTS)];
    throw new ValidationError(
      LABEL,
      `"${id}" does not exist in ${source.queue}${source.only?.withUnknown === false ? `, or is not of the queue "${source.only.source}"` : ''}`,
      `${HINT} Without Redis, a dead letter that another execution is reading is not found.`,
    );
  },
});
