import {
  isReleased,
  parseQueueId,
  RETRY_VERDICTS,
  retryKeyOf,
  retryNow,
  type RetryVerdict,
} from '../../../../src/internal';
import { tokenIn } from '../../../executions/deliveryFinder';
import { audit } from '../../audit';
import { requireRedis } from '../../credentials';
import { forEachItem, toOutput } from '../../itemResults';
import { type Operation, Run } from '../../operation';
import { field } from '../../../shared/fields';
import { behaviourOf } from '../../../shared/versions';
import { readTarget, targetFields, targetOptions } from './target';

const fields = {
  ...targetFields,
  options: field.options(targetOptions),
};

/** Maps each task key to its retry request, so that two items for the same task do not start two attempts. */
type Requests = Map<string, Promise<RetryVerdict>>;

export const retryNowOperation: Operation = {
  name: 'Retry Now',
  action: 'Retry task now',
  description: 'Skip the backoff delay of a task that is waiting for a retry',
  toolDescription:
    'Run the next attempt of a failed task that you dispatched now, instead of after its delay.',
  fields,
  execute: (context) =>
    toOutput(context, 'retried', async () => {
      const withRedis = await requireRedis(context);
      const target = readTarget(new Run(context, fields), withRedis, tokenIn);
      const queues = new Map<string, Requests>();
      const release = async (queueId: string, key: string) => {
        const { verdicts } = await withRedis((redis) => retryNow(redis, queueId, [key]));
        return verdicts.get(key) ?? 'unknown';
      };
      const results = await forEachItem(context, async (index) => {
        const task = await target(index);
        if (task === 'test') return outputOf(null, 'not_retrying');
        if (task.isUnknown) return outputOf(null, 'unknown');
        const key = await withRedis((redis) => retryKeyOf(redis, task));
        const requests: Requests = queues.get(task.queueId) ?? new Map<string, never>();
        const request = requests.get(key) ?? release(task.queueId, key);
        queues.set(task.queueId, requests.set(key, request));
        const verdict = await request;
        const { json } = outputOf(
          key,
          verdict === 'unknown' && task.queued ? 'not_retrying' : verdict,
        );
        const { returnsQueue } = behaviourOf(context.getNode());
        return {
          json: {
            ...json,
            ...(returnsQueue && { queue: parseQueueId(task.queueId).queue }),
          },
        };
      });
      // Write one audit entry per queue. An entry per item could push all other entries out of the capped log.
      for (const [queueId, requests] of queues) {
        await audit(context, 'retry now', parseQueueId(queueId).queue, await summaryOf(requests));
      }
      return results;
    }),
};

const outputOf = (key: string | null, verdict: RetryVerdict) => ({
  json: { key, released: isReleased(verdict), verdict, message: RETRY_VERDICTS[verdict] },
});

async function summaryOf(requests: Requests): Promise<object> {
  const counts: Partial<Record<RetryVerdict, number>> = {};
  for (const result of await Promise.allSettled(requests.values())) {
    if (result.status === 'fulfilled') counts[result.value] = (counts[result.value] ?? 0) + 1;
  }
  return { keys: [...requests.keys()], ...counts };
}
