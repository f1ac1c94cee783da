import { reportRetryNow, retryQueueNow } from '../../../../src/internal';
import { audit } from '../../audit';
import { queueOperation } from './queueOperation';

export const retryQueueNowOperation = queueOperation({
  name: 'Retry Now',
  action: 'Retry all waiting tasks now',
  description: 'Skip the backoff delay of all tasks that are waiting for a retry',
  toolDescription:
    'Run all waiting retries of a queue now, after the cause of their failures was fixed.',
  done: 'retried',
  async act({ context, withRedis, queue, queueId }) {
    const result = await withRedis((redis) => retryQueueNow(redis, queueId));
    await audit(context, 'retry now', queue, result.counts);
    return reportRetryNow(result);
  },
});
