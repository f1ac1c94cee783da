import { pauseQueueAs } from '../../../../src/internal';
import { queueOperation } from './queueOperation';

export const pauseQueueOperation = queueOperation({
  name: 'Pause',
  action: 'Pause queue',
  description: 'Stop starting tasks until the queue is resumed. Running tasks finish.',
  toolDescription: 'Pause a queue, so that none of its tasks starts until it is resumed.',
  done: 'paused',
  act: pauseQueueAs,
});
