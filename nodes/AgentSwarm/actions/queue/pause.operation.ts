import { pauseAndConfirm } from '../../../../src/internal';
import { actorOf, audit } from '../../audit';
import { queueOperation } from './queueOperation';

export const pauseQueueOperation = queueOperation({
  name: 'Pause',
  action: 'Pause queue',
  description: 'Stop starting tasks until the queue is resumed. Running tasks finish.',
  toolDescription: 'Pause a queue, so that none of its tasks starts until it is resumed.',
  done: 'paused',
  async act({ context, withRedis, queue, queueId }) {
    const { isChanged, pause } = await withRedis((redis) =>
      pauseAndConfirm(redis, queueId, actorOf(context), () => audit(context, 'pause', queue)),
    );
    const { by, at, triggers, confirmed } = pause;
    return { paused: true, changed: isChanged, paused_by: by, paused_at: at, triggers, confirmed };
  },
});
