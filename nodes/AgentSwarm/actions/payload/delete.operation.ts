import { deletePayload } from '../../../../src/internal';
import { itemOperation } from '../../operation';
import { toolOptions } from '../../reach';
import { claimField } from './fields';

/** Deletes a stored payload. A missing payload is not an error. */
export const deletePayloadOperation = itemOperation({
  name: 'Delete',
  action: 'Delete payload',
  description: 'Delete a stored payload',
  toolDescription: 'Delete data that was stored under a claim.',
  done: 'deleted',
  fields: { claim: claimField, options: toolOptions },
  prepare:
    ({ values, reach }, withRedis) =>
    async (index) => {
      const { claim = '' } = values(index);
      await reach.check({ kind: 'claim', name: claim });
      const deleted = await withRedis((redis) => deletePayload(redis, claim));
      return { json: { claim, deleted } };
    },
});
