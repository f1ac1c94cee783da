import type { IDataObject } from 'n8n-workflow';

import { memoize, type Operator, queueIdOfQueue, ValidationError } from '../../../../src/internal';
import { field } from '../../../lib/forms/fields';
import { queueField, vhostField } from '../../../lib/forms/queueFields';
import { itemOperation, type Operation, type OperationTexts } from '../../operation';

const fields = {
  queue: queueField('searchConsumedQueues', { description: 'Queue of an Agent Swarm Trigger' }),
  options: field.options({ vhost: vhostField }),
};

/**
 * Defines an operation that runs once per distinct queue, however many items refer to that queue. Repeating Retry Now
 * for each item could use up all attempts of the waiting tasks.
 */
export function queueOperation(
  operation: OperationTexts & {
    readonly done: string;
    act(operator: Operator, queueId: string): Promise<{ readonly json: IDataObject }>;
  },
): Operation {
  return itemOperation({
    ...operation,
    fields,
    prepare({ values, operator }, withRedis) {
      const actOnce = memoize(async (queue: string, vhost: string | undefined) => {
        const queueId = await withRedis((redis) => queueIdOfQueue(redis, queue, vhost));
        return (await operation.act(operator, queueId)).json;
      });
      return async (index) => {
        const { queue, options } = values(index);
        if (queue === undefined) {
          throw new ValidationError('Queue', 'is empty', 'Choose the queue of a trigger.');
        }
        return { json: { queue, ...(await actOnce(queue, options.vhost)) } };
      };
    },
  });
}
