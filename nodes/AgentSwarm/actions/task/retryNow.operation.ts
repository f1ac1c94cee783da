import {
  isReleased,
  keyToRetry,
  memoize,
  parseQueueId,
  RETRY_VERDICTS,
  retryTasks,
  type RetryVerdict,
} from '../../../../src/internal';
import { itemOperation } from '../../operation';
import { field } from '../../../lib/forms/fields';
import { behaviourOf } from '../../../lib/forms/versions';
import { readTarget, targetFields, targetOptions } from './target';

const fields = {
  ...targetFields,
  options: field.options(targetOptions),
};

export const retryNowOperation = itemOperation({
  name: 'Retry Now',
  action: 'Retry task now',
  description: 'Skip the backoff delay of a task that is waiting for a retry',
  toolDescription:
    'Run the next attempt of a failed task that you dispatched now, instead of after its delay.',
  fields,
  done: 'retried',
  prepare(run, withRedis) {
    const target = readTarget(run, withRedis, 'change');
    const { returnsQueue } = behaviourOf(run.context.getNode());
    // Two items for the same task must not start two attempts.
    const retryOnce = memoize((queueId: string, key: string) =>
      retryTasks(run.operator, queueId, [key]),
    );
    return async (index) => {
      const task = await target(index);
      if (task === 'test') return outputOf(null, 'not_retrying');
      if (task.kind === 'unknown_task') return outputOf(null, 'unknown');
      const { queueId } = task;
      const key = keyToRetry(task);
      const verdict = (await retryOnce(queueId, key)).verdicts.get(key) ?? 'unknown';
      const { json } = outputOf(
        key,
        verdict === 'unknown' && task.queued ? 'not_retrying' : verdict,
      );
      return { json: { ...json, ...(returnsQueue && { queue: parseQueueId(queueId).queue }) } };
    };
  },
});

const outputOf = (key: string | null, verdict: RetryVerdict) => ({
  json: { key, released: isReleased(verdict), verdict, message: RETRY_VERDICTS[verdict] },
});
