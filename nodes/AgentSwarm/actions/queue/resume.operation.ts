import { resumeQueue } from '../../../../src/internal';
import { audit } from '../../audit';
import { queueOperation } from './queueOperation';

export const resumeQueueOperation = queueOperation({
  name: 'Resume',
  action: 'Resume queue',
  description: 'Continue processing a paused queue',
  toolDescription: 'Resume a paused queue, so that its tasks start again.',
  done: 'resumed',
  async act({ context, withRedis, queue, queueId }) {
    const { isChanged } = await withRedis((redis) => resumeQueue(redis, queueId));
    if (isChanged) await audit(context, 'resume', queue);
    return { paused: false, changed: isChanged };
  },
});
